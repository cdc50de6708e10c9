// The problems of the cluster, as the node has worded them.

/** Public values are named beside the problems, and are none. */
const problemsAmong = (alarms) => alarms.filter(({ code }) => code !== "public_values");

/** What matters most: the effect on users, and the number of problems. */
function headline(all, nodes, availability) {
  const alarms = problemsAmong(all);
  if (alarms.length === 0) return `All is well: ${nodes.length === 1 ? "the host answers" : `all ${nodes.length} hosts answer`}.`;
  const start = alarms.find(({ code }) => code === "not_serving");
  if (start) return `${start.text}: ${start.details[0]}`;
  const problems = counted(alarms.length, "problem");
  if (availability?.unreadable > 0) return `${shareText(availability.unreadable, availability)} of all values cannot be read: ${problems}`;
  if (availability?.unwritable > 0) return `${shareText(availability.unwritable, availability)} of uploads fail: ${problems}`;
  return availability ? `${problems}; all values can be read and written` : problems;
}

/** The worst problem in a few words, and how many there are besides. */
function alarmTitle([{ hosts, text }, ...others]) {
  const worst = `${listText(hosts)} ${text}`.trim();
  return others.length > 0 ? `${worst}, and ${others.length} more` : worst;
}

/** `3 %`, of all keys; never 0 % or 100 % unless it is exactly that. */
function shareText(slots, { slots: all }) {
  const share = 100 * slots / all;
  if (share > 0 && share < 1) return "less than 1 %";
  return `${share > 99 && share < 100 ? 99 : Math.round(share)} %`;
}

function showAlarms(alarms, summary) {
  const list = byID("alarms");
  const shown = JSON.stringify(alarms);
  if (list.dataset.shown === shown && byID("alarm-summary").textContent === summary) return;
  list.dataset.shown = shown;
  byID("alarm-summary").textContent = summary;
  byID("attention").dataset.severity = problemsAmong(alarms)[0]?.severity ?? "none";
  fill(list, alarms.map(alarmRow));
}

function alarmRow({ severity, hosts, text, effect = "", details, remedy, guide }) {
  return element("li", { class: `alarm ${severity}` },
    element("p", {}, element("span", { class: "severity" }, severity), " ",
      hosts.length > 0 && [element("strong", {}, hostLinks(hosts)), " "], `${text}. ${effect}`),
    details.length > 0 && element("p", { class: "detail" }, printable(fewText(details, "; "))),
    element("p", { class: "remedy" }, remedy, " ", element("a", { href: `#guide-${guide}` }, `Guide: ${guideTitle(guide)}`)));
}

const guideTitle = (name) => byID(`guide-${name}`)?.querySelector("h3").textContent ?? name;
