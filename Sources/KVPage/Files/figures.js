// The sums of the whole cluster: hosts, disk space and values.

function figures(nodes, layout, availability) {
  const told = nodes.filter((node) => !node.error);
  const sum = (member) => told.reduce((total, node) => total + (node[member] ?? 0), 0);
  const usedPart = sum("total") ? 1 - sum("free") / sum("total") : 0;
  // A host that receives no values reports no room.
  const first = told.filter((node) => node.room !== undefined).toSorted((one, other) => one.room - other.room)[0];
  const copies = layout?.current?.replicas ?? 1;
  const { values, bytes, isEstimate } = storedOnce(nodes, layout);
  const about = isEstimate ? "about " : "";
  const saved = sum("saved") ? `; compression saves ${bytesText(sum("saved"))}` : "";
  const old = sum("old_versions") ? `; old versions take ${bytesText(sum("old_version_bytes") / copies)} of it` : "";
  // With several disks a host, the number of copies no longer says it. It holds only while nothing has failed.
  const isWell = !layout?.next && cluster.alarms.every(({ severity }) => severity === "note");
  const survival = isWell && cluster.survives && nodes.flatMap(disksOf).length > 0 ? `. ${cluster.survives}` : "";
  return [
    figure("Hosts answering", `${told.length} of ${nodes.length}`,
      (copies > 1 ? `${copies} copies of each value` : "one copy of each value") + survival),
    figure("Free space for values", first ? bytesText(first.room) : "–",
      `${first && told.length > 1 ? `until ${printable(first.node)} is full; ` : ""}${Math.round(100 * usedPart)} % of all disks used`, usedPart),
    figure("Values stored", told.some((node) => node.counting) ? "counting…" : about + countText(values),
      `${about}${bytesText(bytes)}${sum("internal_records") ? " with internal records" : ""}${copies > 1 ? `, on disk ${copies} times` : ""}${old}${saved}`),
    availabilityFigure(nodes, copies, availability),
    ...secondSiteFigures(told),
  ];
}

/** Up to when a second site has all of the first. Each host's time is true, so the latest counts. */
function secondSiteFigures(nodes) {
  const [node] = nodes.filter(({ follows }) => follows).toSorted((one, other) => (other.complete_up_to ?? "").localeCompare(one.complete_up_to ?? ""));
  if (!node) return [];
  const time = node.complete_up_to && new Date(node.complete_up_to).toLocaleString();
  const skipped = node.follow_skipped ? `, except for ${counted(node.follow_skipped, "key")}` : "";
  const hosts = node.followers ? `; follower on ${node.followers}` : "";
  return [figure("Second site", time ? `complete up to ${time}${skipped}` : "not complete yet", printable(node.follows + hosts))];
}

/** How much can be both read and written now, and which copies are missing. */
function availabilityFigure(nodes, copies, availability) {
  const sum = (member) => nodes.reduce((total, node) => total + (node[member] ?? 0), 0);
  const away = nodes.filter((node) => node.error);
  const awayCount = copies > 1 ? 0 : away.reduce((total, node) => total + listedCount(cluster.known.get(node.node) ?? { values: node.values ?? 0 }), 0);
  const [behind, lost] = [sum("behind"), sum("quarantined") + sum("stranded")];
  const diskCount = nodes.flatMap(disksOf).filter(isOutOfService).length;
  const parts = [
    availability?.unreadable > 0 && `${shareText(availability.unreadable, availability)} cannot be read`,
    availability?.unwritable > 0 && `${shareText(availability.unwritable, availability)} cannot be written`,
    awayCount > 0 && `${counted(awayCount, "value")} on hosts that do not answer`,
    copies > 1 && away.length > 0 && `copies on ${counted(away.length, "host")} out of reach`,
    diskCount > 0 && `${counted(diskCount, "disk")} out of service`,
    behind > 0 && `${counted(behind, "key")} with too few copies`, lost > 0 && `${counted(lost, "value")} damaged or stranded`,
  ].filter(Boolean);
  if (!availability) return figure("Values available", "–", parts.join(", ") || "the hosts have not agreed yet on where values are");
  const value = shareText(availability.slots - availability.unwritable, availability);
  return figure("Values available", value, parts.join(", ") || (copies > 1 ? `all with ${copies} copies` : "for reading and writing"));
}

/** How many values of a host or a disk are current values of clients, rather than old versions or internal records. */
const listedCount = ({ values, old_versions: old = 0, internal_records: internal = 0, unlisted = old + internal }) => Math.max(0, values - unlisted);

/** How many values a host has, or had when it was last heard of. */
const valuesOf = (node) => (node.error ? cluster.known.get(node.node)?.values ?? node.values : node.values);

/**
 * The values and their bytes, each value counted once. Hosts that miss values, because their disk is full or being filled, are
 * left out: what they hold is estimated from the others, if there are any. With one copy, a full host misses nothing.
 */
function storedOnce(nodes, layout) {
  const members = layout?.current?.members ?? [];
  const weight = (node) => (layout?.current?.placement === "rendezvous" && members.find((member) => member.name === node.node)?.weight) || 1;
  const isFilling = (node) => layout?.next && hostState(node, layout)[0] === "filling" && members.some((member) => member.name === node.node);
  const copies = layout?.current?.replicas ?? 1;
  const known = nodes.filter((node) => valuesOf(node) !== undefined && !isFilling(node));
  const writable = known.filter((node) => node.error || node.health === "ok");
  const complete = copies > 1 && writable.some((node) => !node.error && node.values > 0) ? writable : known;
  const sum = (hosts, measure) => hosts.reduce((total, node) => total + measure(node), 0);
  const scale = sum(nodes, weight) / (sum(complete, weight) || 1) / copies;
  const told = complete.filter((node) => !node.error);
  // Of a host that does not answer, only the number of all its files is known.
  const files = sum(complete, (node) => valuesOf(node) / (countedPart(node, members) || 1)) * scale;
  const perFile = (measure) => sum(told, measure) / (sum(told, (node) => node.values) || 1);
  const values = Math.round(files * perFile(listedCount));
  const isEstimate = told.length < nodes.length || told.some((node) => countedPart(node, members) < 1);
  return { values, bytes: files * perFile((node) => node.bytes), isEstimate: values > 0 && isEstimate };
}

/** Which part of its values a host can count while some of its disks are out of service. */
function countedPart(node, members) {
  const sizeOf = ({ disk }) => members.find(({ name }) => name === (disk ? `${node.node}/${disk}` : node.node))?.size ?? 0;
  const size = (disks) => disks.reduce((total, disk) => total + sizeOf(disk), 0);
  const disks = disksOf(node);
  return 1 - size(disks.filter((disk) => !disk.total)) / (size(disks) || 1);
}

function figure(label, value, detail, part) {
  return element("div", { class: "figure" },
    element("dt", {}, label), element("dd", {}, element("strong", {}, value), part !== undefined && meter(part), element("small", {}, detail)));
}

/** A bar that shows a part of a whole, which is also said in words beside it. */
function meter(part) {
  const bar = element("span", { class: part > 0.9 ? "meter full" : "meter", "aria-hidden": "true" }, element("span"));
  bar.firstChild.style.width = `${Math.round(100 * Math.min(1, part))}%`;
  return bar;
}
