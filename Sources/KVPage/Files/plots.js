// What the hosts have had to do in the last hour, as plots: all of them together, or the one that was chosen.

const historyPauseMilliseconds = 10_000;

/** How many steps a plot is wide: what is known, but for a node that has just been started. */
const shownSteps = (history) => Math.max(60, history.ok.length);

/** The plots: each has series, of which a member of the history has the figures. */
const plots = [
  { title: "Throughput", unit: (perSecond) => `${bytesText(perSecond)}/s`, isPerSecond: true,
    series: [["received_bytes", "received"], ["sent_bytes", "sent"]] },
  { title: "Requests", unit: (perSecond) => `${perSecond >= 10 ? Math.round(perSecond) : +perSecond.toFixed(1)}/s`, isPerSecond: true,
    series: [["ok", "done"], ["client_error", "refused"], ["server_error", "failed"], ["reset", "interrupted"]] },
  { title: "Time per request", unit: durationText, series: [["median_us", "median"], ["p99_us", "99th percentile"]] },
  { title: "Delay inside the node", unit: durationText, series: [["network_lag_us", "network"], ["disk_lag_us", "disk"]] },
];

async function refreshHistory() {
  const chosen = byID("history-host").value;
  const names = chosen ? [chosen] : cluster.nodes.filter((node) => !node.error).map((node) => node.node);
  const signal = AbortSignal.timeout(30_000);
  const answers = await Promise.allSettled(names.map((name) => askForJSON(`/?history&node=${encodeURIComponent(name)}`, { signal })));
  const histories = answers.filter((answer) => answer.status === "fulfilled").map((answer) => answer.value);
  // The cluster view reports a host that does not answer. Another one may have been chosen meanwhile.
  if (histories.length > 0 && byID("history-host").value === chosen) showHistory(sumOf(histories));
}

/** Has the plots show one host, or all with an empty name. */
function showHistoryOf(name) {
  byID("history-host").value = name;
  byID("history-title").scrollIntoView();
  refreshHistory();
}

/** Offers each host in the list above the plots. */
function showHistoryHosts(nodes) {
  const list = byID("history-host");
  const names = nodes.map((node) => node.node);
  if (list.dataset.shown === JSON.stringify(names)) return;
  const chosen = list.value;
  list.dataset.shown = JSON.stringify(names);
  fill(list, element("option", { value: "" }, names.length > 1 ? "All hosts" : "This host"),
    names.length > 1 && names.map((name) => element("option", { value: name }, printable(name))));
  list.value = names.includes(chosen) ? chosen : "";
  refreshHistory();
}

/** The figures of several hosts as one: counts are added, and of times the longest one is shown. */
function sumOf(histories) {
  const stepCount = Math.max(...histories.map((history) => history.ok.length));
  const sum = { step_seconds: histories[0].step_seconds };
  for (const member of plots.flatMap((plot) => plot.series.map(([name]) => name))) {
    const isTime = member.endsWith("_us");
    sum[member] = Array.from({ length: stepCount }, (_, index) => {
      const figures = histories.map((history) => history[member].at(index - stepCount)).filter((figure) => (figure ?? null) !== null);
      if (figures.length === 0) return isTime ? null : 0;
      return isTime ? Math.max(...figures) : figures.reduce((total, figure) => total + figure);
    });
  }
  return sum;
}

function showHistory(history) {
  fill(byID("plots"), plots.map((plot) => plotFigure(plot, history)));
  fill(byID("history-table"), historyTable(history));
}

/** The figures of one series, in the unit that is shown. */
function figuresOf(plot, member, history) {
  return plot.isPerSecond ? history[member].map((count) => count / history.step_seconds) : history[member];
}

