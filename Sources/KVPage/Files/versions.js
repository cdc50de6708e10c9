// Old versions: those of the value that is open, and the deleted values of a folder.

const versionsShownMax = 100;
const deletedShownMax = 1000;
const versionPagesMax = 50;
/** A pass opens no old version, so with a token it has to fit into the browser's memory. */
const versionBytesMax = 256 << 20;

const isAboutVersions = ({ kind }) => ["keep", "temporary-keep", "versioning"].includes(kind);

/** The versions and folders that `wanted` picks from each page, until there are more than so many. */
async function listVersions(path, countMax, wanted, signal) {
  const found = [];
  let page;
  for (let count = 0; count < versionPagesMax && found.length <= countMax && (!page || page.next); count += 1) {
    page = await askForJSON(page ? `${path}&start=${page.next}` : path, { signal });
    found.push(...wanted(page));
  }
  return { found: found.slice(0, countMax), hasMore: found.length > countMax || page.next !== undefined };
}

/** What a version records of the key that wrote it: the FNV-1a hash of its name. */
const writerHash = (name) => encoder.encode(name).reduce((hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n), 0xcbf29ce484222325n)
  .toString(16).padStart(16, "0");

/** The names of keys by their hashes, also of those that were revoked lately. Only an administrator may know them. */
async function askForWriters(signal) {
  if (!may("manage", "")) return new Map();
  const [{ tokens = [] }, { changes = [] }] = await Promise.all(["/?tokens", "/?changes"].map((path) => askForJSON(path, { signal }).catch(() => ({}))));
  const names = tokens.map(({ name }) => name).concat(changes.flatMap(({ what }) => what.match(/^key (.*)/)?.[1] ?? []));
  return new Map(names.map((name) => [writerHash(name), name]));
}

async function showVersions(key, signal) {
  await learnRights();
  if (!rulesCovering(key).some(isAboutVersions)) return;
  const { found, hasMore } = await listVersions(`${requestPath(key)}?versions=yes&limit=${versionsShownMax}`, versionsShownMax, (page) => page.versions, signal);
  const writers = found.some(({ writer }) => writer) && await askForWriters(signal);
  if (signal.aborted || found.length === 0) return;
  const current = found.find((each) => each.current);
  fill(byID("versions"), element("h4", {}, "Versions"), element("ul", {}, found.map((each) => element("li", { class: "tools" },
    element("span", { title: `${each.version}, ${each.time}` }, dateText(each.time, "2-digit"), element("small", {},
      [each.deleted ? "deleted" : bytesText(each.size), each.current && !each.deleted && "current", each.damaged && "damaged",
        each.hold && "legal hold", each.lock && `locked until ${dateText(each.until)}`,
        each.writer && `by ${writers.get(each.writer) ?? each.writer}`].filter(Boolean).join(", "))),
    !each.current && !each.deleted && [button("Download", () => downloadVersion(each)), button("Restore", () => restore([{ ...each, current }]))]))),
  hasMore && remark("There are more: kvctl versions lists all."));
}

async function downloadVersion({ key, version, size }) {
  const path = `${requestPath(key)}?version=${version}`;
  if (!token.value) return save(key, location.origin + path);
  if (size > versionBytesMax) return tell("Download it with kvctl", [`kvctl get --version ${version} -o FILE -e -- ${key}`]);
  try {
    saveBlob(key, await (await ask(path)).blob());
  } catch (error) {
    tell("It cannot be downloaded", [error.message]);
  }
}

/** Stores copies of these versions, each only if its key still has the current version that was listed. */
async function restore(versions) {
  await runJob(versions, "Restoring", "restored", async ({ key, version, current }, signal) => {
    const fields = !current ? { "If-None-Match": "*" }
      : current.version === "null" ? { "If-Match": `"${current.etag}"` } : { "Kvnode-If-Current": current.version };
    const response = await ask(`${requestPath(key)}?restore=${version}`, { method: "PUT", fields, expected: [412], signal });
    if (!response.ok) throw new RequestError(412, "it was written meanwhile, and kept");
  });
  const wasShown = byID("deleted-rows") !== null;
  await refreshValues();
  if (wasShown) showDeleted();
  if (details.key !== undefined) openDetails(details.key);
}

/** Offers to list the deleted values, which takes a look at all versions in the folder. */
function offerDeleted() {
  const mayHaveSome = rights.rules.some((rule) => isAboutVersions(rule) && (covers(rule.prefix, values.prefix) || covers(values.prefix, rule.prefix)));
  fill(byID("deleted"), mayHaveSome && button("Show deleted values", showDeleted));
}

async function showDeleted() {
  const { prefix, delimiter } = values;
  const listed = new Set(values.folders);
  // A key's first version that is no deletion is its value, or the last one that it had.
  let [current, taken] = [];
  const wanted = (page) => page.prefixes.filter((each) => !listed.has(each)).map((each) => ({ prefix: each })).concat(page.versions.flatMap((each) => {
    if (each.current) current = each;
    if (each.deleted || each.key === taken) return [];
    taken = each.key;
    return each.current ? [] : { ...each, current: current?.key === each.key ? current : undefined };
  }));
  const { found, hasMore, error } = await listVersions(`${listPath(prefix, keysPerRequest, delimiter)}&versions`, deletedShownMax, wanted)
    .catch((error) => ({ found: [], error }));
  if (prefix !== values.prefix) return;
  const versions = found.filter((each) => each.key);
  const name = (each) => keyText(rowID(each).slice(prefix.length)) || "(this very key)";
  fill(byID("deleted"), element("div", { class: "tools" }, element("h3", {}, "Deleted values"),
    versions.length > 1 && button(`Restore these ${countText(versions.length)}`, () => restore(versions))),
  element("ul", { id: "deleted-rows" }, found.map((each) => element("li", { class: "tools" }, each.key
    ? [element("span", {}, placeLink({ ...values, open: each.key }, name(each)), element("small", {}, `${bytesText(each.size)}, deleted ${dateText(each.replaced)}`)),
      button("Restore", () => restore([each]))]
    : placeLink({ prefix: each.prefix }, name(each))))),
  (error || hasMore || found.length === 0) && remark(error?.message ?? (hasMore ? "There may be more: kvctl undelete -r restores all." : "None are kept here.")));
}
