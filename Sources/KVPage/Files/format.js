"use strict";
// How things are written and put into the document. Text only ever becomes text: nothing here makes HTML of it.

const isAbsent = (value) => value === undefined || value === null;

const shownChildren = (children) => children.flat(Infinity).filter((child) => !isAbsent(child) && child !== false);

/** An element with attributes, listeners (`onclick`), and children that are elements, text or nothing. */
function element(name, attributes = {}, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (isAbsent(value) || value === false) continue;
    if (key.startsWith("on")) node.addEventListener(key.slice(2), value);
    else node.setAttribute(key, value === true ? "" : value);
  }
  node.append(...shownChildren(children));
  return node;
}

const button = (text, onclick, attributes) => element("button", { type: "button", onclick, ...attributes }, text);

const remark = (text) => element("p", { class: "quiet" }, text);

const rowHeading = (...children) => element("th", { scope: "row" }, ...children);

const byID = (id) => document.getElementById(id);

/** Shows children in an element, in place of what it has. What has the focus there keeps it, if it is still there, or a link alike. */
function fill(node, ...children) {
  const { id, href } = node.contains(document.activeElement) ? document.activeElement : {};
  node.replaceChildren(...shownChildren(children));
  const next = id ? byID(id) : href && Array.from(node.querySelectorAll("a")).find((link) => link.href === href);
  next?.focus({ preventScroll: true });
}

/** `1.5 MiB`, with three digits at most. */
function bytesText(count) {
  if (isAbsent(count)) return "–";
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  while (count >= 1024 && unit < units.length - 1) {
    count /= 1024;
    unit += 1;
  }
  if (unit === 0) return count === 1 ? "1 byte" : `${Math.round(count)} bytes`;
  return `${count >= 99.95 ? Math.round(count) : count >= 9.995 ? count.toFixed(1) : count.toFixed(2)} ${units[unit]}`;
}

const countText = (count) => count.toLocaleString("en");

const counted = (count, one, many = `${one}s`) => `${countText(count)} ${count === 1 ? one : many}`;

/** `3 min`, `2 h 5 min`, `4 days`. */
function spanText(seconds) {
  if (seconds < 60) return `${Math.max(0, Math.round(seconds))} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  if (minutes < 48 * 60) return minutes % 60 ? `${Math.floor(minutes / 60)} h ${minutes % 60} min` : `${minutes / 60} h`;
  return `${Math.floor(minutes / 1440)} days`;
}

/** `820 µs`, `3.2 ms`, `1.4 s`. */
function durationText(microseconds) {
  if (isAbsent(microseconds)) return "–";
  if (microseconds < 1000) return `${Math.round(microseconds)} µs`;
  if (microseconds < 1e6) return `${(microseconds / 1000).toPrecision(microseconds < 1e5 ? 2 : 3)} ms`;
  return `${(microseconds / 1e6).toPrecision(2)} s`;
}

const clockText = (date) => date.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });

function dateText(text, second) {
  const date = new Date(text);
  return Number.isNaN(date.getTime())
    ? "–"
    : date.toLocaleString([], { year: "numeric", month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second, hourCycle: "h23" });
}

/** `a, b and c`. */
function listText(words) {
  return words.length < 2 ? words.join("") : `${words.slice(0, -1).join(", ")} and ${words.at(-1)}`;
}

/** The first few of many texts, and how many there are besides. */
function fewText(texts, separator, countMax = 5) {
  const others = texts.length - countMax;
  return texts.slice(0, countMax).join(separator) + (others > 0 ? `${separator}and ${countText(others)} more` : "");
}

/** Text from elsewhere, with what would be invisible, or turn the line around, written out. */
function printable(text) {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\p{Cn}]/gu, (character) => {
    const code = character.codePointAt(0);
    return code < 256 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
}

/** Shows a message for a moment, and has screen readers read it. */
function announce(text) {
  const notice = byID("notice");
  notice.textContent = text;
  notice.classList.add("shown");
  clearTimeout(announce.timer);
  announce.timer = setTimeout(() => notice.classList.remove("shown"), 4000);
}
