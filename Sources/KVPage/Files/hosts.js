// The table of hosts, those in trouble first.

/** Of so many hosts all are shown at once; of more, only those that are not simply up. */
const hostsShownMax = 12;
/** Of more disks, only those in trouble and those of the chosen host are shown. */
const disksShownMax = 24;
const hostLinksMax = 5;
const kinds = ["bad", "busy", "good"];

/** Shows the hosts, and a button for those that are left out. */
function showHosts(nodes, layout) {
  const kind = (node) => kinds.indexOf(hostState(node, layout)[1]);
  const all = nodes.toSorted((one, other) => kind(one) - kind(other));
  const isMeant = (node) => location.hash === `#host-${node.node}`;
  const button = byID("hosts-all");
  const isWhole = nodes.length <= hostsShownMax || button.getAttribute("aria-expanded") === "true";
  const shown = isWhole ? all : all.filter((node, index) => kind(node) < 2 || index < hostsShownMax || isMeant(node));
  fill(byID("hosts"), shown.flatMap((node) => [hostRow(node, layout, isMeant(node)), ...diskRows(node, nodes, isMeant(node))]));
  button.hidden = nodes.length <= hostsShownMax;
  button.textContent = isWhole ? "Show fewer hosts" : `Show all ${nodes.length} hosts`;
}

/** Links to the rows of these hosts. */
function hostLinks(names) {
  const links = names.slice(0, hostLinksMax).map((name, index) => [index > 0 && ", ", element("a", { href: `#host-${name.split("/")[0]}` }, printable(name))]);
  return [links, names.length > hostLinksMax && ` and ${names.length - hostLinksMax} more hosts`];
}

/** The name of a host, as a link to its own page where there is one: the port for the administrator is often its own alone. */
function hostLink(name) {
  const address = cluster.layout?.current?.members.find((member) => member.name === name)?.address;
  const isElsewhere = hasValues && address && address !== location.host;
  return isElsewhere ? element("a", { href: `${location.protocol}//${address}/` }, printable(name)) : printable(name);
}

/** The state of a host in a word, and whether that is good. */
function hostState(node, layout) {
  if (node.health !== "ok") return [node.state, node.health === "starting" ? "busy" : "bad"];
  if (layout?.next) {
    const disk = (list) => list.members.find((member) => member.name === node.node)?.disk;
    const [before, after] = [disk(layout.current), disk(layout.next)];
    if (after && before !== after) return ["filling", "busy"];
    return before && !after ? ["leaving", "busy"] : ["moving", "busy"];
  }
  return node.state ? [node.state, "busy"] : ["up", "good"];
}

/** When the disk will be full if it goes on filling as in the last month; nothing if that is more than a year off. */
function fullText(node) {
  const days = node.full_in_days;
  const isFull = cluster.alarms.some(({ code, hosts }) => code === "disk_full" && hosts.includes(node.node));
  if (days === undefined || days > 365 || isFull) return "";
  if (days < 1) return ", full within a day";
  const [count, unit] = days < 14 ? [days, "day"] : days < 90 ? [Math.round(days / 7), "week"] : [Math.round(days / 30), "month"];
  return `, full in about ${counted(count, unit)}`;
}

/** What a host's cache holds, and what it has saved since the node started. */
function cacheText({ cache_bytes: bytes = 0, cache_hits: hits = 0, cache_saved: saved = 0 }) {
  return bytes || hits ? `; cache ${bytesText(bytes)}, ${counted(hits, "hit")}, ${bytesText(saved)} saved` : "";
}

const hostCell = (label, ...content) =>
  element("td", { "data-label": label, class: content[0] === "–" ? "unknown" : undefined }, ...content);

/** The disks of a host with Disks=. */
const disksOf = (node) => Object.keys(node).filter((name) => /^disk\.\d+$/.test(name)).map((name) => JSON.parse(node[name]));
const isOutOfService = (disk) => ["missing", "failed", "hanging"].includes(disk.state);

function diskRows(node, nodes, isMeant) {
  const isWhole = isMeant || nodes.flatMap(Object.keys).filter((name) => name.startsWith("disk.")).length <= disksShownMax;
  return disksOf(node).filter((disk) => isWhole || disk.state !== "ok").map((disk) => {
    const kind = disk.state === "ok" ? "good" : isOutOfService(disk) || disk.state === "full" ? "bad" : "busy";
    const drive = [disk.path, disk.device, disk.serial && `serial number ${disk.serial}`].filter(Boolean).join(", ");
    const sync = disk.total ? `a sync takes ${(disk.sync_us / 1000).toFixed(1)} ms, ` : "";
    return element("tr", { class: "disk" },
      rowHeading(`disk ${disk.disk}`, element("small", { class: "drive" }, printable(drive))),
      hostCell("State", element("span", { class: `state ${kind}` }, printable(disk.state.replace("_", " "))),
        element("small", {}, sync + counted(disk.errors, "error"))),
      hostCell("Space", disk.total ? [meter(1 - disk.free / disk.total),
        element("small", {}, `${bytesText(disk.free)} free of ${bytesText(disk.total)}`)] : "–"),
      hostCell("Values", disk.total ? [countText(listedCount(disk)), element("small", {}, bytesText(disk.bytes))] : "–"),
      element("td", { class: "unknown", colspan: 5 }));
  });
}

function hostRow(node, layout, isMeant) {
  const [state, kind] = hostState(node, layout);
  const told = node.error ? cluster.known.get(node.node) : node;
  const diskCount = disksOf(node).length;
  const used = told ? told.total - told.free : 0;
  return element("tr", { id: `host-${node.node}`, class: [node.error && "absent", isMeant && "open"].filter(Boolean).join(" ") || undefined },
    rowHeading(hostLink(node.node),
      diskCount > 0 && element("small", {}, element("a", { href: `#host-${node.node}` }, counted(diskCount, "disk")))),
    hostCell("State", element("span", { class: `state ${kind}` }, state),
      node.error && element("small", {}, told ? `last answer ${spanText((Date.now() - told.toldAt) / 1000)} ago` : "", " ",
        element("span", { class: "reason" }, printable(node.error.replace(/^STATUS: (\S+ \((\S+)\))?/, "$2"))))),
    hostCell("Space", told ? [meter(told.total ? used / told.total : 0),
      element("small", {}, `${bytesText(told.free)} free of ${bytesText(told.total)}${fullText(told)}${cacheText(told)}`)] : "–"),
    hostCell("Values", told ? [told.counting ? "counting…" : countText(listedCount(told)), element("small", {}, bytesText(told.bytes))] : "–"),
    hostCell("Connections", told && !node.error ? countText(told.connections) : "–"),
    hostCell("Up for", told && !node.error ? spanText(told.uptime) : "–"),
    hostCell("Layout", told?.layout ? `${told.layout}` : "–"),
    hostCell("Version", told ? printable(told.version) : "–"),
    element("td", { class: node.error ? "unknown" : "actions" },
      !node.error && button("Plots", () => showHistoryOf(node.node), { id: `plots-of-${node.node}`, class: "quiet" })));
}
