// Access keys, and the history of keys and rules.

const keyPresets = {
  "read,write,delete,list": "Read, write, delete and list", "read,list": "Read and list", "read,list,create": "Read, list and add new values",
  status: "See the state of the cluster", all: "Everything, also rules, old versions and access keys",
};

async function refreshAccess() {
  const turn = refreshAccess.turn = (refreshAccess.turn ?? 0) + 1;
  const [keys, history] = await Promise.all(["/?tokens", "/?changes"].map((path) => askForJSON(path).catch((error) => ({ error }))));
  if (turn !== refreshAccess.turn) return;
  const cell = (label, ...content) => element("td", { "data-label": label }, content);
  const { tokens = [], unreached = [] } = keys;
  byID("new-key").hidden = keys.error !== undefined;
  fillTable("key", tokens.map((key) => element("tr", {}, rowHeading(key.name, key.s3 && element("small", {}, " S3")),
    cell("Allows", element("bdi", {}, key.allow), key.until && element("small", {}, `until ${key.until}`)),
    cell("Made", key.made ? dateText(key.made) : "–", key.made_by && element("small", {}, `by ${key.made_by}`)),
    cell("Last used", key.used ? dateText(key.used) : "never"),
    element("td", {}, key.source === "file" ? element("small", {}, "in the tokens file")
      : button("Revoke…", () => revokeKey(key), { class: "dangerous", "aria-label": `Revoke ${key.name}` })))));
  byID("key-count").textContent = keys.error ? `The access keys cannot be listed: ${keys.error.message}`
    : `${counted(tokens.length, "access key")}.${unreached.length > 0 ? ` No answer from ${listText(unreached)}, so a last use may be missing.` : ""}`;
  fillTable("change", (history.changes ?? []).map((change) => element("tr", {}, rowHeading(element("bdi", {}, printable(change.what))),
    cell("Before", element("bdi", {}, printable(change.before))), cell("After", element("bdi", {}, printable(change.after))),
    cell("By", change.token ?? "–", change.client && element("small", {}, change.client)), cell("Time", dateText(change.time, "2-digit")))));
  byID("change-count").textContent = history.error ? `The history cannot be shown: ${history.error.message}`
    : history.changes.length > 0 ? "These are the latest. The journal of every host has all." : "No changes are recorded.";
}

/** The permissions of a new key, as the tokens file has them. */
function grantsText({ allow, bucket }) {
  if (!bucket.trim()) return allow;
  if (allow === "status") throw new RequestError(0, "the state of the cluster is in no bucket: leave that empty");
  return `${allow}:${bucketName(bucket)}/`;
}

async function createKey() {
  await learnRights(true);
  // It is made once: a request that is repeated after a failure then adds the same key.
  const secret = `kvnode_${hexadecimal(crypto.getRandomValues(new Uint8Array(16)))}`;
  const made = await fillIn("New access key", [
    { name: "name", label: "Name", value: "", hint: "also its key ID for S3" },
    { name: "allow", label: "Allows", choices: keyPresets },
    { name: "bucket", label: "Only in the bucket", value: "", hint: "empty for all values" },
    { name: "until", label: "Last day", value: "", type: "date", hint: "in UTC; empty for no end" },
    location.protocol === "http:" && { warning: "This connection is not encrypted, and the new secret is sent over it." },
  ], "Create", async (wanted) => {
    const name = wanted.name.trim();
    if (!/^[\w.@+$~-]{1,64}$/.test(name)) throw new RequestError(0, "a name has 1 to 64 letters, digits and signs of . _ - @ + $ ~");
    if (wanted.until && wanted.until < agoText(0).slice(0, 10)) throw new RequestError(0, `${wanted.until} is over`);
    const words = [`${name}=sha256:${sha256(secret)}`, `s3:${secret}`, grantsText(wanted), wanted.until && `until=${wanted.until}`];
    await ask("/?tokens", { method: "PUT", body: `${words.filter(Boolean).join(" ")}\n` });
    return { name, bucket: wanted.bucket.trim() && bucketName(wanted.bucket) };
  });
  if (!made) return;
  refreshAccess();
  const lacksBucket = made.bucket && await askS3(`/${made.bucket}`, "HEAD").then(() => false, ({ status }) => status === 404);
  showSetup(made.name, secret, lacksBucket ? `S3 clients need the bucket ${made.bucket}, which does not exist yet.` : "");
}

async function revokeKey({ name, allow, used }) {
  const lines = [`It allows ${allow}.`, used ? `It was last used ${dateText(used)}.` : "It was never used."];
  if (name === rights.client.name) lines.push("You are logged in with it, and will be logged out.");
  if (!(await question(`Revoke ${name}?`, lines, "Its clients and its links are refused on all hosts at once. That cannot be undone.", "Revoke"))) return;
  await administer(`${name} is revoked`, "The access key may not be revoked", () => ask(`/?tokens&name=${encodeURIComponent(name)}`, { method: "DELETE" }));
}

const hexadecimal = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** SHA-256 (FIPS 180-4) in hexadecimal digits. Browsers offer theirs only over HTTPS. */
function sha256(text) {
  const primes = Array.from({ length: 310 }, (_, index) => index + 2).filter((number, _, all) => all.every((other) => other >= number || number % other));
  const fraction = (root) => (root % 1) * 2 ** 32 | 0;
  const rotated = (word, ...counts) => counts.reduce((sum, count) => sum ^ (word >>> count | word << (32 - count)), 0);
  const bytes = encoder.encode(text);
  const padded = new Uint8Array(Math.ceil((bytes.length + 9) / 64) * 64);
  const view = new DataView(padded.buffer);
  padded.set([...bytes, 0x80]);
  view.setUint32(padded.length - 4, 8 * bytes.length);
  let state = primes.slice(0, 8).map((prime) => fraction(Math.sqrt(prime)));
  for (let offset = 0; offset < padded.length; offset += 64) {
    const words = [];
    let [a, b, c, d, e, f, g, h] = state;
    primes.forEach((prime, round) => {
      const [early, late] = [words[round - 15], words[round - 2]];
      words.push(round < 16 ? view.getInt32(offset + 4 * round)
        : words[round - 16] + (rotated(early, 7, 18) ^ early >>> 3) + words[round - 7] + (rotated(late, 17, 19) ^ late >>> 10) | 0);
      const sum = h + rotated(e, 6, 11, 25) + (e & f ^ ~e & g) + fraction(Math.cbrt(prime)) + words[round];
      [a, b, c, d, e, f, g, h] = [sum + rotated(a, 2, 13, 22) + (a & b ^ a & c ^ b & c) | 0, a, b, c, d + sum | 0, e, f, g];
    });
    state = [a, b, c, d, e, f, g, h].map((word, index) => word + state[index] | 0);
  }
  return state.map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}
