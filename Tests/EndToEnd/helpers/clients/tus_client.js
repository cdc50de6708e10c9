// tus_client.js FILE URL OTHER-URL: uploads the file with tus-js-client in each of its ways at one node, and fetches it at another.

const assert = require("node:assert");
const fs = require("node:fs");
const tus = require("tus-js-client");

const [path, base, otherBase] = process.argv.slice(2);
const bytes = fs.readFileSync(path);
const chunkSize = 700_000;

/** Resolves to the error that the client reports; null for success. */
function upload(key, source, options) {
  return new Promise((resolve) => {
    const settings = { endpoint: base + key, retryDelays: null, ...options, onSuccess: () => resolve(null), onError: resolve };
    new tus.Upload(source, settings).start();
  });
}

async function stores(key, source, options, expected = bytes) {
  assert.ifError(await upload(key, source, options));
  const answer = await fetch(otherBase + key);
  assert.equal(answer.status, 200);
  assert.equal(answer.headers.get("Content-Type"), "application/octet-stream");
  assert.ok(expected.equals(Buffer.from(await answer.arrayBuffer())), "other bytes");
}

async function isRefused(key, options, reason) {
  assert.match(`${await upload(key, bytes, options)}`, reason);
  assert.equal((await fetch(otherBase + key)).status, 404);
}

/** The client has lost its node after the last byte, and before the value was stored. */
async function resumesAtEnd(key, options) {
  const headers = { "Upload-Complete": "?0", "Upload-Length": bytes.length };
  const begun = await fetch(base + key, { method: "POST", headers, body: bytes });
  await stores(key, bytes, { ...options, uploadUrl: base + key + begun.headers.get("Location") });
}

/** The client misses the answer to each PATCH. */
function losesAnswers(key, options) {
  const onAfterResponse = (request) => assert.notEqual(request.getMethod(), "PATCH");
  return stores(key, bytes, { ...options, chunkSize, retryDelays: Array(10).fill(0), onAfterResponse });
}

const [empty, small] = [Buffer.alloc(0), bytes.subarray(0, 1000)];
const atOnce = { uploadDataDuringCreation: true };
const ways = {
  buffer: (key, options) => stores(key, bytes, { ...options, metadata: { filename: "a" } }),
  empty: (key, options) => stores(key, empty, options, empty),
  "empty-at-once": (key, options) => stores(key, empty, { ...options, ...atOnce }, empty),
  "small-at-once": (key, options) => stores(key, small, { ...options, ...atOnce }, small),
  "at-once": (key, options) => stores(key, bytes, { ...options, ...atOnce }),
  chunks: (key, options) => stores(key, bytes, { ...options, chunkSize }),
  "file-in-chunks": (key, options) => stores(key, fs.createReadStream(path), { ...options, ...atOnce, chunkSize: bytes.length / 4 }),
  "late-length": (key, options) => stores(key, bytes, { ...options, chunkSize, uploadLengthDeferred: true }),
  "resumed-at-end": resumesAtEnd,
  "lost-answers": losesAnswers,
  parallel: (key, options) => isRefused(key, { ...options, parallelUploads: 3 }, /without parallelUploads/),
  "tus-1": (key) => isRefused(key, {}, /ietf-draft-05/),
};

async function main() {
  for (const protocol of ["ietf-draft-03", "ietf-draft-05"]) {
    for (const [name, way] of Object.entries(ways)) {
      await way(`${protocol}/${name}`, { protocol }).catch((error) => {
        console.log(`${protocol} ${name}: ${error.message}`);
        process.exitCode = 1;
      });
    }
  }
}

main().then(() => process.exit());
