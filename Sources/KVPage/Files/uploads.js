// Files that are uploaded: queued, a few at a time, each whole.

const uploads = {
  all: [],
  /** Those that wait, in the order in which they are sent. */
  waiting: new Set(),
  rows: new Map(),
  runningCount: 0,
  isPainted: true,
};
const uploadsAtOnce = 3;
const uploadRowsMax = 200;
const uploadPauseMilliseconds = 200;

/** Stores files under a prefix; each is `{ file, path }`, the path with its folders. */
async function addUploads(files, prefix = values.prefix) {
  if (files.length === 0) return announce("There are no files in it");
  byID("uploads").hidden = false;
  try {
    await checkWritable(prefix);
  } catch (error) {
    return tell("Nothing can be uploaded here", [error.message]);
  }
  for (const { file, path } of files) {
    const upload = {
      number: uploads.all.length, file, key: prefix + encodeKey(path), state: "waiting", loaded: 0, speed: 0, reason: "",
      replaces: byID("replaces").checked,
      // The node recognises by it what it has stored already, if the answer got lost.
      identity: Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join(""),
    };
    uploads.all.push(upload);
    uploads.waiting.add(upload);
  }
  startUploads();
}

/** Checks the permission to upload, before a file is sent, by a request whose condition never holds. */
const checkWritable = (prefix) => ask(requestPath(`${prefix}upload`), {
  method: "PUT", body: new Blob([]), fields: { "If-Match": '"never"' }, expected: [412],
});

function startUploads() {
  for (const upload of uploads.waiting) {
    if (uploads.runningCount >= uploadsAtOnce) break;
    uploads.waiting.delete(upload);
    uploads.runningCount += 1;
    const attempt = new AbortController();
    Object.assign(upload, { state: "running", attempt });
    send(upload, attempt.signal).catch((error) => ({ state: "failed", reason: error.message })).then((result) => {
      if (!attempt.signal.aborted) Object.assign(upload, result);
      uploads.runningCount -= 1;
      startUploads();
      if (uploads.runningCount === 0) refreshValues();
    });
  }
  showUploads();
}

/** Stores a file. Unless it is to replace what is there, it is not even sent where something is: but that may be this very file. */
async function send(upload, signal) {
  const path = requestPath(upload.key);
  if (!upload.replaces && !upload.wasSent) {
    const there = await ask(path, { method: "HEAD", expected: [403, 404, 503], signal });
    if (there.ok) return { state: "exists", reason: "already exists" };
  }
  upload.wasSent = true;
  const { status, reason } = await put(upload, path, signal);
  if (status === 412) return { state: "exists", reason: "already exists" };
  if (status < 200 || status > 299) return { state: "failed", reason: reason || "the connection was lost" };
  return { state: "done", loaded: upload.file.size };
}

/** Sends the file, and shows how far it is. */
async function put(upload, path, signal) {
  const conditions = upload.replaces ? {} : { "If-None-Match": "*" };
  let startedAt = performance.now();
  const progress = (loaded) => {
    if (loaded === 0) startedAt = performance.now();
    Object.assign(upload, { loaded, speed: loaded && loaded / ((performance.now() - startedAt) / 1000) });
    showUploads();
  };
  const stored = upload.file.size >= largeBytesMin && (await sendLarge(upload, path, conditions, signal, progress));
  return stored || sendBody(path, upload.file, { ...conditions, ...identityField(upload) }, signal, progress);
}

function cancelUpload(upload) {
  uploads.waiting.delete(upload);
  upload.state = "cancelled";
  upload.attempt?.abort();
  showUploads();
}

/** Sends a file once more, in place of what is there if that was why it was not stored. */
function retryUpload(upload, replaces = upload.replaces) {
  Object.assign(upload, { state: "waiting", loaded: 0, speed: 0, reason: "", replaces });
  uploads.rows.delete(upload);
  uploads.waiting.add(upload);
  startUploads();
}

function retryUploads() {
  for (const upload of uploads.all) if (["failed", "cancelled"].includes(upload.state)) retryUpload(upload);
}

/** Answers for all files whose names are taken: they replace what is there, or are left out. */
function settleUploads(replaces) {
  for (const upload of uploads.all.filter((each) => each.state === "exists")) {
    if (replaces) retryUpload(upload, true);
    else skipUpload(upload);
  }
}

