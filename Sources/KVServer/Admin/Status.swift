import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Builds this node's own status, for `GET /?status`.
struct OwnStatus: Sendable {
  let version: String
  let startedAt: Instant
  let store: Store
  let health: Health
  let admission: Admission
  let notices: Notices
  /// Returns the report on the layout, if one is known.
  var layout: @Sendable () -> LayoutReport? = { nil }
  var repair = RepairStatus(RepairQueue { false })
  var growth = GrowthRecord()
  var backups = BackupRecord()
  var disks: @Sendable () -> DiskReports = { DiskReports() }
  var outage: @Sendable (Peer) -> String? = { _ in nil }
  let share = OwnShare()

  /// The size of the smallest file system on which this host stores values.
  var smallestDiskBytes: Int {
    let disks = disks()
    return (disks.openStoreStatuses + (disks.countsDataDirectory ? [self] : [])).map(\.health.space.totalBytes).min()
      ?? health.space.totalBytes
  }

  /// Returns the current status.
  func currentStatus(_ cluster: Cluster) -> NodeStatus {
    let (space, verdict) = (health.space, health.verdict)
    let usage = store.usage.total.count
    var status = NodeStatus(
      node: cluster.configuration.nodeName, version: version, fingerprint: cluster.topology.fingerprint,
      peers: cluster.configuration.peers.count, values: usage.values, bytes: usage.bytes, freeBytes: space.freeBytes,
      totalBytes: space.totalBytes, uptimeSeconds: Int(Instant.now.since(startedAt).components.seconds),
      connections: admission.servedCount, health: verdict.reason ?? "ok")
    status.uncountedParts = store.usage.uncountedCount
    status.savedBytes = usage.savedBytes
    (status.oldVersions, status.internalRecords) = (usage.oldVersions, usage.internalRecords)
    status.oldVersionBytes = min(usage.oldVersionBytes + store.usage.oldPartBytes.load(ordering: .relaxed), usage.bytes)
    let cache = store.cache.counts
    (status.cacheBytes, status.cacheHits, status.cacheSavedBytes) = (cache.bytes, cache.hits, cache.savedBytes)
    status.quarantined = store.quarantinedCount
    status.strandedValueCount = notices.stranded.last?.total ?? 0
    status.joiningValueCount = notices.joining.waitingCount
    status.refusedJoiningValueCount = notices.joining.refusedCount
    status.layout = Int(cluster.topology.layoutVersion ?? 0)
    status.progress = notices.progress()?.text
    status.staleKeyCount = repair.staleKeyCount
    status.repair = repair.text
    status.fullInDays = growth.value.days(untilUsed: store.reserve.availableBytes(in: space))
    if space.totalBytes > 0 {
      status.remainingCapacityBytes = share.valueBytes(
        filling: store.reserve.availableBytes(in: space), cluster.topology)
    }
    (status.backupAgeSeconds, status.backupTarget) = (backups.ageSeconds, backups.target)
    if let level = notices.level {
      (status.level, status.clusterLevel) = (level.own.supported, level.inForce(cluster.topology))
    }
    status.isManaged = cluster.configuration.isManaged
    let sites = notices.rules?.secondSites ?? []
    (status.followedPrefixesText, status.completeUpToMilliseconds) = (sites.summary, sites.completeUpToMilliseconds)
    (status.followerHostsText, status.skippedKeyCount) = (sites.hostsText, sites.skippedKeyCount)
    status.nearlyFullQuotasText = notices.rules?.quotaUsages.filter(\.isNearlyFull).summary
    status.access = cluster.configuration.access.rule
    if cluster.access.checksPermissions { status.publicAccess = cluster.settings.publicSummary }
    status.settings = AgreedSettings(cluster.configuration, digest: SHA256.digest)
    for peer in cluster.topology.otherStoringPeers where status.unreachable.count < NodeStatus.unreachableMax {
      status.unreachable[peer.name] = outage(peer).map { $0.prefix(bytesMax: 300) }
    }
    let own = problems(of: verdict, space) + notices.problems
    let ofDisks = disks().add(to: &status, self, own)
    let isHost = MemberName.disk(of: status.node) == 0
    status.report(own + ofDisks + (isHost ? backups.problems(disks: disks().openStoreStatuses.map(\.backups)) : []))
    return status
  }

