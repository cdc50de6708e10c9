// The cluster at a glance: what is wrong, sums, a change of the layout under way, and each host.

const cluster = {
  /** The last status of each host, by name, and its time. A host that does not answer is shown with it. */
  known: new Map(),
  nodes: [],
  /** How many slots of keys cannot be read or written now. */
  availability: undefined,
  layout: undefined,
  alarms: [],
  answeredAt: undefined,
  /** Since when an answer is waited for. */
  askedAt: undefined,
  error: undefined,
};

const clusterPauseMilliseconds = 5000;
const patienceMilliseconds = 15_000;

/** Asks how the hosts do, and shows it. */
async function refreshCluster() {
  cluster.askedAt ??= Date.now();
  await learnRights();
  if (!isGuest()) await askForCluster();
  // The user may have entered a token meanwhile.
  await learnRights();
  if (isGuest()) Object.assign(cluster, { nodes: [], alarms: [], answeredAt: undefined, error: undefined });
  cluster.askedAt = undefined;
  showCluster();
}

async function askForCluster() {
  try {
    const signal = AbortSignal.timeout(30_000);
    const { nodes, availability, survives, problems } = await askForJSON("/?cluster", { signal });
    const layout = await currentLayout(nodes, signal);
    for (const node of nodes) if (!node.error) cluster.known.set(node.node, { ...node, toldAt: Date.now() });
    Object.assign(cluster, { nodes, availability, survives, alarms: problems, layout, answeredAt: new Date(), error: undefined });
  } catch (error) {
    cluster.error = error;
  }
}

/** The layout, which is asked for only when there is another one: where there are many hosts, it is long. */
async function currentLayout(nodes, signal) {
  const version = Math.max(...nodes.map((node) => node.layout ?? 0));
  if (version === 0 || cluster.layout?.version >= version) return cluster.layout;
  return askForJSON("/?layout", { signal }).catch(() => cluster.layout);
}

/** Many hosts are asked less often. */
const clusterPause = () => Math.max(clusterPauseMilliseconds, 100 * cluster.nodes.length);

function showCluster() {
  showFreshness();
  if (!cluster.answeredAt) return;
  const { nodes, layout, availability } = cluster;
  showAlarms(cluster.alarms, headline(cluster.alarms, nodes, availability));
  showTitle();
  fill(byID("figures"), figures(nodes, layout, availability));
  showMove(nodes, cluster.alarms, layout);
  showHistoryHosts(nodes);
  showHosts(nodes, layout);
}

/** Says when the node does not answer any more: what is shown is then as old as that. */
function showFreshness() {
  const { answeredAt, askedAt, error } = cluster;
  const isStale = error !== undefined || Date.now() - askedAt > patienceMilliseconds;
  byID("freshness").textContent = answeredAt ? `as of ${clockText(answeredAt)}` : "";
  const banner = byID("stale");
  banner.hidden = !isStale;
  if (document.body.classList.contains("is-stale") !== isStale) {
    document.body.classList.toggle("is-stale", isStale);
    showTitle();
  }
  if (!isStale) return;
  const host = location.hostname;
  const what = error instanceof RequestError && error.status
    ? `${host} refuses to show the cluster: ${error.message}`
    : `${host} does not answer.`;
  const then = answeredAt ? ` What you see is from ${clockText(answeredAt)}.` : "";
  const isDenied = error?.status === 401;
  // It is read out whenever it changes.
  if (banner.dataset.shown === what + then) return;
  banner.dataset.shown = what + then;
  fill(banner, element("p", {}, what, then), isDenied
    ? element("button", { type: "button", id: "give-token", onclick: async () => (await askForToken(error.message)) && refreshAll() },
      "Enter an access key")
    : otherNodes());
}

function otherNodes() {
  const answering = cluster.nodes.filter((node) => !node.error);
  const links = answering.map((node) => hostLink(node.node)).filter((link) => link instanceof Element);
  return links.length > 0 && element("p", {}, "The same page on another host: ", links.flatMap((link) => [link, " "]));
}

/** The progress of a change of hosts, or what it waits for. Why a new cluster does not serve yet is an alarm. */
function showMove(nodes, alarms, layout) {
  const plain = (text) => text.replace(/^moving to [^:]+:/, layout?.next ? `Spreading values over ${counted(layout.next.members.filter(({ name }) => !name.includes("/")).length, "host")}:` : "$&");
  // Only a host that cannot move values knows of it: the others still estimate the time left.
  const isBlocked = alarms.some(({ code }) => code === "move_blocked");
  const progress = (node) => (isBlocked ? node.progress?.replace(/, [^,]+ left$/, "") : node.progress);
  const lines = [...new Set(nodes.map(progress).filter((text) => text && !text.startsWith("no layout yet")).map(plain))];
  byID("move").hidden = lines.length === 0;
  if (lines.length === 0) return;
  const { groups, moved } = layout ?? {};
  fill(byID("move-progress"),
    layout?.next && element("progress", { max: groups, value: moved, "aria-label": "Groups of values that have arrived" }),
    lines.map((line) => element("p", {}, printable(line))));
}
