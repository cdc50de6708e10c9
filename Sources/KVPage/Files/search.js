// The search for a part of a name: in the folder that is shown at once, and then in all keys below it.

const searched = {
  /** The entries that have been read, page by page, so that another letter does not read them again. */
  pages: [],
  count: 0,
  /** How many are read before the user has to ask for more. */
  countMax: 0,
  next: undefined,
  isComplete: false,
  error: undefined,
  /** What has been found, by key or prefix. */
  found: new Map(),
  /** Ends the search under way. */
  running: undefined,
};

const searchedAtOnce = 250_000;

/** Keys may have changed: what was read of them counts no more. */
function forgetSearched() {
  searched.running?.abort();
  Object.assign(searched, { pages: [], count: 0, countMax: searchedAtOnce, next: undefined, isComplete: false, error: undefined,
    found: new Map(), running: undefined });
}

/** Searches for what has been typed. */
function search(text) {
  if (details.key !== undefined) {
    // Back from what is found leads to the search.
    closeDetails();
    history.replaceState({}, "");
  }
  // What is selected should be seen.
  Object.assign(values, { search: text, chosen: new Map() });
  listing.active = 0;
  searched.running?.abort();
  Object.assign(searched, { found: new Map(), running: undefined });
  showValues();
  notePlace();
  if (text) searchBelow();
}

/**
 * Those rows whose names have the text in them, and what was found below of the same kind: folders, or values. What lies in the
 * folder itself comes first, and there what begins with the text.
 */
function foundRows(rows, kind) {
  const text = values.search.toLowerCase();
  const found = new Map();
  for (const row of [...rows, ...searched.found.values()]) {
    if (row[kind] === undefined || found.has(row[kind])) continue;
    const path = row[kind].slice(values.prefix.length);
    const name = keyText(path).toLowerCase();
    const isBelow = values.delimiter !== "" && name.slice(0, -1).includes(values.delimiter);
    if (isBelow || name.includes(text)) found.set(row[kind], { row, path, rank: (isBelow ? 2 : 0) + (name.startsWith(text) ? 0 : 1) });
  }
  const compare = (one, other) => one.rank - other.rank || (one.path < other.path ? -1 : 1);
  return Array.from(found.values()).sort(compare).map(({ row }) => row);
}

/** Reads all keys below the folder, and shows what it finds meanwhile. */
async function searchBelow() {
  searched.running?.abort();
  const running = searched.running = new AbortController();
  const { signal } = running;
  const { prefix, search: text, delimiter } = values;
  const end = Array.from(encoder.encode(delimiter), encodeByte).join("").replace("%2F", "/");
  const take = (page) => page.forEach((entry) => takeFound(entry, prefix, text.toLowerCase(), end));
  searched.error = undefined;
  showSearch();
  try {
    // The index has what begins with the text, however many keys there are.
    const first = await askForJSON(listPath(prefix + encodeKey(text), keysPerRequest, delimiter), { signal });
    signal.throwIfAborted();
    for (const entry of first.values) searched.found.set(entry.key, entry);
    for (const folder of first.prefixes ?? []) searched.found.set(folder, { prefix: folder });
    for (const page of searched.pages) {
      take(page);
      await breathe(signal);
    }
    while (!searched.isComplete && searched.count < searched.countMax) {
      showSometimes();
      const page = await askForJSON(listPath(prefix, keysPerRequestOfAll, "", searched.next), { signal });
      signal.throwIfAborted();
      searched.pages.push(page.values);
      Object.assign(searched, { count: searched.count + page.values.length, next: page.next, isComplete: !page.next });
      take(page.values);
    }
  } catch (error) {
    if (searched.running !== running) return;
    if (error.name !== "AbortError") searched.error = error;
  }
  searched.running = undefined;
  showValues();
}

/** Lets the browser do what waits, such as to show a letter that was typed. */
async function breathe(signal) {
  await new Promise((resolve) => setTimeout(resolve));
  signal.throwIfAborted();
}

/** Takes a value whose name has the text in it, and the folders on the way to it whose names have. `end` is where folders end. */
function takeFound(entry, prefix, text, end) {
  const path = entry.key.slice(prefix.length);
  const isPart = (part) => keyText(part).toLowerCase().includes(text);
  // Most are ruled out by this.
  if (!isPart(path)) return;
  const names = end ? path.split(end) : [path];
  if (text.includes(keyText(end)) || isPart(names.at(-1))) searched.found.set(entry.key, entry);
  let folder = prefix;
  for (const name of names.slice(0, -1)) {
    folder += name + end;
    if (isPart(name)) searched.found.set(folder, { prefix: folder });
  }
}

/** Says how far the search is, and whether it has seen everything. */
function showSearch() {
  const isRunning = searched.running !== undefined;
  const isPartial = !isRunning && !searched.isComplete;
  const keys = counted(searched.count, "key");
  byID("search-state").hidden = !values.search;
  byID("search-progress").textContent = isRunning ? `Searching… ${keys} searched so far.`
    : searched.error ? `The search failed after ${keys}: ${searched.error.message}.`
      : isPartial ? `Not everything was searched, only ${keys}.` : `All ${keys} below this folder were searched.`;
  byID("search-stop").hidden = !isRunning;
  byID("search-on").hidden = !isPartial;
}

/** Goes on where the search has ended too early. */
function searchOn() {
  searched.countMax = Math.max(searched.countMax, searched.count + searchedAtOnce);
  searchBelow();
}
