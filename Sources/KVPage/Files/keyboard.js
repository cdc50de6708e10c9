// The keyboard in the table of values: arrows go from row to row, as in a file manager.

/** Goes to a row: its name gets the focus, and comes into view. */
function goToRow(index, isRange = false) {
  const { rows, active } = listing;
  if (rows.length === 0) return byID("values-title").focus({ preventScroll: true });
  const next = Math.max(0, Math.min(index, rows.length - 1));
  listing.active = next;
  if (next < listing.first || next >= listing.last) {
    const top = scrollY + byID("value-rows").getBoundingClientRect().top + next * listing.height;
    scrollTo(0, top - innerHeight / 2);
  }
  if (isRange) {
    // What was chosen from the beginning on to the last row, but not to this one, is so no more.
    choose(active, true, false);
    choose(next, true, true);
  } else {
    listing.anchor = next;
    showRows();
  }
  const link = document.querySelector(`[data-row="${next}"] .name`);
  link.focus({ preventScroll: true });
  link.scrollIntoView({ block: "nearest" });
}

/** How many rows a key goes on, if it does. */
function stepOf(key) {
  const page = Math.max(1, Math.floor(innerHeight / (listing.height || 37)) - 4);
  return { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -Infinity, End: Infinity }[key];
}

/** A key that was pressed in the table. */
function pressInListing(event) {
  if (event.altKey || event.target.closest("thead")) return;
  const isCommand = event.ctrlKey || event.metaKey;
  const step = stepOf(event.key);
  if (step && !isCommand) goToRow(listing.active + step, event.shiftKey);
  else if (event.key === " " && event.target.matches(".name")) choose(listing.active, event.shiftKey, !values.chosen.has(rowID(listing.rows[listing.active])));
  else if (event.key === "a" && isCommand) chooseAll(true);
  else if (event.key === "Delete" && !isCommand) byID(values.chosen.size ? "chosen-delete" : "details-delete")?.click();
  else if (event.key === "Escape" && details.key === undefined && values.chosen.size) chooseAll(false);
  else return;
  event.preventDefault();
}

/** A key that was pressed anywhere: a slash leads to the search, and an arrow from there, or from nowhere, into the table. */
function pressAnywhere(event) {
  if (event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey || byID("values-view").hidden || document.querySelector("dialog[open]")) return;
  const { activeElement } = document;
  const isNowhere = activeElement === document.body || activeElement === byID("values-title");
  if (event.key === "ArrowDown" && (isNowhere || activeElement === byID("search"))) goToRow(listing.active);
  else if (event.key === "/" && !activeElement.matches("input, select, textarea")) byID("search").focus();
  else return;
  event.preventDefault();
}
