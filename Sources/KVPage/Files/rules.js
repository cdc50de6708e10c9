// Changing the rules of a prefix, with the counts and questions of kvctl rule.

const countedMax = 100_000;
const unitSeconds = { d: 86_400, h: 3600, min: 60, s: 1 };
const unitBytes = { T: 2 ** 40, G: 2 ** 30, M: 2 ** 20, K: 2 ** 10, B: 1 };

/** The seconds of a time span such as `7d`. A number alone, or `m`, is too easily misread. */
function parseSpan(text, label) {
  const [, count, unit] = text.trim().match(/^([1-9]\d{0,8}) *(d|h|min|s)$/) ?? [];
  if (!unit) throw new RequestError(0, `${label}: expected a number and d, h, min or s, such as 7d`);
  return count * unitSeconds[unit];
}

/** A number in the largest unit that divides it. */
function writeExactly(number, units) {
  const [unit, size] = Object.entries(units).find(([, each]) => number % each === 0);
  return `${number / size}${unit}`;
}

const writeSpan = (seconds) => writeExactly(seconds, unitSeconds);

/** The bytes of a quota such as `500G`. */
function parseSize(text) {
  const [, count, unit] = text.trim().match(/^(\d{1,16}(?:\.\d\d?)?) *(?:([KMGT])(?:iB)?|B)$/i) ?? [];
  const bytes = Math.floor(count * unitBytes[unit?.toUpperCase() ?? "B"]);
  if (!(bytes >= 4096)) throw new RequestError(0, "Quota: expected a number and K, M, G or T, from 4K on, such as 500G");
  return bytes;
}

/** Counts the entries of a listing that `counts` picks, and their bytes. It stops after `limit` entries. */
async function tally(path, member, counts = () => true, limit = Infinity, signal = undefined) {
  const sum = { count: 0, bytes: 0, isPartial: false };
  let [page, seenCount] = [undefined, 0];
  do {
    page = await askForJSON(page ? `${path}&start=${page.next}` : path, { signal });
    seenCount += page[member].length;
    for (const entry of page[member].filter(counts)) Object.assign(sum, { count: sum.count + 1, bytes: sum.bytes + entry.size });
    sum.isPartial ||= page.missing?.length > 0;
  } while (page.next && seenCount < limit);
  return { ...sum, isPartial: sum.isPartial || page.next !== undefined };
}

const tallyValues = (prefix, ...rest) => tally(listPath(prefix, keysPerRequestOfAll, ""), "values", ...rest);

const tallyText = ({ count, bytes, isPartial }, noun = "value") => `${isPartial ? "at least " : ""}${counted(count, noun)} (${bytesText(bytes)})`;

/** A sentence with a count. A key that may set rules need not be allowed to list. */
const sentenceOf = (sum, words) => sum.then(words, (error) => `What this affects cannot be counted: ${error.message}.`);

const agoText = (seconds) => new Date(Date.now() - 1000 * seconds).toISOString();

/** The old versions that would go if the keep rule of a prefix had these seconds, or none. */
function releasedVersions(prefix, seconds) {
  const others = rights.rules.filter((rule) => rule.kind === "keep" && rule.prefix !== prefix);
  const isReleased = ({ key, current, deleted, hold, until, replaced }) => !current && !deleted && !hold && !(until > agoText(0))
    && !(replaced > agoText(Math.max(seconds, ...others.filter((rule) => covers(rule.prefix, key)).map((rule) => rule.seconds))));
  return tally(`${listPath(prefix, keysPerRequest, "")}&versions`, "versions", isReleased);
}

/** What the form shows of the rules of exactly that prefix. */
function rulesOf(prefix) {
  const own = (kind) => rights.rules.filter((rule) => rule.prefix === prefix && rule.kind === kind);
  const span = (kind) => own(kind).filter(({ seconds }) => seconds).map(({ seconds }) => writeSpan(seconds))[0] ?? "";
  const size = own("size").map(({ bytes }) => writeExactly(bytes, unitBytes))[0] ?? "";
  return { own, size, isPublic: own("public").some((rule) => rule.pattern === undefined), expire: span("expiry"), keep: span("keep"), isVersioned: own("versioning")[0]?.state === "enabled" };
}

