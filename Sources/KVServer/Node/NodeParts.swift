import KVCore
import KVDialect
import KVLinux
import KVPage
import KVReplica
import KVStore
import KVWire
import Logging

/// The state that the services of a node share, and how each service is put together from what it uses. No service holds this.
struct NodeParts: Sendable {
  let version: String
  let logger: Logger
  let executors: Executors
  let budget: DescriptorBudget
  let store: Store
  let current: CurrentCluster
  let certificate: ServerCertificate
  let peers: PeerClient
  let replica: Replica
  let metrics = Metrics()
  let health = Health(ageMax: SelfCheck.interval * 3)
  let admission = Admission()
  let access = AccessControl()
  let pipes = PipePool()
  let configurationRecord = ConfigurationRecord()
  let joining = JoiningRecord()
  private let startedAt = Instant.now
  private let stranded = StrandedValues()
  private let incomplete: IncompleteValues
  private let growth = GrowthRecord()
  private let lastCheck: LastCheck
  private let history: History

  /// Opens the store and reads the layout. `Node.init` explains the parameters.
  init(
    _ configuration: Configuration, version: String, _ budget: DescriptorBudget, _ logger: Logger,
    stateDirectory: String?,
    _ executors: Executors, dial: @escaping PeerClient.Dialer
  ) throws {
    (self.version, self.logger, self.executors, self.budget) = (version, logger, executors, budget)
    store = try Self.store(configuration, stateDirectory, executors, keptOpenMax: budget.keptOpenMax)
    let current = CurrentCluster(Cluster(configuration))
    let certificate = try ServerCertificate(configuration.tls, logger)
    (self.current, self.certificate) = (current, certificate)
    peers = PeerClient(
      watch: PeerWatch(logger: logger), names: PeerNames(threads: executors.outside), metrics: metrics,
      backgroundTasks: BackgroundTasks(on: [executors.network] + executors.connections.executors),
      secret: { current.value.configuration.cluster.secret }, tls: { certificate.peerContext }, dial: dial)
    replica = try Replica(store, current, stranded, joining, peers, metrics, executors, logger)
    lastCheck = LastCheck(stateDirectory: stateDirectory, storeCreatedAtSeconds: store.dataDirectory.createdAtSeconds)
    history = History(metrics)
    incomplete = IncompleteValues(logger: logger)
  }

  private static func store(
    _ configuration: Configuration, _ stateDirectory: String?, _ executors: Executors, keptOpenMax: Int
  ) throws -> Store {
    do throws(StoreOpenError) {
      return try Store(
        path: configuration.dataDirectory, durability: configuration.durability,
        minimumFree: configuration.minimumFree, stateDirectory: stateDirectory, threads: executors.ofStore,
        closer: executors.closer, keptOpenMax: keptOpenMax)
    } catch {
      throw error.needsAdministrator ? StoreRefusal(description: "\(error)") : error
    }
  }

  func makeValueService() -> ValueService {
    let coordinator = replica.coordinator
    let relay = Relay(peers: peers, pipes: pipes, lanes: executors.relays)
    let own = LocalValues(
      store: store, transfers: executors.transfers, digestThreads: executors.digests,
      awaitFirstLayout: { [layouts = replica.layouts] in await layouts.awaitFounding() })
    return ValueService(
      current: current, own: own,
      shared: ReplicatedValues(
        own: own, coordinator: coordinator, writes: replica.writes, current: current, relay: relay),
      relay: relay, cached: CachedValues(coordinator: coordinator, relay: relay, health: health, logger: logger),
      listing: Listing(
        store: store, peers: peers, network: executors.network, decisions: coordinator, incomplete: incomplete),
      peerRequests: replica.peerRequests)
  }

  func makeNotices() -> Notices {
    Notices(
      configuration: configurationRecord, store: store, stranded: stranded, joining: joining, incomplete: incomplete,
      certificate: { [certificate] in certificate.notice },
      refusals: { [current, peers] in
        current.value.topology.otherPeers.compactMap { peer in
          peers.watch.refusal(by: peer).map { (host: peer.name, reason: $0) }
        }
      },
      progress: { [layouts = replica.layouts] in layouts.progress },
      slowness: { [peers, store] in peers.slow.problems(syncMicroseconds: store.syncs.usualMicroseconds) },
      ignoredLines: { [current] in current.value.configuration.ignoredLines })
  }

