// The address of what is shown, so that links, Back and Reload lead to the same place.

/**
 * What the address names: a view, and in the view of values a folder, the value that is open, the search and the order. The
 * folder's path is the address's own, as the node has its page only where a path ends in a slash; the rest stands behind `#`.
 */
function placeOfAddress({ pathname, hash } = location) {
  const [, view = pathname === "/" ? "cluster" : "values", rest = "", query = ""] = hash.match(/^#([a-z]+)(?:\/([^?]*))?(?:\?(.*))?/) ?? [];
  const parameters = new Map(query.split("&").map((part) => [part.split("=", 1)[0], part.slice(part.indexOf("=") + 1)]));
  const prefix = normalizedKey(pathname.slice(1) + rest);
  const order = parameters.get("sort") ?? "name";
  const delimiter = decoded(parameters.get("by") ?? "/");
  return {
    view: ["cluster", "values", hasValues && "buckets", hasValues && "access"].includes(view) ? view : hash.startsWith("#guide") ? "guide" : "cluster",
    prefix,
    open: parameters.has("open") ? prefix + normalizedKey(parameters.get("open")) : undefined,
    search: decoded(parameters.get("find") ?? ""),
    sort: { by: order.replace(/^-/, ""), isDescending: order.startsWith("-") },
    delimiter: Array.from(byID("delimiter").options).some((option) => option.value === delimiter) ? delimiter : "/",
  };
}

/** Decodes a part of an address, which may have a lone percent sign if it was typed. */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** A key, or a part of one, as the node writes it in listings, whatever a browser or a person has made of it. */
function normalizedKey(text) {
  const written = Array.from(keyBytes(text), (byte) => (byte === 0x2f ? "/" : encodeByte(byte))).join("");
  return written.split("/").map((segment) => (/^\.{1,2}$/.test(segment) ? segment.replaceAll(".", "%2E") : segment)).join("/");
}

/** The address of a folder in this page, with a value that is open in it, a search and an order. */
function addressOfPlace({ prefix, open, search, sort, delimiter = values.delimiter }) {
  // A browser resolves segments that are dots, even if they are encoded.
  const end = keyPath(prefix) === `/${prefix}` ? prefix.lastIndexOf("/") + 1 : 0;
  const isSorted = sort && (sort.by !== "name" || sort.isDescending);
  const query = [
    open !== undefined && `open=${open.slice(prefix.length)}`, search && `find=${encodeURIComponent(search)}`,
    isSorted && `sort=${sort.isDescending ? "-" : ""}${sort.by}`, delimiter !== "/" && `by=${encodeURIComponent(delimiter)}`,
  ].filter(Boolean).join("&");
  const rest = end < prefix.length ? `/${prefix.slice(end)}` : "";
  return `${location.origin}/${prefix.slice(0, end)}#values${rest}${query && `?${query}`}`;
}

/** The address of a value for other people: its folder, with the preview open. */
const addressOfValue = (key) => addressOfPlace({ prefix: key.slice(0, key.lastIndexOf("/", key.length - 2) + 1), open: key, delimiter: "/" });

/** Puts what is shown now into the address, so that Reload and Back lead to it. */
function notePlace() {
  history.replaceState(history.state, "", addressOfPlace({ ...values, open: details.key }));
  showTitle();
}

/** Remembers how far the view is scrolled, and how much was listed by then. */
function noteScroll() {
  clearTimeout(noteScroll.timer);
  history.replaceState({ ...history.state, scroll: scrollY, count: loadedCount() }, "");
}

/** Goes to a link's place without loading the page anew, unless it is to open elsewhere. */
function follow(event) {
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey || event.button > 0) return;
  event.preventDefault();
  goTo(event.currentTarget.href);
}

/** Goes to another place in this page. Back returns to the present one, and from any value that is open to its folder. */
function goTo(address) {
  const opens = placeOfAddress(new URL(address)).open !== undefined;
  if (opens && details.key !== undefined) {
    history.replaceState(history.state, "", address);
  } else {
    noteScroll();
    history.pushState({ opens }, "", address);
  }
  return arrive();
}

/** Closes the value that is open, as Back does. */
function leaveDetails() {
  if (history.state?.opens) return history.back();
  closeDetails();
  notePlace();
}

/** Shows what the address names. What is shown already stays as it is. */
async function arrive() {
  const place = placeOfAddress();
  const { scroll, count } = history.state ?? {};
  const turn = arrive.turn = (arrive.turn ?? 0) + 1;
  showView(place.view);
  if (place.view !== "values" || !hasValues) {
    if (place.view === "cluster") showCluster();
    if (place.view === "cluster" && lacksStatus()) refreshCluster();
    refreshAdministration();
    const section = byID(decoded(location.hash.slice(1)));
    if (section) section.scrollIntoView();
    else scrollTo(0, scroll ?? 0);
    return;
  }
  const isElsewhere = !values.isListed || ["prefix", "delimiter", "search"].some((part) => place[part] !== values[part]);
  if (place.open !== details.key) closeDetails();
  // Back from a value leads to the folder in the order that it has by now.
  if (isElsewhere) await openPrefix(place, count);
  // Meanwhile the way may have led on.
  if (turn !== arrive.turn) return;
  if (place.open !== undefined && place.open !== details.key) openDetails(place.open);
  if (scroll !== undefined || isElsewhere) scrollTo(0, scroll ?? 0);
  notePlace();
}

/** Shows a view, and marks its link. */
function showView(view) {
  for (const section of document.querySelectorAll("main > section")) section.hidden = section.id !== `${view}-view`;
  for (const link of document.querySelectorAll("nav [data-view]")) {
    if (link.dataset.view === view) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  byID("skip").hidden = view !== "values" || !hasValues;
  showTitle(view);
}

const shownView = () => document.querySelector("nav [aria-current=page]")?.dataset.view;

/** The tab says what is wrong, if something is, and which folder or value is shown. */
function showTitle(view = shownView()) {
  const key = details.key ?? values.prefix;
  const name = { values: key ? keyText(lastPart(key)) : "All values", buckets: "Buckets", access: "Access", guide: "Guide" }[view];
  const isStale = document.body.classList.contains("is-stale");
  const alarms = problemsAmong(cluster.alarms);
  const problem = isStale ? `⚠ ${location.hostname} does not answer` : alarms.length > 0 && `⚠ ${alarmTitle(alarms)}`;
  document.title = [view === "cluster" && problem, name, view !== "cluster" && problem, "kvnode"].filter(Boolean).join(" – ");
}
