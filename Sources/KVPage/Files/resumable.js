// Large files go as resumable uploads: a broken connection, a closed lid or a reloaded page costs only the last moments.

const resumableBytesMin = 64 * 1024 * 1024 + 1;
/** How long an upload is tried again without getting further. */
const resumePatienceMilliseconds = 60_000;
const resumePauseMilliseconds = 1000;

/** Tells most files of one size and time apart, by 64 samples (FNV-1a). */
async function sampleSum(file) {
  let sum = 0x811c9dc5;
  for (let sample = 0; sample < 64; sample += 1) {
    const start = Math.floor(((file.size - 16384) * sample) / 63);
    for (const byte of new Uint8Array(await file.slice(start, start + 16384).arrayBuffer())) sum = Math.imul(sum ^ byte, 0x01000193);
  }
  return sum >>> 0;
}

/** Where the address of an unfinished upload is kept. The same file for the same key goes on with it, also in another tab. */
async function resumptionNote({ key, file, replaces }) {
  const name = `kvnode-upload ${key} ${file.size} ${file.lastModified} ${await sampleSum(file)} ${replaces}`;
  // A browser that keeps nothing costs the resuming after a reload, and not the upload.
  const quietly = (use) => {
    try {
      return use();
    } catch {
      return null;
    }
  };
  return {
    read: () => quietly(() => localStorage.getItem(name)),
    write: (query) => quietly(() => localStorage.setItem(name, query)),
    remove: () => quietly(() => localStorage.removeItem(name)),
  };
}

/** Stores a file, and gives the last answer as `sendBody` does; null if the cluster takes the file only in one piece. */
async function sendResumably(upload, path, conditions, signal, progress) {
  const note = await resumptionNote(upload);
  const state = { query: note.read(), offset: 0, sent: 0, isFromNote: true };
  const forget = () => {
    note.remove();
    if (state.query) ask(path + state.query, { method: "DELETE", mayAsk: false }).catch(() => {});
  };
  signal.addEventListener("abort", forget);
  let deadline = null;
  while (true) {
    const reached = state.offset + state.sent;
    const answer = await resumeOnce(upload.file, path, conditions, state, note, signal, progress)
      .catch((error) => ({ status: error.status ?? 0, reason: error.message }));
    if (state.offset + state.sent !== reached || deadline === null) deadline = performance.now() + resumePatienceMilliseconds;
    const mayPass = [0, 408, 409, 502, 503, 504].includes(answer.status) && state.query;
    if (mayPass && !signal.aborted && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, resumePauseMilliseconds));
      continue;
    }
    const isDeclined = [405, 501].includes(answer.status) || (answer.status === 507 && [0, upload.file.size].includes(state.offset));
    if (isDeclined || answer.status === 412 || (answer.status >= 200 && answer.status < 300)) forget();
    return isDeclined ? null : answer;
  }
}

/** Finds out how far the upload is, or begins one, and sends the rest. */
async function resumeOnce(file, path, conditions, state, note, signal, progress) {
  let told = state.query && (await ask(path + state.query, { expected: [404], signal }));
  // What an earlier page has stored unseen may have been replaced or deleted since.
  const isOutdated = state.isFromNote && told?.headers?.get("Upload-Complete") === "?1";
  state.isFromNote = false;
  if (!told?.ok || isOutdated) {
    const fields = { ...conditions, "Upload-Complete": "?0", "Upload-Length": file.size };
    if (file.type) fields["Content-Type"] = file.type;
    state.query = null;
    told = await ask(path, { method: "POST", fields, signal });
    state.query = told.headers.get("Location");
    note.write(state.query);
  }
  const offset = Number(told.headers.get("Upload-Offset"));
  state.offset = offset;
  const fields = { "Content-Type": "application/partial-upload", "Upload-Offset": offset, "Upload-Complete": "?1" };
  return sendBody(path + state.query, file.slice(offset), fields, signal, (loaded) => {
    state.sent = Math.max(state.sent, offset + loaded);
    progress(offset + loaded);
  }, "PATCH");
}
