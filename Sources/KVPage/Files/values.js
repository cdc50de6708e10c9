// The values in a folder: what is listed, in which order, and what is chosen.

const values = {
  /** Whether anything has been listed yet. */
  isListed: false,
  /** The folder, as keys in it begin, and the text at which folders end. */
  prefix: "",
  delimiter: "/",
  search: "",
  sort: { by: "name", isDescending: false },
  entries: [],
  folders: [],
  /** The buckets' prefixes, if the top folder is shown. An empty bucket is in no listing. */
  buckets: [],
  next: undefined,
  /** The rows that are ticked, by their key or prefix. */
  chosen: new Map(),
  /** The hosts that cannot read all their values. */
  missing: [],
  error: undefined,
  /** Ends what is being loaded once something else is wanted. */
  loading: undefined,
};

const keysPerRequest = 1000;
const keysPerRequestOfAll = 20_000;
/** Browsers show no element that is as tall as a list of more. */
const listedMax = 400_000;

/** Goes to a folder, and lists at least so many entries. */
function openPrefix({ prefix, search, delimiter, sort }, count) {
  Object.assign(values, { prefix, search, delimiter, sort, chosen: new Map(), isListed: true });
  listing.active = 0;
  byID("search").value = search;
  byID("delimiter").value = delimiter;
  showPlace();
  showFolderRules();
  return loadValues(count);
}

/** Lists from the first key on, until there are so many entries. What is shown stays until then. */
async function loadValues(count = 1) {
  Object.assign(values, { entries: [], folders: [], next: undefined, error: undefined });
  if (!isTopFolder()) values.buckets = [];
  forgetSearched();
  offerDeleted();
  if (values.prefix !== "") refreshFolderRules();
  await loadMore(count, true);
  showLeftovers();
  loadBuckets();
  if (values.search && !values.loading) searchBelow();
}

const isTopFolder = () => values.prefix === "" && values.delimiter === "/";

async function loadBuckets() {
  if (!isTopFolder()) return;
  const shown = token.value;
  const { names } = values.error ? { names: [] } : await askForBuckets().catch(() => ({ names: [] }));
  const buckets = names.map((name) => `${name}/`);
  if (!isTopFolder() || shown !== token.value || buckets.join() === values.buckets.join()) return;
  values.buckets = buckets;
  if (!values.loading) showValues();
}

/** The listed folders, and among them the buckets that have no values. */
function shownFolders() {
  if (values.buckets.length === 0) return values.folders;
  const listed = new Set(values.folders.map((folder) => folder.slice(0, folder.indexOf("/") + 1)));
  const empty = values.buckets.filter((bucket) => !listed.has(bucket)).sort();
  const folders = [];
  for (const folder of values.folders) {
    while (empty.length > 0 && empty[0] < keyText(folder)) folders.push(empty.shift());
    folders.push(folder);
  }
  return folders.concat(empty);
}

/** Lists the same again, as far as before. */
const loadedCount = () => values.entries.length + values.folders.length;

const refreshValues = () => values.isListed && loadValues(loadedCount() || 1);

/** Lists further keys until there are so many entries. */
async function loadMore(count, isQuiet = false) {
  values.loading?.abort();
  const loading = new AbortController();
  values.loading = loading;
  byID("listing").setAttribute("aria-busy", "true");
  try {
    do {
      const limit = Math.min(Math.max(count - loadedCount(), keysPerRequest), keysPerRequestOfAll);
      const page = await askForJSON(listPath(values.prefix, limit, values.delimiter, values.next), { signal: loading.signal });
      loading.signal.throwIfAborted();
      for (const entry of page.values) values.entries.push(entry);
      for (const prefix of page.prefixes ?? []) values.folders.push(prefix);
      Object.assign(values, { next: page.next, missing: page.missing ?? [], error: undefined });
      // To sort all of them again with each page would take longer than to fetch them.
      if (values.sort.by === "name" && !isQuiet) showSometimes();
      else showCounts();
    } while (values.next && loadedCount() < Math.min(count, listedMax));
  } catch (error) {
    if (error.status === 403) await learnRights();
    // Something else is loaded now, or nothing more is wanted.
    if (values.loading !== loading) return;
    // A token that may list only some prefixes in this folder sees those.
    const below = error.status === 403 ? listablePrefixes().filter((prefix) => prefix !== values.prefix && covers(values.prefix, prefix)) : [];
    if (below.length > 0) values.folders = below;
    else if (error.name !== "AbortError") values.error = error;
  }
  values.loading = undefined;
  byID("listing").removeAttribute("aria-busy");
  showValues();
}

