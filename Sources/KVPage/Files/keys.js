// Keys are bytes. Here they are held as the node writes them in listings: percent-encoded, a slash as it is.

const encoder = new TextEncoder();
/** Less than file systems take, for there may come a number before it. */
const fileNameBytesMax = 240;

/** Encodes a key, or a part of one, that the user typed. */
function encodeKey(text) {
  const segments = text.split("/").map((segment) => {
    if (segment === "." || segment === "..") return segment.replaceAll(".", "%2E");
    return Array.from(encoder.encode(segment), encodeByte).join("");
  });
  return segments.join("/");
}

function encodeByte(byte) {
  const character = String.fromCharCode(byte);
  return /[A-Za-z0-9._~-]/.test(character) ? character : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
}

function keyBytes(key) {
  const bytes = [];
  for (let index = 0; index < key.length; index += 1) {
    if (key[index] === "%") {
      bytes.push(Number.parseInt(key.slice(index + 1, index + 3), 16));
      index += 2;
    } else {
      bytes.push(key.charCodeAt(index));
    }
  }
  return Uint8Array.from(bytes);
}

/** The key's text; undefined if its bytes are not UTF-8. */
function keyTextExactly(key) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(keyBytes(key));
  } catch {
    return undefined;
  }
}

/** The key for people, with what cannot be seen, and what is no text, written out. */
function keyText(key) {
  // Most keys are plain, and there may be very many.
  if (!key.includes("%")) return key;
  const text = keyTextExactly(key);
  if (text !== undefined) return printable(text);
  return Array.from(keyBytes(key), (byte) =>
    byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`).join("");
}

/**
 * The path by which this browser can ask for the key, or nothing. A browser resolves segments that are dots before it sends a
 * path, and so would ask for, or delete, another key: where there are any, no slash may stand beside them.
 */
function keyPath(key) {
  const hasDots = key.split("/").some((segment) => /^(\.|%2E){1,2}$/i.test(segment));
  if (!hasDots) return `/${key}`;
  return key.includes("/") ? `/${key.replaceAll("/", "%2F")}` : undefined;
}

/** The same for a request about the key. */
function requestPath(key) {
  const path = keyPath(key);
  if (path === undefined) throw new RequestError(0, `a browser cannot ask for the key ${keyText(key)}: use kvctl or nc`);
  return path;
}

/** The part of a key behind its last slash. */
const lastPart = (key) => key.split("/").findLast((part) => part) ?? key;

/** How a value is called when it becomes a file: file systems take 255 bytes, and what a name ends in says most. */
function fileName(key) {
  const bytes = encoder.encode(keyText(lastPart(key)).replace(/[/\\]/g, "_")).slice(-fileNameBytesMax);
  return new TextDecoder().decode(bytes).replace(/^\ufffd+/, "").replace(/^\.+/, "_") || "value";
}

/** The same for many: of those that are called alike, all but the first get a number. */
function fileNames(keys) {
  const taken = new Set();
  const counts = new Map();
  return keys.map((key) => {
    const name = fileName(key);
    let count = counts.get(name) ?? 0;
    let free;
    do {
      count += 1;
      free = count === 1 ? name : `${count}-${name}`;
    } while (taken.has(free));
    counts.set(name, count);
    taken.add(free);
    return free;
  });
}

/** A word for the shell. */
function shellWord(text) {
  return /^[A-Za-z0-9._/:=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Whether the key is text of which everything can be seen. */
const isPrintable = (key) => keyTextExactly(key) !== undefined && printable(keyTextExactly(key)) === keyTextExactly(key);

/** The key's bytes as a word for bash. */
function shellKey(key) {
  if (isPrintable(key)) return shellWord(keyTextExactly(key));
  const escaped = Array.from(keyBytes(key), (byte) =>
    byte >= 0x20 && byte < 0x7f && byte !== 0x27 && byte !== 0x5c
      ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`);
  return `$'${escaped.join("")}'`;
}

/** Whether the page's address also takes unencrypted requests. A node's port takes both kinds, unless TLS is required. */
const acceptsNetcat = () => location.protocol === "http:" || `${rights.client.plain_port}` === (location.port || "443");

const netcatRefusal = "This address needs TLS, which nc lacks.";

/** The commands that fetch a value into a file, by tool; undefined if a tool cannot. */
function fetchCommands(key, name = fileName(key)) {
  const { hostname, host, port, protocol, origin } = location;
  const node = hostname.replace(/^\[|\]$/g, "");
  const number = port || (protocol === "https:" ? "443" : "80");
  const file = shellWord(`./${name}`);
  const bytes = keyBytes(key);
  const isOneWord = !bytes.includes(0x20) && !bytes.includes(0x0a) && bytes.at(-1) !== 0x0d;
  const isPlain = bytes.every((byte) => byte > 0x20 && byte < 0x7f && byte !== 0x5c);
  const line = isPlain ? `echo ${shellWord(`GET ${keyTextExactly(key)}`)}` : `printf 'GET %s\\n' ${shellKey(key)}`;
  const bearer = token.value ? ` -H "Authorization: Bearer $KVNODE_TOKEN"` : "";
  // In two words, since zsh does not split one.
  const authority = protocol === "https:" ? ' ${KVNODE_CA:+--cacert} ${KVNODE_CA:+"$KVNODE_CA"}' : "";
  const dots = key.includes("%2E") ? " --path-as-is" : "";
  const nodes = protocol === "https:" ? origin : host;
  const said = token.value ? `(echo "AUTH $KVNODE_TOKEN"; ${line})` : line;
  return {
    curl: `curl -f${dots}${authority}${bearer} -o ${file} ${shellWord(`${origin}/${key}`)}`,
    nc: isOneWord && acceptsNetcat() ? `${said} | nc ${node} ${number} > ${file}` : undefined,
    kvctl: `KVNODE_NODES=${nodes} kvctl get -o ${file} ${isPrintable(key) ? "--" : "-e --"} ${isPrintable(key) ? shellKey(key) : key}`,
  };
}
