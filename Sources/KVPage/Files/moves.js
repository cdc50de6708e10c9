// Other names for values. A node has no request for that: the browser fetches a value, stores it anew, and deletes the old one.

/** What is kept beside a value, and goes with it. */
const keptFields = /^(content-(type|disposition|language)|cache-control|expires|kvnode-(s3|meta-.*))$/;

/** Asks for the new name of a value or a folder, or for the folder to which several of them go, and moves them. */
async function rename(rows) {
  if (rows.length === 0) return;
  const isOne = rows.length === 1;
  const old = isOne ? rowID(rows[0]) : values.prefix;
  const isFolder = isOne && rows[0].prefix !== undefined;
  const typed = await question(isOne ? "Rename or move" : `Move ${countText(rows.length)} entries`, [],
    "Folders are part of the name. Values are copied through this browser, so large ones take a while.", isOne ? "Rename" : "Move",
    { field: isOne ? "New name" : "To the folder", value: keyTextExactly(old) ?? "", isHarmless: true });
  if (typed === false || (isOne && !typed)) return;
  const end = isFolder || !isOne ? values.delimiter : "";
  const name = !end && typed.endsWith("/") ? typed + keyText(lastPart(old)) : typed;
  const target = encodeKey(name && end && !name.endsWith(end) ? name + end : name);
  if (target === old) return;
  const entries = await collect(rows);
  if (!entries?.length) return;
  const isOpen = entries.some((entry) => entry.key === details.key);
  const movedCount = await runJob(entries, "Moving", "moved", (entry, signal, progress) => moveValue(entry, target + entry.key.slice(old.length), signal, progress));
  values.chosen = new Map();
  if (isOpen && movedCount > 0) leaveDetails();
  refreshValues();
}

/** Stores a value under another name, which must be free, and deletes the old one once the new one is known to be the same. */
async function moveValue(entry, key, signal, progress) {
  const path = requestPath(key);
  const response = await ask(requestPath(entry.key), { signal });
  // The browser has unpacked it, and what it would store is something else.
  if (response.headers.has("Content-Encoding")) throw new RequestError(0, "it is stored compressed, which a browser cannot copy: use kvctl cp");
  const tag = response.headers.get("ETag");
  const fields = Object.fromEntries(Array.from(response.headers).filter(([name, text]) => keptFields.test(name) && !(name === "cache-control" && text === "no-cache")));
  const body = await response.blob();
  progress(0.5);
  const stored = await sendBody(path, body, { ...fields, "If-None-Match": "*" }, signal, (loaded) => progress(0.5 + loaded / (body.size || 1) / 2));
  signal.throwIfAborted();
  if (stored.status === 412) throw new RequestError(412, `${keyText(key)} already exists`);
  if (stored.status < 200 || stored.status > 299) throw new RequestError(stored.status, stored.reason || "the connection was lost");
  if (stored.tag !== tag) throw new RequestError(0, `${keyText(key)} was stored differently, so the old value was kept`);
  try {
    await removeValue({ key: entry.key, etag: tag.replaceAll('"', "") }, signal, "it was replaced meanwhile");
  } catch (error) {
    throw new RequestError(error.status, `copied to ${keyText(key)}, but the old one was kept: ${error.message}`);
  }
}
