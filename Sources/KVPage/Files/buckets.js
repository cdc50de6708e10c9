// The buckets, the rules, and what is public.

const bucketsShownMax = 1000;

/** The header makes it a request of S3, whose errors are documents. */
async function askS3(path, method, body, options) {
  try {
    return await ask(path, { method, body, fields: { "x-amz-content-sha256": "UNSIGNED-PAYLOAD" }, ...options });
  } catch (error) {
    const message = error.message.match(/<Message>(.*?)<\/Message>/)?.[1];
    const characters = { quot: '"', apos: "'", lt: "<", gt: ">", amp: "&" };
    throw message ? new RequestError(error.status, message.replace(/&(\w+);/g, (all, name) => characters[name] ?? all)) : error;
  }
}

/** A slash would make it the name of an object. The node checks the rest. */
function bucketName(text) {
  const name = text.trim().replace(/\/$/, "");
  if (!/^[a-z0-9][a-z0-9.-]*$/.test(name)) throw new RequestError(0, "a bucket's name has 3 to 63 small letters, digits, '.' and '-'");
  return name;
}

async function createBucket() {
  const create = ({ name }) => askS3(`/${bucketName(name)}`, "PUT");
  if (await fillIn("New bucket", [{ name: "name", label: "Name", value: "", hint: "such as photos" }], "Create", create)) await refreshBuckets();
}

async function deleteBucket(prefix, rules) {
  const name = prefix.slice(0, -1);
  const lines = rules.filter((rule) => covers(prefix, rule.prefix) && !["keep", "temporary-keep", "size"].includes(rule.kind)).map(({ text }) => `This rule ends: ${printable(text)}.`);
  if (!(await question(`Delete the bucket ${name}?`, lines, "It must be empty: no value is deleted.", "Delete"))) return;
  await administer(`${name} is deleted`, "The bucket was not deleted", () => askS3(`/${name}`, "DELETE"));
}

/** Counts one bucket after the other, while the view is shown. */
async function showSizes(prefixes, turn) {
  for (const prefix of prefixes) {
    if (turn !== refreshBuckets.turn || shownView() !== "buckets") return;
    const sum = await tallyValues(prefix, undefined, countedMax).catch(() => undefined);
    if (turn !== refreshBuckets.turn) return;
    fill(byID(`size-${prefix}`), sum ? [`${sum.isPartial ? "over " : ""}${bytesText(sum.bytes)}`, element("small", {}, counted(sum.count, "value"))] : "unknown");
  }
}

/** The names of the buckets that the user may list. */
async function askForBuckets() {
  const response = await askS3(`/?max-buckets=${bucketsShownMax}`, "GET", undefined, { expected: [403], mayAsk: false });
  const text = response.ok ? await response.text() : "";
  // The page may not parse markup, and a bucket's name has nothing that XML escapes.
  return { names: Array.from(text.matchAll(/<Name>([a-z0-9.-]+)<\/Name>/g), (match) => match[1]), hasMore: text.includes("<ContinuationToken>") };
}

/** What the configuration allows this browser without a token. */
async function askForAnonymousGrants() {
  const answer = await askForJSON("/?rules", { mayAsk: false, showsToken: false }).catch(() => undefined);
  return parseGrants(answer?.allowed ?? "none");
}

async function refreshBuckets() {
  const turn = refreshBuckets.turn = (refreshBuckets.turn ?? 0) + 1;
  const [buckets, anonymous] = await Promise.all([
    askForBuckets().catch((error) => ({ names: [], error })), askForAnonymousGrants(), learnRights(true),
  ]);
  if (turn !== refreshBuckets.turn) return;
  showOpenness(anonymous.concat(rights.rules.filter(({ permissions }) => permissions)
    .map(({ permissions, prefix }) => ({ permissions: permissions.split(","), prefix }))));
  const prefixes = buckets.names.map((name) => `${name}/`);
  const folders = new Set(prefixes);
  const bucketOf = ({ prefix }) => prefix.slice(0, prefix.indexOf("/") + 1);
  const others = rights.rules.filter((rule) => !folders.has(bucketOf(rule)));
  fillTable("bucket", prefixes.map((prefix) => ruleRow(prefix, true,
    rights.rules.filter((rule) => bucketOf(rule) === prefix || covers(rule.prefix, prefix)))));
  fillTable("other", [...new Set(others.map(({ prefix }) => prefix))].sort().map((prefix) => ruleRow(prefix, false,
    others.filter((rule) => rule.prefix === prefix))));
  byID("other-title").hidden = others.length === 0;
  byID("bucket-count").textContent = buckets.error ? `The buckets cannot be listed: ${buckets.error.status ? `status ${buckets.error.status}` : buckets.error.message}.`
    : buckets.hasMore ? `The first ${counted(prefixes.length, "bucket")}; there are more.`
      : prefixes.length > 0 ? `${counted(prefixes.length, "bucket")}.` : "There are no buckets that you may list.";
  byID("new-bucket").hidden = !mayAnywhere("write") && !mayAnywhere("create");
  byID("new-rules").hidden = !mayAnywhere("manage");
  await showSizes(prefixes, turn);
}

function fillTable(id, rows) {
  byID(`${id}-table`).hidden = rows.length === 0;
  fill(byID(`${id}-rows`), rows);
}

function ruleRow(prefix, isBucket, rules) {
  const name = isBucket ? prefix.slice(0, -1) : keyText(prefix);
  const cell = (label, ...kinds) => {
    const items = rules.filter((rule) => kinds.includes(rule.kind)).map((rule) => ruleItem(rule, prefix));
    return items.length > 0 ? element("td", { "data-label": label }, element("ul", { class: "rules" }, items))
      : element("td", { class: "quiet unknown" }, "–");
  };
  return element("tr", {}, rowHeading(placeLink({ prefix }, name)),
    isBucket && element("td", { "data-label": "Size", id: `size-${prefix}`, class: "size" }, "…"),
    cell("Public", "public", "not-public"), cell("Expiry", "expiry"), cell("Origins", "origins"), cell("Versions", "keep", "versioning"), cell("Quota", "size"),
    element("td", { class: "actions" }, may("manage", prefix) && button("Rules…", () => editRules(prefix, isBucket), { "aria-label": `Rules for ${name}` }), " ",
      isBucket && may("delete", prefix) && button("Delete…", () => deleteBucket(prefix, rules), { class: "dangerous", "aria-label": `Delete ${name}` })));
}

function showOpenness(grants) {
  const isOpen = grants.some(({ permissions, prefix }) => prefix === "" && permissions.includes("all"));
  byID("openness-title").textContent = isOpen ? "Clients at your address need no access key for anything."
    : grants.length > 0 ? "Without an access key, clients may:" : "Nothing that you may list is public.";
  fill(byID("openness-list"), !isOpen && grants.map(({ permissions, prefix }) => element("li", {},
    `${listText(permissions)} `, prefix && element("bdi", { class: "prefix" }, keyText(prefix)))));
}
