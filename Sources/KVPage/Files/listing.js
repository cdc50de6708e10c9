// The table of values. However many there are, only rows near those that can be seen are in the document.

const listing = {
  rows: [],
  /** The rows that are in the document: from the first one to the one before the last. */
  first: 0,
  last: 0,
  /** The row that the keyboard is at, and where a choice of several began. */
  active: 0,
  anchor: 0,
  /** All rows have the same height, in pixels. */
  height: 0,
};

const rowsBeyond = 30;
const showPauseMilliseconds = 300;

/** Shows what is listed now. */
function showValues() {
  listing.rows = sortedRows();
  listing.active = Math.max(0, Math.min(listing.active, listing.rows.length - 1));
  showRows();
  for (const button of document.querySelectorAll("[data-sort]")) {
    const isThis = button.dataset.sort === values.sort.by;
    button.closest("th").setAttribute("aria-sort", isThis ? (values.sort.isDescending ? "descending" : "ascending") : "none");
  }
  showCounts();
  showSearch();
  showChosen();
}

/** The same, a few times a second, while more comes all the time. */
function showSometimes() {
  const now = performance.now();
  if (now - (showSometimes.at ?? 0) < showPauseMilliseconds) return showSearch();
  showSometimes.at = now;
  showValues();
}

/** Puts the rows into the document that can be seen, and some beyond. */
function showRows(isMeasured = false) {
  const { rows } = listing;
  const body = byID("value-rows");
  const top = Math.max(0, -body.getBoundingClientRect().top);
  const height = listing.height || 37;
  const first = Math.max(0, Math.min(Math.floor(top / height), rows.length) - rowsBeyond);
  const last = Math.min(rows.length, first + Math.ceil(innerHeight / height) + 2 * rowsBeyond);
  Object.assign(listing, { first, last });
  const space = (count) => {
    const row = count > 0 && element("tr", { class: "space", "aria-hidden": "true" }, element("td", { colspan: "5" }));
    if (row) row.firstChild.style.height = `${count * height}px`;
    return row;
  };
  fill(body, space(first), rows.slice(first, last).map((row, index) => rowElement(row, first + index)), space(rows.length - last));
  byID("value-table").setAttribute("aria-rowcount", rows.length + 1);
  const measured = body.querySelector("[data-row]")?.getBoundingClientRect().height;
  // Once it is known how high rows are, others may have come into view.
  if (!isMeasured && measured && measured !== height) {
    listing.height = measured;
    showRows(true);
  }
}

/** Has other rows in the document once those come near that are not. */
function followScroll() {
  const top = -byID("value-rows").getBoundingClientRect().top / (listing.height || 37);
  const bottom = top + innerHeight / (listing.height || 37);
  const isNear = (listing.first > 0 && top < listing.first + rowsBeyond / 3)
    || (listing.last < listing.rows.length && bottom > listing.last - rowsBeyond / 3);
  if (isNear) showRows();
  if (values.next && !values.loading && !values.error && !values.search && bottom > listing.rows.length - rowsBeyond) {
    loadMore(loadedCount() + keysPerRequest);
  }
}

function rowElement(row, index) {
  const id = rowID(row);
  const isFolder = row.prefix !== undefined;
  const name = keyText(id.slice(values.prefix.length)) || "(this very key)";
  const place = isFolder ? { prefix: id, sort: values.sort } : { ...values, open: id };
  // The keyboard comes to one row, and goes to the others by arrows.
  const tabindex = index === listing.active ? "0" : "-1";
  const link = placeLink(place, name, { class: "name", title: name, tabindex });
  return element("tr", { "data-row": index, "data-key": isFolder ? undefined : id, "aria-rowindex": index + 2,
    class: [isFolder && "folder", id === details.key && "open"].filter(Boolean).join(" ") || undefined },
  element("td", { class: "tick" }, tick(row, index, name, tabindex)),
  rowHeading(link, isFolder && publicMark(id), row.undecided && undecidedMark(), row.damaged && damagedMark()),
  isFolder ? [element("td"), element("td"), element("td", { "data-label": "Type" }, "folder")] : valueCells(row));
}

const undecidedMark = () => [" ", element("span", { class: "state busy",
  title: "Too few of the hosts with copies answer to tell which version is valid." }, "undecided")];

const damagedMark = () => [" ", element("span", { class: "state bad",
  title: "It cannot be read. Upload it again, or delete it." }, "damaged")];

const valueCells = ({ size, time, type }) => [
  element("td", { "data-label": "Size", class: "number" }, bytesText(size)),
  element("td", { "data-label": "Stored" }, dateText(time)),
  element("td", { "data-label": "Type" }, element("bdi", {}, printable(type ?? "–"))),
];

function tick(row, index, name, tabindex) {
  const box = element("input", { type: "checkbox", id: `tick-${index}`, tabindex, "aria-label": `Choose ${name}`,
    onclick: (event) => choose(index, event.shiftKey, box.checked) });
  box.checked = values.chosen.has(rowID(row));
  return box;
}

/** Chooses a row or not, or all from the one that was chosen last to this one. */
function choose(index, isRange, isChosen) {
  const [from, to] = isRange ? [listing.anchor, index].sort((one, other) => one - other) : [index, index];
  for (const row of listing.rows.slice(from, to + 1)) {
    if (isChosen) values.chosen.set(rowID(row), row);
    else values.chosen.delete(rowID(row));
  }
  if (!isRange) listing.anchor = index;
  listing.active = index;
  showRows();
  showChosen();
}

function chooseAll(isChosen) {
  values.chosen = new Map(isChosen ? listing.rows.map((row) => [rowID(row), row]) : []);
  showRows();
  showChosen();
}

/** What can be done with all that is chosen. */
function showChosen() {
  const count = values.chosen.size;
  byID("chosen").hidden = count === 0;
  byID("chosen-count").textContent = `${countText(count)} selected`;
  const all = byID("choose-all");
  all.checked = count > 0 && count >= listing.rows.length;
  all.indeterminate = count > 0 && count < listing.rows.length;
}

/** Says how many entries there are, and if there are none, why. */
function showCounts() {
  const { error, next, loading } = values;
  const count = values.search ? listing.rows.length : values.entries.length + shownFolders().length;
  byID("listing-error").hidden = !error;
  if (error) {
    fill(byID("listing-error"), element("p", {}, `The values cannot be listed: ${error.message}`),
      button(error.status === 401 ? "Enter an access key" : "Try again", retryListing));
  }
  byID("empty").hidden = count > 0 || loading !== undefined || searched.running !== undefined || error !== undefined;
  byID("empty-text").textContent = values.search
    ? `Nothing here has “${printable(values.search)}” in its name.` : "There is nothing here yet. Drop files here, or choose some above.";
  const missing = values.missing.length > 0 && `Not all is listed: ${values.missing.join(", ")} cannot read all values.`;
  const sum = values.search ? `${countText(count)} found.`
    : next ? `The first ${countText(count)} entries${values.sort.by === "name" ? "" : ", sorted among these alone"}; there are more.`
      : `${counted(count, "entry", "entries")}.`;
  byID("counts").textContent = [count > 0 && sum, missing].filter(Boolean).join(" ");
  byID("all").hidden = !next || values.search !== "";
  byID("all").textContent = loading && count > 0 ? "Stop" : "List all";
}

async function retryListing() {
  if (values.error.status === 401 && !(await askForToken(values.error.message))) return;
  loadValues();
}
