// Large files go as resumable uploads: a broken connection, a closed lid or a reloaded page costs only the last moments.

const resumableBytesMin = 64 * 1024 * 1024 + 1;
/** How long an upload is tried again without getting further. */
const resumePatienceMilliseconds = 60_000;
const resumePauseMilliseconds = 1000;

/** Where the address of an unfinished upload is kept. The same file for the same key goes on with it, also in another tab. */
function resumptionNote({ key, file, replaces }) {
  const name = `kvnode-upload ${key} ${file.size} ${file.lastModified} ${replaces}`;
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
  const note = resumptionNote(upload);
  const state = { query: note.read(), offset: 0 };
  const forget = () => {
    note.remove();
    if (state.query) ask(path + state.query, { method: "DELETE", mayAsk: false }).catch(() => {});
  };
  signal.addEventListener("abort", forget);
  let deadline = null;
  while (true) {
    const reached = state.offset;
    const answer = await resumeOnce(upload.file, path, conditions, state, note, signal, progress)
      .catch((error) => ({ status: error.status ?? 0, reason: error.message }));
    if (state.offset > reached || deadline === null) deadline = performance.now() + resumePatienceMilliseconds;
    const mayPass = [0, 408, 409, 502, 503, 504].includes(answer.status) && state.query;
    if (mayPass && !signal.aborted && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, resumePauseMilliseconds));
      continue;
    }
    const isDeclined = [405, 501].includes(answer.status) || (answer.status === 507 && state.offset === 0);
    if (isDeclined || answer.status === 412 || (answer.status >= 200 && answer.status < 300)) forget();
    return isDeclined ? null : answer;
  }
}

/** Finds out how far the upload is, or begins one, and sends the rest. */
async function resumeOnce(file, path, conditions, state, note, signal, progress) {
  let told = state.query && (await ask(path + state.query, { expected: [404], signal }));
  if (!told?.ok) {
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
  return sendBody(path + state.query, file.slice(offset), fields, signal, (loaded) => progress(offset + loaded), "PATCH");
}
