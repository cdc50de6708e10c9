// A large file is sent as one PUT, which the disks write only once. If that is slow or breaks, the file becomes a resumable
// upload: a broken connection, a closed lid or a reloaded page then costs only the last moments.

const largeBytesMin = 64 * 1024 * 1024 + 1;
/** The longest time for which one PUT may be expected to run. */
const putSecondsMax = 30;
/** How long an upload is tried again without getting further. */
const resumePatienceMilliseconds = 60_000;
const resumePauseMilliseconds = 1000;
/** The statuses of failures that may be temporary. 0 stands for a broken connection. */
const temporaryStatuses = [0, 408, 409, 502, 503, 504];

/** The bytes per second of the latest large upload that was measured. */
let lastUploadRate = Infinity;

const identityField = (upload) => ({ "Idempotency-Key": `"${upload.identity}"` });

/**
 * Returns a function that takes the bytes sent so far and the seconds since the start, and gives the rate, once it is known, and
 * whether a PUT should be abandoned. The first second only fills buffers. kvctl has the same rule in UploadForecast.
 */
function uploadForecast(size) {
  let warmUpBytes = 0;
  return (sent, seconds) => {
    if (seconds <= 1) warmUpBytes = sent;
    if (seconds < 3) return { rate: sent === size ? sent / seconds : null, abandons: false };
    const rate = (sent - warmUpBytes) / (seconds - 1);
    return { rate, abandons: size - sent > Math.max(sent, rate * putSecondsMax) };
  };
}

/** Returns a progress listener for a request of `size` bytes, which keeps the rate and calls `abandon` if a PUT is too slow. */
function measuring(size, progress, abandon) {
  const [forecast, startedAt] = [uploadForecast(size), performance.now()];
  return (sent) => {
    const { rate, abandons } = forecast(sent, (performance.now() - startedAt) / 1000);
    if (size >= largeBytesMin) lastUploadRate = rate ?? lastUploadRate;
    progress(sent);
    if (abandons) abandon?.();
  };
}

const pauseUpload = () => new Promise((resolve) => setTimeout(resolve, resumePauseMilliseconds));

/** Stores a large file, and gives the last answer as `sendBody` does; null if the cluster takes the file only in one piece. */
async function sendLarge(upload, path, conditions, signal, progress) {
  const note = await resumptionNote(upload);
  signal.throwIfAborted();
  if (!note.read() && !upload.hasBrokenPut && upload.file.size <= lastUploadRate * putSecondsMax) {
    const attempt = new AbortController();
    const abandon = () => attempt.abort();
    signal.addEventListener("abort", abandon);
    const fields = { ...conditions, ...identityField(upload) };
    const answer = await sendBody(path, upload.file, fields, attempt.signal, measuring(upload.file.size, progress, abandon));
    if (!temporaryStatuses.includes(answer.status)) return answer;
    upload.hasBrokenPut = !attempt.signal.aborted && upload.loaded > 0;
    // The node needs a moment to release the quota that it has reserved for the PUT.
    await pauseUpload();
    signal.throwIfAborted();
    progress(0);
  }
  // A broken PUT may have stored the value, which the node recognises by the same identity.
  return sendResumably(upload, path, { ...conditions, ...(upload.hasBrokenPut && identityField(upload)) }, note, signal, progress);
}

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

/** Stores a file as a resumable upload, with the result of `sendLarge`. */
async function sendResumably(upload, path, conditions, note, signal, progress) {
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
    const mayPass = temporaryStatuses.includes(answer.status) && (state.query || upload.hasBrokenPut);
    if (mayPass && !signal.aborted && performance.now() < deadline) {
      await pauseUpload();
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
  return sendBody(path + state.query, file.slice(offset), fields, signal, measuring(file.size - offset, (loaded) => {
    state.sent = Math.max(state.sent, offset + loaded);
    progress(offset + loaded);
  }), "PATCH");
}
