// One value: its properties, a preview, and what can be done with it.

const details = { key: undefined, ended: undefined };

/** Shows a value, in a folder that need not list it yet. */
async function openDetails(key) {
  closeDetails();
  const ended = new AbortController();
  Object.assign(details, { key, ended });
  const { signal } = ended;
  byID("details").hidden = false;
  document.body.classList.add("has-details");
  fill(byID("details-name"), element("bdi", {}, keyText(key)));
  for (const id of ["details-actions", "details-facts", "preview", "versions", "commands"]) fill(byID(id));
  showRows();
  showTitle();
  byID("details-name").focus({ preventScroll: true });
  showVersions(key, signal).catch((error) => signal.aborted || fill(byID("versions"), remark(`No versions: ${error.message}`)));
  try {
    const entry = listing.rows.find((row) => row.key === key) ?? await findEntry(key, signal);
    if (signal.aborted) return;
    if (!entry) return fill(byID("preview"), remark("There is no value with this name. It may have been deleted or renamed."));
    fill(byID("details-actions"), actions(entry));
    fill(byID("details-facts"), facts(entry));
    showCommands(key);
    // The commands depend on what the node says about this client.
    learnRights().then(() => signal.aborted || showCommands(key));
    const path = requestPath(key);
    const [owners] = await Promise.all([
      !isGuest() && askForJSON(`${path}?owners`, { signal }).catch((error) => ({ reason: error.message })),
      showPreview(entry, path, signal),
    ]);
    if (!signal.aborted) fill(byID("details-facts"), facts(entry, owners));
  } catch (error) {
    if (!signal.aborted) fill(byID("preview"), remark(error.message));
  }
}

/** The entry of a value that is not listed yet. Of all keys that begin with its key, its own comes first. */
async function findEntry(key, signal) {
  const { values: found } = await askForJSON(listPath(key, 1, ""), { signal });
  return found.find((entry) => entry.key === key);
}

/** Closes the value, if one is open. The focus moves to its row only if it was in the details. */
function closeDetails() {
  const { key } = details;
  if (key === undefined) return;
  const hasFocus = byID("details").contains(document.activeElement);
  details.ended.abort();
  details.key = undefined;
  fill(byID("preview"));
  byID("details").hidden = true;
  document.body.classList.remove("has-details");
  const index = listing.rows.findIndex((row) => row.key === key);
  if (hasFocus && index >= 0) goToRow(index);
  else showRows();
}

function actions(entry) {
  return [
    button("Download", () => download([entry]), { id: "details-download" }),
    button("Copy link", () => copyText(addressOfValue(entry.key), "Link copied"), { id: "details-link" }),
    token.value && button("Share…", () => copyPass(entry.key), { id: "details-pass" }),
    button("Rename…", () => rename([entry]), { id: "details-move" }),
    button("Delete…", () => removeValues([entry]), { id: "details-delete", class: "dangerous" }),
  ];
}

/** Copies the value's own address, which for a while works without a token. */
async function copyPass(key) {
  const choices = { 600: "10 minutes", 3600: "1 hour", 14400: "4 hours", 86400: "1 day", 604800: "7 days" };
  const made = await fillIn("Share a link", [{ name: "seconds", label: "It works without an access key for", choices, value: "14400" }], "Copy link",
    ({ seconds }) => askForJSON(`${requestPath(key)}?pass&seconds=${seconds}`));
  if (!made) return;
  await copyText(`${location.origin}${requestPath(key)}?pass=${made.pass}`, `Link copied. Until ${dateText(made.until)} it opens the value without an access key`);
}

function facts({ size, time, type, etag }, owners) {
  const fact = (name, ...content) => [element("dt", {}, name), element("dd", {}, ...content)];
  return [
    fact("Size", bytesText(size), size >= 1024 && ` (${countText(size)} bytes)`),
    fact("Stored", dateText(time)),
    fact("Type", printable(type ?? "unknown")),
    fact("Checksum", element("code", {}, printable(etag ?? "none recorded"))),
    !isGuest() && fact("Hosts", owners?.owners ? printable(listText(owners.disks ?? owners.owners)) : owners?.reason ?? "…"),
  ];
}

function save(key, href) {
  const link = element("a", { download: fileName(key), href });
  document.body.append(link);
  link.click();
  link.remove();
}

/** Saves text or a blob as a file. */
function saveBlob(key, contents) {
  const address = URL.createObjectURL(new Blob([contents], { type: "application/octet-stream" }));
  save(key, address);
  setTimeout(() => URL.revokeObjectURL(address), 60_000);
}

/** Saves values as files. */
async function download(entries) {
  for (const { key } of entries) {
    save(key, await addressOf(requestPath(key)));
    // A browser takes several at once for one.
    if (entries.length > 1) await new Promise((resolve) => setTimeout(resolve, 300));
  }
}
