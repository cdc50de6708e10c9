import KVCluster
import KVCore
import KVDialect
import KVLinux
import KVPage
import KVReplica
import KVStore
import KVWire
import Logging

/// The state that a node's services share, and the factory methods that assemble each service from its dependencies. No
/// service holds this struct.
struct NodeParts: Sendable {
  let version: String
  let logger: Logger
  let executors: Executors
  let budget: DescriptorBudget
  let store: Store
  let current: CurrentCluster
  let certificate: ServerCertificate
  let peers: PeerClient
  let disks: DiskSet
  let replica: Replica
  /// The path at which the store was opened. A reload does not change it.
  let dataPath: String
  private let stateDirectory: String?
  let metrics: Metrics
  let health = Health(ageMax: SelfCheck.interval * 3)
  let admission = Admission()
  let access: AccessControl
  let pipes: PipePool
  let configurationRecord = ConfigurationRecord()
  let joining = PendingImports()
  private let startedAt = Instant.now
  let stranded = StrandedValues()
  let incomplete: IncompleteValues
  let growth = GrowthRecord()
  let backups = BackupRecord()
  let levelFailure = LevelFailure()
  let lastCheck: LastCheck
  let history: RecentMetrics
  let ruleNotices: RuleNotices

  /// Opens the store and reads the layout. `Node.init` explains the parameters.
  init(
    _ configuration: Configuration, version: String, level: ProtocolLevel, _ budget: DescriptorBudget,
    _ logger: Logger, stateDirectory: String?, _ executors: Executors, dial: @escaping PeerClient.Dialer
  ) throws {
    (self.version, self.logger, self.executors, self.budget) = (version, logger, executors, budget)
    (dataPath, self.stateDirectory, metrics, pipes) = (
      configuration.dataDirectory, stateDirectory, Metrics(), PipePool()
    )
    store = try Self.store(configuration, stateDirectory, executors, TimestampClock(), keptOpenMax: budget.keptOpenMax)
    let needsLayout = !configuration.diskPatterns.isEmpty || store.features.mayHaveVersions
    let current = CurrentCluster(Cluster(needsLayout ? configuration.withSelfAsDefaultPeer : configuration))
    let certificate = try ServerCertificate(configuration.tls, logger)
    let disks = DiskSet()
    (self.current, self.certificate, self.disks) = (current, certificate, disks)
    peers = PeerClient(
      watch: PeerWatch(logger: logger),
      level: ClusterLevel(HostLevels(supported: level, record: store.features.levels), logger: logger),
      names: PeerAddressResolver(threads: executors.externalCalls), metrics: metrics,
      backgroundTasks: Self.makeBackgroundTasks(executors, current),
      secret: { current.value.configuration.cluster.secret }, tls: { certificate.peerContext }, dial: dial,
      ownName: { current.value.configuration.nodeName }, localHandlers: { disks[$0]?.peerRequests },
      topology: { current.value.topology })
    replica = try Replica(store, current, stranded, joining, peers, metrics, executors, logger)
    access = AccessControl(settings: replica.settings)
    lastCheck = LastCheck(stateDirectory: stateDirectory, storeCreatedAtSeconds: store.dataDirectory.createdAtSeconds)
    history = RecentMetrics(metrics)
    ruleNotices = RuleNotices(
      current: current, settings: replica.settings.copy, settingsGate: replica.settingsGate)
    incomplete = IncompleteValues(logger: logger)
  }