function listPath(prefix, limit, delimiter, next) {
  const parameters = ["list", `limit=${limit}`];
  if (delimiter) parameters.push(`delimiter=${encodeURIComponent(delimiter)}`);
  if (next) parameters.push(`start=${next}`);
  return `${requestPath(prefix)}?${parameters.join("&")}`;
}

/** What a row is known by: a folder's prefix, or a value's key. */
const rowID = (row) => row.prefix ?? row.key;

/** All rows in order: folders first, then values. */
function sortedRows() {
  let [folders, entries] = [shownFolders().map((prefix) => ({ prefix })), values.entries];
  if (values.search) [folders, entries] = [foundRows(folders, "prefix"), foundRows(entries, "key")];
  const { by, isDescending } = values.sort;
  const measures = { size: (entry) => entry.size, time: (entry) => entry.time, type: (entry) => entry.type ?? "" };
  const measure = measures[by];
  // By name they have come: in the order of their bytes.
  if (measure) entries = entries.toSorted((one, other) => (measure(one) < measure(other) ? -1 : measure(one) > measure(other) ? 1 : 0));
  if (isDescending) entries = entries.toReversed();
  if (isDescending && !measure) folders.reverse();
  return folders.concat(entries);
}

/** Sorts by a column, and the other way round if it is sorted by that already. */
function sortBy(by) {
  const isSame = values.sort.by === by;
  values.sort = { by, isDescending: isSame ? !values.sort.isDescending : by === "size" || by === "time" };
  showValues();
  notePlace();
}

/** The way from all keys to here, each step a link. A step ends where a folder does, and here. */
function showPlace() {
  const steps = [{ name: "All values", prefix: "" }];
  const ends = ["/", ...Array.from(encoder.encode(values.delimiter), encodeByte)];
  for (let end = 1; end <= values.prefix.length; end += 1) {
    const prefix = values.prefix.slice(0, end);
    if (end < values.prefix.length && !ends.some((each) => prefix.endsWith(each))) continue;
    steps.push({ name: keyText(prefix.slice(steps.at(-1).prefix.length)), prefix });
  }
  fill(byID("place"), steps.map(({ name, prefix }, index) => element("li", {},
    index === steps.length - 1 ? element("span", { "aria-current": "page" }, name) : placeLink({ prefix, sort: values.sort }, name))));
  byID("values-nav").href = addressOfPlace(values);
}

/** A link to a folder, or to a value that is open in this one. */
function placeLink(place, name, attributes = {}) {
  return element("a", { href: addressOfPlace(place), onclick: follow, ...attributes }, element("bdi", {}, name));
}

/** All that is chosen as entries, with what lies in folders, which has to be listed first. */
async function chosenEntries(rows, signal, progress) {
  const entries = new Map(rows.filter((row) => row.key !== undefined).map((entry) => [entry.key, entry]));
  for (const { prefix } of rows.filter((row) => row.prefix !== undefined)) {
    let next;
    do {
      const page = await askForJSON(listPath(prefix, keysPerRequestOfAll, "", next), { signal });
      for (const entry of page.values) entries.set(entry.key, entry);
      progress(entries.size);
      next = page.next;
    } while (next);
  }
  return [...entries.values()];
}