  private func problems(of verdict: Health.Verdict, _ space: Directory.Space) -> [Problem] {
    guard case .unhealthy(let reason, let code) = verdict else { return [] }
    let reserved = store.reserve.minimumFree.bytes(filesystemBytes: space.totalBytes)
    guard code == .diskFull else { return [Problem(code, reason)] }
    var figures = ["free": space.freeBytes, "reserved": reserved]
    let count = repair.lackingSpaceCount
    if count > 0 { figures["count"] = count }
    return [Problem(code, reason, figures: figures)]
  }
}

/// Builds the status of the whole cluster as this node sees it, for `GET /?cluster` and for `/status` on the admin
/// port. A node that does not respond is listed with the reason.
struct ClusterStatus: Sendable {
  /// How long a node may take to return its status, which it has in memory.
  private static let answerTimeout = Duration.seconds(10)

  let own: OwnStatus
  let peers: any PeerTextClient
  let network: IOExecutor
  /// The host's view of the cluster, which is used even when the caller is one of its disks.
  var host: CurrentCluster?

  /// The status that a host has reported, or the reason why it has reported none.
  private struct Entry: Sendable {
    private(set) var json: JSONObject
    let status: NodeStatus?
    let problems: [Problem]

    init(_ status: NodeStatus) { self.init(status.json, status, status.problems) }

    init(_ json: JSONObject, _ status: NodeStatus?, _ problems: [Problem]) {
      (self.json, self.status, self.problems) = (json, status, problems)
      if let state = problems.state { self.json.add("state", state) }
    }
  }

  /// Returns `{"nodes":[…]}`, with an entry for each node in the order of the peer list. The availability of the keys
  /// follows if there is a layout, and then the descriptions of the problems.
  func json(_ cluster: Cluster) async -> JSONObject {
    let entries = await entries(cluster)
    let statuses = entries.compactMap(\.status)
    var object = JSONObject()
    object.add("nodes", entries.map(\.json))
    var availability: Availability?
    if let layout = cluster.topology.layout { availability = await Self.availability(layout, statuses) }
    if let availability { object.add("availability", availability.json) }
    if let list = cluster.topology.layout?.current { object.add("survives", list.faultToleranceDescription) }
    let problems = entries.flatMap(\.problems) + Problem.clusterWideProblems(of: statuses.map { ($0.node, $0) })
    object.add("problems", Alarm.all(problems, statuses, availability).map(\.json))
    return object
  }

  /// Returns the statuses of the hosts that respond.
  func statuses(_ cluster: Cluster) async -> [NodeStatus] { await entries(host?.value ?? cluster).compactMap(\.status) }

  private func entries(_ cluster: Cluster) async -> [Entry] {
    let ownEntry = Entry(own.currentStatus(cluster))
    let entries = await cluster.configuration.peers.concurrentMap(on: network) { peer in
      peer.name == cluster.configuration.nodeName ? ownEntry : await entry(of: peer, cluster)
    }
    return entries.isEmpty ? [ownEntry] : entries
  }

  private static func availability(_ layout: Layout, _ hosts: [NodeStatus]) async -> Availability {
    let members = { (names: Set<String>) in
      Set(layout.members.filter { names.contains($0.name) || !$0.storesValues }.map(\.member))
    }
    let stores = hosts.flatMap(\.stores)
    return await Availability(
      of: layout, answering: members(Set(stores.map(\.name))),
      writable: members(Set(stores.filter(\.takesValues).map(\.name))))
  }

  private func entry(of peer: Peer, _ cluster: Cluster) async -> Entry {
    do throws(ExchangeError) {
      return Entry(try await peers.status(of: peer, cluster, within: Self.answerTimeout))
    } catch {
      switch error {
      case .refused(let failure), .staleLayout(let failure):
        return failed(peer, failure.message, failure.peerCause == .silence ? .hostSilent : .hostDown)
      case .broken(let reason): return failed(peer, reason, .hostDown)
      }
    }
  }

  /// Returns the entry of a host that reported no status: the reason, and its last known number of values.
  private func failed(_ peer: Peer, _ reason: String, _ code: Problem.Code) -> Entry {
    var object = JSONObject()
    object.add("node", peer.name)
    object.add("error", reason)
    let heard = Dictionary(
      grouping: own.layout()?.hosts.filter { MemberName.host(of: $0.name) == peer.name } ?? [], by: \.name)
    let counts = heard.values.compactMap { $0.min { $0.ageSeconds < $1.ageSeconds }?.valueCount }
    if !counts.isEmpty { object.add("values", Int(clamping: counts.reduce(0, &+))) }
    object.add("code", code.rawValue)
    return Entry(object, nil, [Problem(code, host: peer.name)])
  }
}