  /// Opens the store of one of the disks of `Disks=`. Components that exist once per host are shared with `host`.
  init(_ configuration: Configuration, diskID: String, of host: NodeParts, _ executors: Executors) throws {
    var logger = host.logger
    logger[metadataKey: "disk"] = "\(configuration.nodeName)"
    (version, self.logger, self.executors, budget) = (host.version, logger, executors, host.budget)
    (certificate, metrics, pipes, lastCheck, history) = (
      host.certificate, host.metrics, host.pipes, host.lastCheck, host.history
    )
    (dataPath, stateDirectory) = (configuration.dataDirectory, host.stateDirectory.map { "\($0)/disk-\(diskID)" })
    store = try Self.store(
      configuration, stateDirectory, executors, host.store.clock, keptOpenMax: budget.keptOpenMax / 8,
      readOnlyIndexPath: host.replica.layouts.status.dependsOnDisk(named: configuration.nodeName)
        ? stateDirectory ?? "\(host.dataPath)/disk-\(diskID)" : nil)
    if store.dataDirectory.mayBeUnmarkedBackup, host.replica.layouts.knownLayout?.current.copies != 1 {
      throw StoreRefusal(description: "it is read-only, and may be older than this host left it: mount it for writing")
    }
    let current = CurrentCluster(Cluster(configuration))
    self.current = current
    peers = host.peers.forDisk(
      { current.value.configuration.nodeName },
      backgroundTasks: Self.makeBackgroundTasks(executors, current))
    replica = try Replica(
      store, current, stranded, joining, peers, metrics, executors, logger, beside: host.replica.peerRequests.host)
    (access, ruleNotices, disks) = (host.access, host.ruleNotices, host.disks)
    incomplete = IncompleteValues(logger: logger)
  }

  private static func makeBackgroundTasks(_ executors: Executors, _ current: CurrentCluster) -> BackgroundTasks {
    BackgroundTasks(on: [executors.network] + executors.connections.executors) {
      let configuration = current.value.configuration
      return configuration.limits.connectionsMax * configuration.cluster.copies
    }
  }

  private static func store(
    _ configuration: Configuration, _ stateDirectory: String?, _ executors: Executors, _ clock: TimestampClock,
    keptOpenMax: Int, readOnlyIndexPath: String? = nil
  ) throws -> Store {
    do throws(StoreOpenError) {
      return try Store(
        path: configuration.dataDirectory, durability: configuration.durability,
        minimumFree: configuration.minimumFree, stateDirectory: stateDirectory, threads: executors.storeThreads,
        closer: executors.closer, keptOpenMax: keptOpenMax, clock: clock, readOnlyIndexPath: readOnlyIndexPath)
    } catch {
      throw error.needsAdministrator ? StoreRefusal(description: "\(error)") : error
    }
  }

  func makeValueService() -> ValueService {
    let coordinator = replica.coordinator
    let local = LocalDisks(peers, logger) { [disks] in disks[$0] }
    let relay = Relay(peers: peers, local: local, pipes: pipes, lanes: executors.relays)
    let own = LocalValues(
      store: store, transfers: executors.transfers, digestThreads: executors.digests,
      awaitFirstLayout: { [layouts = replica.layouts] in await layouts.founding.awaitFounding() },
      versionRules: { [host = replica.settings.copy.current] in host.value.versionRules })
    return ValueService(
      current: current, local: own,
      replicated: ReplicatedValues(
        local: own, coordinator: coordinator, writes: replica.writes, current: current, reports: replica.reports,
        relay: relay, windows: UploadWindows()),
      relay: relay, cached: CachedValues(coordinator: coordinator, relay: relay, health: health, logger: logger),
      listing: Listing(
        store: store, peers: peers, network: executors.network, decisions: coordinator, incomplete: incomplete,
        local: local),
      peerRequests: replica.peerRequests, layoutStatus: replica.layouts.status, reports: replica.reports,
      joining: joining, settings: replica.settings, settingsGate: replica.settingsGate)
  }

  func makeSettingsRecord(_ values: ValueService) -> SettingsRecord {
    SettingsRecord(values: values, exchange: replica.settings, founding: replica.layouts.founding)
  }

  /// Creates a connection server. Requests between this host's disks (`isLocal`) are excluded from the metrics and the
  /// access log, where the client's request already appears.
  func makeServer(_ requests: RequestHandler, isLocal: Bool) -> ConnectionServer {
    var logger = logger
    if isLocal { logger.logLevel = .warning }
    let log = RequestLog(metrics: isLocal ? Metrics() : metrics, current: current, logger: logger, load: metrics.load)
    let settingsRecord = makeSettingsRecord(requests.files)
    return ConnectionServer(
      requests: requests, disks: disks, isLocal: isLocal, requestLog: log, access: access, certificate: certificate,
      s3: S3Gateway(
        values: requests.values, sender: requests.sender, access: access, record: log, settingsRecord: settingsRecord,
        settingsGate: replica.settingsGate, notices: ruleNotices),
      exchange: replica.settings, settingsRecord: settingsRecord, settingsGate: replica.settingsGate,
      founding: replica.layouts.founding, backgroundTasks: replica.coordinator.backgroundTasks)
  }