/** The changes from the present rules to the wanted ones: each has a line for the question, a request, and whether it may destroy. */
function ruleChanges(prefix, wanted) {
  const present = rulesOf(prefix);
  const path = `/?rules&prefix=${prefix.replaceAll("/", "%2F")}`;
  const put = (query) => () => ask(`${path}&${query}`, { method: "PUT" });
  const remove = (kind) => () => ask(`${path}&kind=${kind}`, { method: "DELETE" });
  const [expire, keep] = [[wanted.expire, "Delete values after"], [wanted.keep, "Keep old versions for"]]
    .map(([text, label]) => (text.trim() ? parseSpan(text, label) : 0));
  const isChanged = (text, seconds) => text !== (seconds ? writeSpan(seconds) : "");
  const size = wanted.size?.trim() && parseSize(wanted.size);
  const isShortened = keep < (present.own("keep")[0]?.seconds ?? 0);
  const isBound = rights.rules.some((rule) => rule.kind === "versioning" && (covers(rule.prefix, prefix) || covers(prefix, rule.prefix)));
  const keeping = keep ? `Replaced and deleted values stay for ${writeSpan(keep)}.` : "Replaced and deleted values are gone.";
  // What protects comes before what deletes.
  return [
    isChanged(present.keep, keep) && {
      destroys: isShortened, send: keep ? put(`keep=${keep}`) : remove("keep"),
      line: async () => (!isShortened ? keeping : `${keeping} ${await sentenceOf(releasedVersions(prefix, keep), (sum) =>
        `${isBound ? "Up to " : ""}${tallyText(sum, "old version")} would be destroyed at once.`)}`),
    },
    (wanted.isVersioned ?? present.isVersioned) !== present.isVersioned && {
      line: () => `S3's versioning is ${wanted.isVersioned ? "enabled. It can be suspended later, but not switched off" : "suspended"}.`,
      send: () => askS3(`/${prefix.slice(0, -1)}?versioning`, "PUT",
        `<VersioningConfiguration><Status>${wanted.isVersioned ? "Enabled" : "Suspended"}</Status></VersioningConfiguration>`),
    },
    isChanged(present.expire, expire) && (expire ? {
      destroys: true, send: put(`expire=${expire}`),
      line: async () => `Values are deleted ${writeSpan(expire)} after they were stored. ${await sentenceOf(
        tallyValues(prefix, ({ time }) => time <= agoText(expire)), (sum) => `${tallyText(sum)} would be deleted at once.`)}`,
    } : { line: () => `These rules end: ${present.own("expiry").map(({ text }) => printable(text)).join("; ")}.`, send: remove("expiry") }),
    (wanted.size?.trim() ?? present.size) !== present.size && (size
      ? { line: () => `Writes are refused beyond ${bytesText(size)}, with old versions and unfinished uploads.`, send: put(`size=${size}`) }
      : { line: () => "This prefix's own quota ends.", send: remove("size") }),
    wanted.isPublic !== present.isPublic && (wanted.isPublic
      ? { destroys: true, line: () => "Every client may read the values, without an access key.", send: put("public") }
      : { line: () => "This prefix's own public access ends.", send: remove("public") }),
  ].filter(Boolean);
}

/** What a prefix covers, and which rules of shorter ones hold too. */
async function reachLines(prefix) {
  const shown = keyText(prefix);
  return [
    await sentenceOf(tallyValues(prefix, undefined, countedMax), (sum) => `${shown} covers ${tallyText(sum)}.`),
    !prefix.includes("/") && `It also covers ${shown}s/ and all other keys that begin so. For a bucket, write ${shown}/.`,
    /^%20|^\/|^s3%3A|%2A|%20$/.test(prefix) && "It covers only keys that begin with exactly these characters.",
    ...rulesCovering(prefix).filter((rule) => rule.prefix !== prefix).map((rule) => `The rule of ${keyText(rule.prefix)} holds too: ${printable(rule.text)}.`),
  ].filter(Boolean);
}

async function editRules(prefix, isBucket) {
  await learnRights(true);
  const present = rulesOf(prefix);
  const changes = await fillIn(`Rules for ${keyText(prefix)}`, [
    { name: "isPublic", label: "Every client may read the values", value: present.isPublic },
    { name: "expire", label: "Delete values after", value: present.expire, hint: "such as 30d; empty for never" },
    { name: "keep", label: "Keep old versions for", value: present.keep, hint: "such as 7d; empty for not at all" },
    may("manage", "") && { name: "size", label: "Quota", value: present.size, hint: "such as 500G; empty for no quota" },
    isBucket && { name: "isVersioned", label: "S3's versioning", value: present.isVersioned },
  ], "Continue", (wanted) => ruleChanges(prefix, wanted));
  if (!changes?.length) return;
  announce("Counting…");
  const lines = await Promise.all([reachLines(prefix), ...changes.map(({ line }) => line())]);
  const isHarmless = !changes.some(({ destroys }) => destroys);
  if (!(await question(`Change the rules for ${keyText(prefix)}?`, lines.flat(), "", "Change", { isHarmless }))) return;
  await administer("The rules are changed", "Not all rules were changed", async () => {
    for (const { send } of changes) await send();
  });
}

async function editOtherRules() {
  const prefix = await fillIn("Rules for a prefix", [{ name: "prefix", label: "The keys begin with", value: "", hint: "such as photos/2027/" }],
    "Continue", (wanted) => {
      if (!wanted.prefix) throw new RequestError(0, "no prefix stands for all keys: name one, such as photos/");
      return encodeKey(wanted.prefix);
    });
  if (prefix) await editRules(prefix, false);
}