function plotFigure(plot, history) {
  const lines = plot.series.map(([member, name]) => ({ name, figures: figuresOf(plot, member, history) }));
  const highest = Math.max(0, ...lines.flatMap((line) => line.figures));
  const summary = lines.map(({ name, figures }) =>
    `${name}: now ${plot.unit(figures.at(-1) ?? 0)}, at most ${plot.unit(Math.max(0, ...figures))}`).join("; ");
  const legend = element("p", { class: "legend" });
  const show = (index) => fill(legend, lines.map(({ name, figures }, number) =>
    element("span", { class: `key series-${number}` }, `${name} `, element("b", {}, plot.unit(figures.at(index) ?? (plot.isPerSecond ? 0 : null))))),
    index !== -1 && element("span", { class: "when" }, `${spanText((history.ok.length - 1 - index) * history.step_seconds)} ago`));
  show(-1);
  const width = shownSteps(history);
  const drawing = drawnLines(lines, width, highest, `${plot.title}. ${summary}`);
  drawing.addEventListener("pointermove", (event) => {
    const place = drawing.getBoundingClientRect();
    const index = Math.round((event.clientX - place.left) / place.width * (width - 1)) - (width - history.ok.length);
    show(index >= 0 && index < history.ok.length ? index : -1);
  });
  drawing.addEventListener("pointerleave", () => show(-1));
  return element("figure", {}, element("figcaption", {}, element("strong", {}, plot.title),
    element("span", { class: "top" }, highest > 0 ? `up to ${plot.unit(highest)}` : "")), drawing,
    element("p", { class: "axis", "aria-hidden": "true" }, element("span", {}, `${spanText(width * history.step_seconds)} ago`), element("span", {}, "now")), legend);
}

/** The lines, the last one drawn first, so many steps wide; where there is no figure, a line has a gap. */
function drawnLines(lines, stepCount, highest, label) {
  const shape = (name, attributes, ...children) => {
    const node = document.createElementNS("http://www.w3.org/2000/svg", name);
    for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
    node.append(...children);
    return node;
  };
  const [width, height] = [stepCount - 1, 100];
  const path = ({ figures }) => {
    const start = stepCount - figures.length;
    let isDrawing = false;
    return figures.map((figure, index) => {
      if (figure === null) {
        isDrawing = false;
        return "";
      }
      const command = isDrawing ? "L" : "M";
      isDrawing = true;
      // A single point would not be seen.
      const dash = command === "M" && (figures[index + 1] ?? null) === null ? "h.5" : "";
      return `${command}${start + index} ${(height * (1 - figure / (highest || 1))).toFixed(1)}${dash}`;
    }).join("");
  };
  return shape("svg", { viewBox: `0 -2 ${width} ${height + 4}`, preserveAspectRatio: "none", role: "img", "aria-label": label },
    ...[0, 50, 100].map((y) => shape("path", { class: "grid", d: `M0 ${y}H${width}` })),
    ...lines.map((line, number) => shape("path", { class: `line series-${number}`, d: path(line) })).reverse());
}

/** The same figures as a table, five minutes a row. */
function historyTable(history) {
  const perRow = 300 / history.step_seconds;
  const columns = plots.flatMap((plot) => plot.series.map(([member, name]) =>
    ({ title: `${plot.title}, ${name}`, unit: plot.unit, figures: figuresOf(plot, member, history) })));
  const rows = [];
  for (let end = history.ok.length; end > 0; end -= perRow) {
    const mean = (figures) => {
      const known = figures.slice(Math.max(0, end - perRow), end).filter((figure) => figure !== null);
      return known.length ? known.reduce((sum, figure) => sum + figure, 0) / known.length : null;
    };
    const age = (history.ok.length - end) * history.step_seconds;
    rows.push(element("tr", {}, rowHeading(age ? `until ${spanText(age)} ago` : "until now"),
      columns.map((column) => element("td", {}, column.unit(mean(column.figures) ?? (column.unit === durationText ? null : 0))))));
  }
  return [element("caption", {}, "Means of five minutes each"),
    element("thead", {}, element("tr", {}, element("th", { scope: "col" }, "When"), columns.map((column) => element("th", { scope: "col" }, column.title)))),
    element("tbody", {}, rows)];
}
