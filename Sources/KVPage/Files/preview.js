// A look into a value: pictures, sound, film, PDFs and text.

const previewBytesMax = 64 * 1024;
const documentBytesMax = 64 * 1024 * 1024;

/**
 * How a value can be shown: by its type, or else by how its name ends. SVG is a picture: as such it runs nothing. Browsers take
 * it for one only if its type says so, and it is text otherwise.
 */
function previewKind(type = "", key) {
  const extension = keyText(key).toLowerCase().match(/\.([a-z0-9]+)$/)?.[1];
  const byName = { image: /^(png|jpe?g|gif|webp|avif|ico|bmp)$/, audio: /^(mp3|ogg|oga|opus|flac|wav|m4a)$/,
    video: /^(mp4|webm|ogv|mov|m4v)$/, pdf: /^pdf$/ };
  const major = type.split("/")[0];
  if (["image", "audio", "video"].includes(major)) return major;
  if (/^application\/(x-)?pdf\b/i.test(type)) return "pdf";
  if (type && type !== "application/octet-stream") return "text";
  return Object.keys(byName).find((kind) => byName[kind].test(extension ?? "")) ?? "text";
}

async function showPreview(entry, path, signal) {
  const kind = previewKind(entry.type, entry.key);
  if (entry.size === 0) return fill(byID("preview"), remark("The value is empty."));
  if (kind === "text") return showText(path, entry, signal);
  if (kind === "pdf") return showPDF(path, entry, signal);
  const label = `Preview of ${keyText(entry.key)}`;
  const node = element({ image: "img", audio: "audio", video: "video" }[kind],
    kind === "image" ? { alt: label } : { controls: true, preload: "metadata", "aria-label": label });
  node.addEventListener("error", () => {
    if (!signal.aborted) fill(byID("preview"), remark(`This browser cannot show it as ${kind}.`));
  });
  node.src = await addressOf(path, signal);
  if (!signal.aborted) fill(byID("preview"), node);
}

/** Where the browser finds a value by itself, part by part. It shows no token then, but a pass that it got for that. */
async function addressOf(path, signal) {
  const { pass } = token.value ? await askForJSON(`${path}?pass`, { signal }) : {};
  // A query that nothing follows from: without it, a key that ends in a slash would be this page.
  return `${location.origin}${path}?${pass ? `pass=${pass}` : "v"}`;
}

/**
 * Shows a PDF with the browser's own viewer. It gets a copy of the bytes as a PDF, whatever their type was, so that nothing else
 * can come of them.
 */
async function showPDF(path, { key, size }, signal) {
  if (!navigator.pdfViewerEnabled) return fill(byID("preview"), remark("This browser has no viewer for PDFs: download it."));
  if (size > documentBytesMax) return fill(byID("preview"), remark(`PDFs of more than ${bytesText(documentBytesMax)} are not previewed: download it.`));
  fill(byID("preview"), remark("Loading…"));
  const response = await ask(path, { signal });
  const address = URL.createObjectURL(new Blob([await response.arrayBuffer()], { type: "application/pdf" }));
  signal.addEventListener("abort", () => URL.revokeObjectURL(address));
  if (!signal.aborted) fill(byID("preview"), element("iframe", { src: address, title: `Preview of ${keyText(key)}` }));
}

async function showText(path, { size, type }, signal) {
  const response = await ask(path, { fields: { Range: `bytes=0-${previewBytesMax - 1}` }, signal });
  const bytes = new Uint8Array(await response.arrayBuffer());
  if (signal.aborted) return;
  const text = textOf(bytes, type, bytes.length === size);
  if (text === undefined) return fill(byID("preview"), remark("This kind of value has no preview."));
  fill(byID("preview"), element("pre", { tabindex: "0", "aria-label": "The beginning of the value" }, text),
    size > bytes.length && remark(`The first ${bytesText(bytes.length)} of ${bytesText(size)}.`));
}

/**
 * The text that bytes are, or nothing if they are none: in the encoding that their type names, in UTF-8, or else in Latin-1 as
 * Windows has it, if there is no control character. A character that their end cuts in two is left out.
 */
function textOf(bytes, type = "", isWhole) {
  const charset = type.match(/;\s*charset="?([^\s";]+)/i)?.[1];
  for (const encoding of [charset, "utf-8", "windows-1252"].filter(Boolean)) {
    try {
      const text = new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: !isWhole });
      const isText = encoding === "windows-1252" ? !/[\x00-\x08\x0e-\x1a\x1c-\x1f\x7f-\x9f]/.test(text) : !text.includes("\0");
      if (isText) return text;
    } catch {
      // The next one may do.
    }
  }
  return undefined;
}
