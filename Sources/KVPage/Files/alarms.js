// What is wrong with a cluster, its effect on users, and what to do about it.

/**
 * A problem of one host. `text` follows the names of the hosts: one form for a single host, one for several that have the same
 * problem. `detail` differs from host to host. `guide` is the section of the guide that helps.
 */
function alarm(severity, host, text, { detail, remedy, guide }) {
  const [one, many] = [text].flat();
  return { severity, hosts: host ? [host] : [], one, many: many ?? one, details: detail ? [detail] : [], remedy, guide };
}

const severities = ["critical", "warning", "note"];

/** Whether a host without an answer accepts connections: then it hangs, and is not off. */
const isSilent = (node) => /does not react|did not answer in time/.test(node.error ?? "");

/** All problems, the worst first; the same problem of several hosts is one. `availability` is undefined if it is not known. */
function alarmsOf(nodes, layout, availability) {
  const start = founding(nodes);
  // Until a new cluster serves, hosts that do not answer are the reason, and not a problem of their own.
  const absent = start ? [] : nodes.filter((node) => node.error);
  const present = nodes.filter((node) => !node.error).map((node) => (start ? { ...node, attention: undefined } : node));
  const copies = layout?.current?.replicas ?? 1;
  // Hosts that are down come first: they cause much of the rest.
  const found = [...start ?? [], ...absent.map((node) => absence(node, copies, availability)),
    ...present.flatMap((node) => troubles(node, copies, availability)), ...differences(nodes)];
  const merged = new Map();
  for (const each of found) {
    const key = [each.severity, each.one, each.remedy].join("\n");
    const same = merged.get(key);
    if (same) same.hosts.push(...each.hosts), same.details.push(...each.details);
    else merged.set(key, each);
  }
  return [...merged.values()].sort((one, other) => severities.indexOf(one.severity) - severities.indexOf(other.severity));
}

/** Why a new cluster does not serve yet, by what its hosts say; nothing if it does. */
function founding(nodes) {
  const obstacle = ({ progress }) => progress?.match(/^no layout yet: (.*)/s)?.[1];
  const waiting = nodes.filter(obstacle);
  // Hosts that had values before they had a layout serve them.
  if (waiting.length === 0 || nodes.some((node) => node.layout > 0 || (!node.error && node.values > 0))) return undefined;
  const remedy = (text) => (/no answer/.test(text) ? "Start kvnode on every host in [Peers], and open its port for clients between all of them."
    : /other hosts/.test(text) ? "Make [Peers] the same on every host, then reload: systemctl reload kvnode" : "Check the configuration of the hosts that are named.");
  return waiting.map((node) => alarm("critical", undefined, "The cluster does not serve yet.",
    { detail: obstacle(node), remedy: remedy(obstacle(node)), guide: "start" }));
}

/** What matters most: the effect on users, and the number of problems. */
function headline(alarms, nodes, availability) {
  if (alarms.length === 0) return `All is well: ${nodes.length === 1 ? "the host answers" : `all ${nodes.length} hosts answer`}.`;
  if (alarms[0].guide === "start") return `The cluster does not serve yet: ${alarms[0].details[0]}`;
  const problems = counted(alarms.length, "problem");
  if (availability?.unreadable > 0) return `${shareText(availability.unreadable, availability)} of all values cannot be read: ${problems}`;
  if (availability?.unwritable > 0) return `${shareText(availability.unwritable, availability)} of uploads fail: ${problems}`;
  return availability ? `${problems}; all values can be read and written` : problems;
}

/** The worst problem in a few words, and how many there are besides. */
function alarmTitle([{ hosts, one, many }, ...others]) {
  const text = `${listText(hosts)} ${hosts.length > 1 ? many : one}`.trim().split(".")[0];
  return others.length > 0 ? `${text}, and ${others.length} more` : text;
}

/** `3 %`, of all keys; never 0 % or 100 % unless it is exactly that. */
function shareText(slots, { slots: all }) {
  const share = 100 * slots / all;
  if (share > 0 && share < 1) return "less than 1 %";
  return `${share > 99 && share < 100 ? 99 : Math.round(share)} %`;
}

/** What users notice while hosts are down or full; nothing if that is not known. */
function effectText(availability, copies) {
  if (!availability) return "";
  const { unreadable, unwritable } = availability;
  if (unwritable === 0) return copies > 1 ? "All values can still be read and written." : "";
  if (unreadable === 0) return `All values can still be read, but ${shareText(unwritable, availability)} of uploads fail.`;
  if (unreadable === unwritable) return `${shareText(unreadable, availability)} of all values cannot be read or written.`;
  return `${shareText(unreadable, availability)} of all values cannot be read, and ${shareText(unwritable, availability)} of uploads fail.`;
}

function absence(node, copies, availability) {
  const isBorne = availability?.unwritable === 0;
  const effect = effectText(availability, copies);
  const text = isSilent(node) ? [`is not responding. ${effect}`, `are not responding. ${effect}`] : [`is down. ${effect}`, `are down. ${effect}`];
  const remedy = isSilent(node)
    ? "Check for overload, a hanging disk or a broken network."
    : "Check that the machine runs, then its service: systemctl status kvnode";
  return alarm(isBorne ? "warning" : "critical", node.node, text, { remedy, guide: "down" });
}