function skipUpload(upload) {
  Object.assign(upload, { state: "skipped" });
  showUploads();
}

/** Whether files are still to be stored, or wait for an answer. */
const isUploading = () => uploads.all.some((each) => ["running", "waiting", "exists"].includes(each.state));

/** Paints how far all are, a few times a second: more often, that would take longer than to send small files. */
function showUploads() {
  if (!uploads.isPainted) return;
  uploads.isPainted = false;
  setTimeout(() => {
    uploads.isPainted = true;
    paintUploads();
  }, uploadPauseMilliseconds);
}

function paintUploads() {
  const inState = (...states) => uploads.all.filter((each) => states.includes(each.state));
  const [running, waiting, done, stuck] = [inState("running"), inState("waiting"), inState("done"), inState("exists", "failed", "cancelled", "skipped")];
  byID("uploads").hidden = uploads.all.length === 0;
  const size = uploads.all.reduce((sum, each) => sum + each.file.size, 0);
  const loaded = uploads.all.reduce((sum, each) => sum + Math.min(each.loaded, each.file.size), 0);
  const speed = running.reduce((sum, each) => sum + each.speed, 0);
  byID("uploads-sum").textContent = [`${countText(done.length)} of ${counted(uploads.all.length, "file")} uploaded`,
    running.length + waiting.length > 0 && `${bytesText(loaded)} of ${bytesText(size)}, ${bytesText(speed)}/s`,
    stuck.length > 0 && `${countText(stuck.length)} not uploaded`].filter(Boolean).join(" · ");
  byID("retry-uploads").hidden = inState("failed", "cancelled").length < 2;
  byID("replace-uploads").hidden = byID("skip-uploads").hidden = inState("exists").length < 2;
  byID("cancel-uploads").hidden = running.length + waiting.length === 0;
  byID("clear-uploads").hidden = running.length + waiting.length > 0;
  const rows = [...running, ...stuck, ...waiting, ...done.reverse()];
  byID("upload-others").textContent = rows.length > uploadRowsMax ? `and ${countText(rows.length - uploadRowsMax)} more` : "";
  uploads.rows = new Map(rows.slice(0, uploadRowsMax).map((upload) => [upload, currentRow(upload)]));
  const nodes = [...uploads.rows.values()];
  const list = byID("upload-rows");
  if (list.children.length !== nodes.length || nodes.some((node, index) => node !== list.children[index])) fill(list, nodes);
}

/** The row of a file, which is made anew only when something else can be done with the file. */
function currentRow(upload) {
  const row = uploads.rows.get(upload);
  if (row?.dataset.upload !== upload.state) return uploadRow(upload);
  if (upload.state === "running") {
    row.querySelector("progress").value = upload.loaded;
    row.querySelector(".upload-state").textContent = progressText(upload);
  }
  return row;
}

const progressText = ({ file, loaded, speed }) => `${bytesText(loaded)} of ${bytesText(file.size)}, ${bytesText(speed)}/s`;

function uploadRow(upload) {
  const { file, key, state, loaded, reason } = upload;
  const name = keyText(key);
  const button = (text, action) => element("button", { type: "button", id: `upload-${upload.number}-${text}`, onclick: action }, text, element("span", { class: "unseen" }, ` ${name}`));
  const words = { waiting: "waiting", done: `uploaded, ${bytesText(file.size)}`, cancelled: "cancelled", skipped: "skipped",
    running: progressText(upload), failed: `not uploaded: ${reason}`, exists: reason };
  return element("li", { class: state, "data-upload": state }, element("bdi", { class: "upload-name" }, name),
    state === "running" && element("progress", { max: file.size || 1, value: loaded, "aria-label": `How much of ${name} is sent` }),
    element("span", { class: "upload-state" }, words[state]),
    ["running", "waiting"].includes(state) && button("Cancel", () => cancelUpload(upload)),
    ["failed", "cancelled"].includes(state) && button("Retry", () => retryUpload(upload)),
    state === "exists" && [button("Replace", () => retryUpload(upload, true)), button("Skip", () => skipUpload(upload))]);
}

function cancelUploads() {
  for (const upload of uploads.all) if (["running", "waiting"].includes(upload.state)) cancelUpload(upload);
}

function clearUploads() {
  uploads.all = [];
  uploads.rows.clear();
  paintUploads();
}