  func makeInfo(_ notices: Notices) -> NodeInfo {
    let status = OwnStatus(
      version: version, startedAt: startedAt, store: store, health: health, admission: admission, notices: notices,
      layout: { [layouts = replica.layouts] in layouts.report }, repair: replica.repair.record, growth: growth)
    return NodeInfo(
      own: status, all: ClusterStatus(own: status, peers: peers, network: executors.network), history: history,
      page: Page(digest: SHA256.digest))
  }

  func makeAdmin(
    _ info: NodeInfo, _ notices: Notices, openFilesMax: Int, droppedLogLines: @escaping @Sendable () -> Int
  ) -> AdminConnection {
    let page = MetricsPage(
      version: version, startedAt: startedAt, openFilesMax: openFilesMax, current: current,
      configuration: configurationRecord, metrics: metrics, admission: admission, pipes: pipes, store: store,
      health: health,
      lastCheck: lastCheck, repair: replica.repair.record, stranded: stranded, notices: notices, status: info.own,
      droppedLogLines: droppedLogLines, certificateEnd: { [certificate] in certificate.expiresAtSeconds })
    return AdminConnection(
      health: health, notices: notices, metrics: page, answers: info, orders: replica.orders, current: current,
      access: access, certificate: certificate)
  }

  func makeJoiningWorker(_ values: LargeValues) -> JoiningWorker {
    // What it brings counts as moved only where it arrives.
    let intake = Intake(
      current: current, values: values, pace: MovePace(current, metrics) { _ in },
      isAwaited: { [joining] in joining.isAwaited($0) })
    return JoiningWorker(
      store: store, current: current, intake: intake, record: joining, logger: logger,
      events: [replica.layouts.changes])
  }

  func makeSelfCheck(_ statusLine: StatusLine) -> SelfCheck {
    SelfCheck(
      store: store, health: health, metrics: metrics, lanes: executors.lanes, disk: executors.disk,
      probe: executors.probe, lackingRoomCount: { [record = replica.repair.record] in record.lackingRoomCount },
      tell: { ServiceManager.notify("WATCHDOG=1", "STATUS=\(statusLine.text($0))") })
  }

  /// What the node does for itself besides, and on which threads.
  func workers(_ joiningWorker: JoiningWorker, _ s3: S3Gateway) -> [PlacedWorker] {
    let (disk, network, pace) = (executors.disk, executors.network, SelfCheck.interval)
    let missed = replica.coordinator.missed
    return [
      (
        disk,
        QuarantineWatch(
          store: store, lastCheck: lastCheck, incomplete: incomplete, logger: logger, pace: pace,
          damaged: { missed.note($0) })
      ),
      (
        disk,
        // The first layout waits for the count.
        StrandedWatch(layouts: replica.layouts, stranded: stranded, logger: logger)
      ),
      (disk, joiningWorker),
      (disk, HorizonKeeper(votes: store.votes, logger: logger)),
      (disk, GrowthKeeper(store: store, record: growth)),
      (disk, CacheKeeper(store: store, current: current, pace: pace)),
      // Listings wait for it.
      (disk, IndexKeeper(store: store, logger: logger, pace: .seconds(1))),
      (executors.outside, certificate),
      (network, IdleConnections(pool: peers.pool, pace: pace)),
      (network, PeerProbe(peers: peers, current: current, network: network)),
      (network, HistoryKeeper(history: history, metrics: metrics)),
      (network, PartListCheck(values: s3.values, layouts: replica.layouts, peers: peers, logger: logger)),
      (network, LostParts(values: s3.values.singleFiles, acceptors: replica.coordinator.acceptors, logger: logger)),
      (network, UploadCollector(values: s3.values, metrics: metrics, logger: logger)),
    ]
  }
}
