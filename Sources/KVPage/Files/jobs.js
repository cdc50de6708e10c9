// Work on many values: how far it is, a way to stop it, and what has failed.

const jobs = new Set();
const workersPerJob = 4;
const jobPauseMilliseconds = 200;

/** Begins a job. Its row stays until the job succeeds, or until the user closes the list of what failed. */
function startJob(text) {
  const controller = new AbortController();
  const label = element("span", { class: "job-text" }, text);
  const bar = element("progress", { "aria-label": text });
  const row = element("li", {}, label, bar, button("Stop", () => controller.abort()));
  const job = { controller, signal: controller.signal, label, bar, row, shownAt: 0 };
  jobs.add(job);
  byID("jobs").append(row);
  byID("jobs").hidden = false;
  return job;
}

/** Says how far a job is, a few times a second. */
function showJob(job, text, done, all) {
  if (performance.now() - job.shownAt < jobPauseMilliseconds) return;
  job.shownAt = performance.now();
  job.label.textContent = text;
  if (all > 0) Object.assign(job.bar, { max: all, value: done });
}

/** Ends a job. What went wrong stays until it has been read. */
function endJob(job, text, failures = []) {
  jobs.delete(job);
  announce(text);
  const close = () => {
    job.row.remove();
    byID("jobs").hidden = byID("jobs").children.length === 0;
  };
  if (failures.length === 0 && !job.signal.aborted) return close();
  const shown = failures.slice(0, 100);
  fill(job.row, element("span", { class: "job-text" }, text), button("Close", close),
    failures.length > 0 && element("ul", {}, shown.map((failure) => element("li", {}, element("bdi", {}, failure))),
      failures.length > shown.length && element("li", {}, `and ${countText(failures.length - shown.length)} more`)));
}

/** All values that are chosen, those in folders too. Nothing if that was stopped or failed. */
async function collect(rows) {
  if (rows.every((row) => row.key !== undefined)) return rows;
  const job = startJob("Listing the folders…");
  try {
    const entries = await chosenEntries(rows, job.signal, (count) => showJob(job, `Listing the folders: ${counted(count, "value")} so far`));
    endJob(job, `${counted(entries.length, "value")} selected`);
    if (entries.length > 0) return entries;
    tell("These folders have no values", ["To delete an empty bucket, go to Buckets."]);
    return undefined;
  } catch (error) {
    endJob(job, "The folders were not listed", job.signal.aborted ? [] : [error.message]);
    return undefined;
  }
}

/**
 * Does something to each of these values, several at a time, and returns how many succeeded. `doing` and `done` are the words
 * for it. `work` reports progress within a value as a number from 0 to 1.
 */
async function runJob(entries, doing, done, work) {
  const job = startJob(`${doing} ${counted(entries.length, "value")}…`);
  const size = entries.reduce((sum, entry) => sum + entry.size + 1, 0);
  const failures = [];
  let [doneCount, doneSize] = [0, 0];
  const waiting = entries.values();
  const parts = new Map();
  const show = () => showJob(job, `${doing}: ${countText(doneCount)} of ${counted(entries.length, "value")}`,
    doneSize + Array.from(parts).reduce((sum, [entry, part]) => sum + part * entry.size, 0), size);
  const worker = async () => {
    for (const entry of waiting) {
      if (job.signal.aborted) return;
      try {
        await work(entry, job.signal, (part) => show(parts.set(entry, part)));
        doneCount += 1;
      } catch (error) {
        if (!job.signal.aborted) failures.push(`${keyText(entry.key)}: ${error.message}`);
      }
      parts.delete(entry);
      doneSize += entry.size + 1;
      show();
    }
  };
  await Promise.all(Array.from({ length: workersPerJob }, worker));
  const result = doneCount === entries.length ? `${counted(doneCount, "value")} ${done}` : `${countText(doneCount)} of ${counted(entries.length, "value")} ${done}`;
  endJob(job, job.signal.aborted ? `Stopped: ${result}` : result, failures);
  return doneCount;
}

/** Asks, and then deletes these values, each only if it is still the one that was listed. */
async function removeValues(rows) {
  const entries = await collect(rows);
  if (!entries?.length || !(await confirmDeletion(entries))) return;
  if (entries.some((entry) => entry.key === details.key)) leaveDetails();
  values.chosen = new Map();
  showChosen();
  await runJob(entries, "Deleting", "deleted", async (entry, signal) => {
    await removeValue(entry, signal, "it was replaced meanwhile, and kept");
  });
  refreshValues();
}

async function removeValue({ key, etag }, signal, changed) {
  const fields = etag ? { "If-Match": `"${etag}"` } : {};
  const response = await ask(requestPath(key), { method: "DELETE", fields, expected: [404, 412], signal });
  if (response.status !== 412) return;
  // A key without a value fails the condition too.
  const present = await ask(requestPath(key), { method: "HEAD", expected: [403, 404], signal });
  if (present.status !== 404) throw new RequestError(412, changed);
}

function confirmDeletion(entries) {
  const size = bytesText(entries.reduce((sum, entry) => sum + entry.size, 0));
  const title = entries.length === 1 ? "Delete this value?" : `Delete ${countText(entries.length)} values?`;
  const others = entries.length > 10 ? `and ${countText(entries.length - 10)} more. ` : "";
  const isKept = entries.every(({ key }) => rulesCovering(key).some((rule) => isAboutVersions(rule) && rule.state !== "suspended" && !rule.closed));
  return question(title, entries.slice(0, 10).map((entry) => keyText(entry.key)), `${others}${size}${entries.length > 1 ? " in all" : ""}. ${isKept ? "A rule keeps old versions." : "This cannot be undone."}`, "Delete");
}