  func makeNotices() -> Notices {
    Notices(
      configuration: configurationRecord, store: store, stranded: stranded, joining: joining, incomplete: incomplete,
      levelFailure: levelFailure, level: peers.level, isHealthy: { [health] in health.verdict == .healthy },
      certificate: { [certificate] in certificate.problems },
      peerRefusals: { [current, peers] in
        current.value.topology.otherPeers.compactMap { peer in
          peers.watch.refusal(by: peer).map { (host: peer.name, reason: $0) }
        }
      },
      progress: { [layouts = replica.layouts] in layouts.status.progress },
      slowness: { [peers] in peers.slow.problems },
      refusedConnections: { [admission, budget, current] in
        admission.recentRefusals().flatMap { budget.problem(for: $0, current.value.configuration) }
      },
      recovery: { [layouts = replica.layouts] in
        layouts.moves.stalls + [layouts.status.colocatedCopiesProblem].compactMap(\.self)
      },
      rules: ruleNotices, ignoredLines: { [current] in current.value.configuration.ignoredLines })
  }

  /// Creates the notices that concern only one of the disks of `Disks=`.
  func makeDiskNotices() -> Notices {
    Notices(
      configuration: configurationRecord, store: store, stranded: stranded, joining: joining, incomplete: incomplete,
      levelFailure: levelFailure, isHealthy: { [health] in health.verdict == .healthy },
      progress: { [layouts = replica.layouts] in layouts.status.ownProgress },
      slowness: { [peers, current] in peers.slow.problems(ofDisk: current.value.configuration.nodeName) },
      recovery: { [layouts = replica.layouts] in layouts.moves.stalls })
  }

  func makeStatus(_ notices: Notices) -> OwnStatus {
    OwnStatus(
      version: version, startedAt: startedAt, store: store, health: health, admission: admission, notices: notices,
      layout: { [layouts = replica.layouts] in layouts.status.report }, repair: replica.repair.record, growth: growth,
      backups: backups)
  }

  func makeInfo(_ notices: Notices) -> NodeInfo {
    var status = makeStatus(notices)
    status.disks = { [disks] in disks.reports }
    status.outage = { [peers] in peers.watch.outage(of: $0) }
    return NodeInfo(
      ownStatus: status,
      clusterStatus: ClusterStatus(own: status, peers: peers, network: executors.network, host: current),
      reach: ClusterReach(replica.layouts, health), history: history,
      page: Page(digest: SHA256.digest), configurationExecutor: executors.externalCalls)
  }

  func makeAdmin(
    _ info: NodeInfo, _ notices: Notices, openFilesMax: Int,
    droppedLogLines: @escaping @Sendable () -> Int
  ) -> AdminConnection {
    let page = MetricsPage(
      version: version, startedAt: startedAt, openFilesMax: openFilesMax, current: current,
      configuration: configurationRecord, metrics: metrics, admission: admission, pipes: pipes, store: store,
      health: health,
      lastCheck: lastCheck, notices: notices, status: info.ownStatus,
      droppedLogLines: droppedLogLines, certificate: certificate)
    let take: @Sendable (AdminCommand) async throws(Failure) -> String = {
      [current, replica, disks] order throws(Failure) in
      switch order {
      case .disk(let order): return try await disks.submit(order)
      case .layout(let name, let lost):
        let candidates = [(current, replica)] + disks.servingDisks.map { ($0.parts.current, $0.parts.replica) }
        let member = candidates.first { current, _ in current.value.topology.ownMember != nil }?.1
        return try await (member ?? replica).commands.execute(name, lost: lost)
      }
    }
    return AdminConnection(
      health: health, notices: notices, metrics: page, nodeInfo: info, execute: take, current: current,
      access: access, certificate: certificate, logger: logger)
  }
}