/** `191 MiB free, and 480 MiB must stay free (MinFree=)`, from the reason that a host with a full disk gives. */
function spaceText(reason) {
  const [, free, reserved] = reason.match(/(\d+) bytes? (?:is|are) free.*?(\d+) (?:is|are) reserved/) ?? [];
  return free === undefined ? reason : `${bytesText(+free)} free, and ${bytesText(+reserved)} must stay free (MinFree=)`;
}

const makingSpace = "Delete values, or grow the file system of the host that is full.";
const isFull = (node) => /no space|disk full/i.test(node.health ?? "");
const isNearlyFull = (node) => node.total > 0 && node.free < node.total / 10;
const isReadOnly = (node) => /read-only/.test(node.health ?? "");

function troubles(node, copies, availability) {
  const found = [];
  const add = (severity, text, more) => found.push(alarm(severity, node.node, text, more));
  const effect = effectText(availability, copies);
  const severity = availability?.unwritable === 0 ? "warning" : "critical";
  if (isFull(node)) {
    add(severity, [`has a full disk and accepts no uploads. ${effect}`, `have full disks and accept no uploads. ${effect}`],
      { detail: spaceText(node.health), remedy: "Delete values, grow the file system, or add a host.", guide: "space" });
  } else if (isReadOnly(node)) {
    add(severity, [`has a disk error and accepts no uploads. ${effect}`, `have disk errors and accept no uploads. ${effect}`],
      { detail: node.health, remedy: "Check the disk (dmesg), then restart the service.", guide: "disk" });
  } else if (node.health !== "ok" && node.health !== "starting") {
    add("critical", ["is not healthy.", "are not healthy."],
      { detail: node.health, remedy: "Check the disk, and journalctl -u kvnode -p warning", guide: "disk" });
  } else if (isNearlyFull(node)) {
    add("warning", ["has less than 10 % of its disk free.", "have less than 10 % of their disks free."],
      { detail: `${bytesText(node.free)} free`, remedy: "Delete values, grow the file system, or add a host.", guide: "space" });
  }
  if (node.attention) add(...attention(node));
  if (node.behind > 0) {
    add("warning", "found values with too few copies.", { detail: node.repair ?? counted(node.behind, "key"),
      remedy: /no space/.test(node.repair ?? "") ? makingSpace : "They are copied automatically once all hosts answer.", guide: "copies" });
  }
  return found;
}

/** What a host itself reports: its severity, the text, and what to do. */
function attention({ attention: detail }) {
  const known = [
    [/^check the configuration: /, "warning", ["ignores lines of its configuration.", "ignore lines of their configurations."],
      "Correct the file, then reload: systemctl reload kvnode", "list"],
    [/quarantine|lacks? a part/, "critical", ["has damaged values.", "have damaged values."],
      "Upload the value again, from its source or a backup, and check the disk.", "damage"],
    [/configuration refused/, "warning", ["has an invalid configuration and still uses the one before.", "have invalid configurations and still use the ones before."],
      "Run kvnode --check-config there, correct the file and reload.", "list"],
    [/no space/, "warning", ["cannot move values, as a disk is full.", "cannot move values, as a disk is full."], makingSpace, "space"],
    [/stranded/, "warning", ["has values that requests do not find.", "have values that requests do not find."],
      "Find them with kvctl where --find KEY, and store them again.", "damage"],
    [/certificate/, "warning", ["reports a problem with its certificate.", "report a problem with their certificates."],
      "Renew the certificate; the node loads it automatically.", "list"],
    [/list the same hosts|lists? other hosts/, "warning", ["has another list of hosts than the others.", "have other lists of hosts than the others."],
      "Make [Peers] the same on every host, then reload: systemctl reload kvnode", "list"],
    [/ refuses? this host: /, "critical", ["is refused by other hosts.", "are refused by other hosts."],
      "Make Secret=, AllowedPeers= and [TLS] fit on all hosts, then reload: systemctl reload kvnode", "list"],
    [/waiting for|no answer from/, "warning", ["waits for another host.", "wait for another host."],
      "Start that host, or remove it from [Peers] on all others.", "list"],
  ];
  const [, severity, text, remedy, guide] = known.find(([pattern]) => pattern.test(detail))
    ?? [undefined, "warning", ["needs a decision.", "need a decision."], "Look at its log: journalctl -u kvnode -p warning", "list"];
  return [severity, text, { detail, remedy, guide }];
}

/** What clients on other machines need, by the word that a host tells. */
const accessRules = { open: "no token needed", tokens: "tokens needed", anonymous: "Anonymous= and no tokens" };

/** What should be the same on all hosts but is not. */
function differences(nodes) {
  const compare = (member, severity, text, more) => {
    const groups = Map.groupBy(nodes.filter((node) => node[member] !== undefined), (node) => node[member]);
    if (groups.size < 2) return [];
    const parts = [...groups].map(([value, holders]) => `${accessRules[value] ?? value} on ${listText(holders.map((node) => node.node))}`);
    return [alarm(severity, undefined, text, { detail: parts.join("; "), ...more })];
  };
  return [
    ...compare("fingerprint", "warning", "The hosts have different lists of hosts.",
      { remedy: "Make [Peers] the same on every host, then reload: systemctl reload kvnode", guide: "list" }),
    ...compare("access", "critical", "The hosts have different access settings.",
      { remedy: "Copy the settings of [Access] and the file of Tokens= to every host, then reload: systemctl reload kvnode", guide: "list" }),
    ...compare("version", "note", "The hosts run different versions.", { remedy: "Upgrade the others too, one at a time.", guide: "list" }),
  ];
}
