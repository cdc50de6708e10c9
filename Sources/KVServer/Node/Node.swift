import KVCore
import KVDialect
import KVLinux
import KVPage
import KVReplica
import KVStore
import KVWire
import Logging

/// One kvnode: makes its parts, gives each what it uses, starts and stops them. No part holds it.
package final class Node: Sendable {
  private let logger: Logger
  private let executors: Executors
  let current: CurrentCluster
  let admission = Admission()
  private let adminAdmission = Admission()
  let peers: PeerClient
  let pipes = PipePool()
  private let store: Store
  private let serve: ConnectionServer
  private let s3: S3Gateway
  private let admin: AdminConnection
  private let selfCheck: SelfCheck
  private let metrics: Metrics
  private let health: Health
  private let statusLine: StatusLine
  private let configurationRecord: ConfigurationRecord
  private let lastCheck: LastCheck
  private let budget: DescriptorBudget
  let replica: Replica
  private let certificate: ServerCertificate
  private let stranded = StrandedValues()
  private let history: History
  private let growth = GrowthRecord()
  private let joining = JoiningRecord()
  private let joiningWorker: JoiningWorker

  /// Monitors keep few connections; a stuck one must not take descriptors from clients.
  private static let adminLimits = Admission.Limits(clientsMax: 32, peersMax: 0)

  /// Opens the store and starts the threads; serves nothing yet.
  ///
  /// - Parameters:
  ///   - configuration: The checked configuration.
  ///   - version: What this build calls itself.
  ///   - openFilesMax: How many descriptors the process may have.
  ///   - logger: Where all that is to be told goes. It must not block.
  ///   - droppedLogLines: How many lines it has had to drop.
  ///   - stateDirectory: Where the node remembers its store, so that it serves no other in its place; nil to remember
  ///     nothing.
  ///   - executors: The threads; its own where none are given.
  ///   - dial: What makes connections to other nodes.
  package init(
    _ configuration: Configuration, version: String, openFilesMax: Int, logger: Logger,
    droppedLogLines: @escaping @Sendable () -> Int = { 0 }, stateDirectory: String? = nil, executors: Executors? = nil,
    dial: @escaping PeerClient.Dialer = Stream.connect
  ) throws {
    let interval = SelfCheck.interval
    let startedAt = Instant.now
    let executors = try executors ?? Executors()
    budget = DescriptorBudget(openFilesMax: openFilesMax)
    let store = try Self.store(configuration, stateDirectory, executors, keptOpenMax: budget.keptOpenMax)
    let current = CurrentCluster(Cluster(configuration))
    let metrics = Metrics()
    let health = Health(ageMax: interval * 3)
    certificate = try ServerCertificate(configuration.tls, logger)
    let peers = Self.peers(current, certificate, metrics, executors, logger, dial)
    let record = ConfigurationRecord()
    replica = try Replica(store, current, stranded, joining, peers, metrics, executors, logger)
    let notices = Notices(
      configuration: record, store: store, stranded: stranded, joining: joining,
      certificate: { [certificate] in certificate.notice },
      refusals: {
        current.value.topology.otherPeers.compactMap { peer in
          peers.watch.refusal(by: peer).map { (host: peer.name, reason: $0) }
        }
      },
      progress: { [replica] in replica.layouts.progress })
    let lastCheck = LastCheck(stateDirectory: stateDirectory)
    let status = OwnStatus(
      version: version, startedAt: startedAt, store: store, health: health, admission: admission, notices: notices,
      layout: { [replica] in replica.layouts.report }, repair: replica.repair.record,
      growth: growth)
    let access = AccessControl()
    history = History(metrics)
    let relay = Relay(peers: peers, pipes: pipes, lanes: executors.relays)
    let listing = Listing(
      store: store, peers: peers, network: executors.network, decisions: replica.coordinator)
    let cached = CachedValues(coordinator: replica.coordinator, relay: relay, health: health, logger: logger)
    let values = Self.values(current, store, replica, relay, cached, listing, executors)
    let sender = AnswerSender(own: values.own, relay: relay)
    let handler = RequestHandler(
      current: current, values: values,
      node: NodeInfo(
        own: status, all: ClusterStatus(own: status, peers: peers, network: executors.network), history: history,
        page: Page(digest: SHA256.digest)),
      peerRequests: replica.peerRequests)
    joiningWorker = JoiningWorker(
      store: store, current: current,
      // What it brings counts as moved only where it arrives.
      intake: Intake(
        current: current, values: values, pace: MovePace(current, metrics) { _ in },
        isAwaited: { [joining] in joining.isAwaited($0) }),
      record: joining, logger: logger, pace: .milliseconds(500))
    let requests = RequestLog(metrics: metrics, current: current, logger: logger)
    s3 = S3Gateway(values: values, sender: sender, access: access, lanes: executors.relays, record: requests)
    serve = ConnectionServer(
      requests: handler, sender: sender, record: requests, access: access, certificate: certificate, s3: s3)
    admin = AdminConnection(
      health: health, notices: notices,
      metrics: MetricsPage(
        version: version, startedAt: startedAt, openFilesMax: openFilesMax, current: current, configuration: record,
        metrics: metrics, admission: admission, pipes: pipes, store: store, health: health, lastCheck: lastCheck,
        repair: replica.repair.record, stranded: stranded, notices: notices, droppedLogLines: droppedLogLines,
        certificateEnd: { [certificate] in certificate.expiresAtSeconds }),
      answers: handler.node, orders: replica.orders,
      current: current, access: access, certificate: certificate)
    let statusLine = StatusLine(
      current: current, store: store, health: health, admission: admission, notices: notices)
    selfCheck = SelfCheck(
      store: store, health: health, metrics: metrics, lanes: executors.lanes, disk: executors.disk,
      probe: executors.probe,
      tell: { ServiceManager.notify("WATCHDOG=1", "STATUS=\(statusLine.text($0))") })
    (self.logger, self.executors, self.current, self.peers, self.store) = (logger, executors, current, peers, store)
    (self.metrics, self.health, self.statusLine) = (metrics, health, statusLine)
    (configurationRecord, self.lastCheck) = (record, lastCheck)
    warnOfFewConnections(configuration.limits, openFilesMax)
    if let notice = store.mountNotice { logger.warning("\(notice)") }
  }

  private static func values(
    _ current: CurrentCluster, _ store: Store, _ replica: Replica, _ relay: Relay, _ cached: CachedValues,
    _ listing: Listing, _ executors: Executors
  ) -> ValueService {
    let own = LocalValues(
      store: store, transfers: executors.transfers, arrivals: executors.arrivals,
      awaitFirstLayout: { [layouts = replica.layouts] in await layouts.awaitFounding() })
    return ValueService(
      current: current, own: own,
      shared: ReplicatedValues(
        own: own, coordinator: replica.coordinator, writes: replica.writes, current: current, relay: relay),
      relay: relay, cached: cached, listing: listing, peerRequests: replica.peerRequests)
  }

  private static func peers(
    _ current: CurrentCluster, _ certificate: ServerCertificate, _ metrics: Metrics, _ executors: Executors,
    _ logger: Logger,
    _ dial: @escaping PeerClient.Dialer
  ) -> PeerClient {
    PeerClient(
      watch: PeerWatch(logger: logger), names: PeerNames(threads: executors.outside), metrics: metrics,
      errands: Errands(on: [executors.network] + executors.connections.executors),
      secret: { current.value.configuration.cluster.secret }, tls: { certificate.peerContext }, dial: dial)
  }

  private static func store(
    _ configuration: Configuration, _ stateDirectory: String?, _ executors: Executors, keptOpenMax: Int
  ) throws -> Store {
    do throws(StoreOpenError) {
      return try Store(
        path: configuration.dataDirectory, durability: configuration.durability,
        minimumFree: configuration.minimumFree, stateDirectory: stateDirectory, threads: executors.disk,
        syncThreads: executors.sync,
        closer: executors.closer, keptOpenMax: keptOpenMax)
    } catch {
      throw error.needsAdministrator ? StoreRefusal(description: "\(error)") : error
    }
  }

  private func warnOfFewConnections(_ limits: Limits, _ openFilesMax: Int) {
    let clientsMax = budget.limits(connectionsMax: limits.connectionsMax).clientsMax
    guard clientsMax < limits.connectionsMax else { return }
    logger.warning(
      "fewer connections than MaxConnections= fit the limit of open files",
      metadata: ["connections": "\(clientsMax)", "open_files": "\(openFilesMax)"])
  }

  /// `serve` for a thread that has nothing else to do.
  package func run(
    _ sockets: [ListeningSocket], signals: Signals, reload: @escaping @Sendable () -> Reload
  ) {
    executors.network.runToEnd { await self.serve(sockets, signals: signals, reload: reload) }
  }

  private enum Event: Sendable {
    case served
    case signal(Signals.Signal?)
    case reloaded(Reload)
    case drainEnded(IOExecutor.Wakeup)
    case upkeepEnded
  }

  /// Serves the sockets until a signal says stop, then lets running transfers finish within `DrainTimeout=`;
  /// a second stop signal ends them at once. What is cut off ends in a reset, never as if it were complete.
  ///
  /// `reload` reads the configuration anew, or says why it cannot be used.
  package func serve(
    _ sockets: [ListeningSocket], signals: Signals, reload: @escaping @Sendable () -> Reload
  ) async {
    await selfCheck.begin()
    await withTaskGroup(of: Event.self) { events in
      events.addTask {
        await self.listen(sockets)
        return .served
      }
      events.addTask(executorPreference: executors.network) {
        await self.work()
        return .upkeepEnded
      }
      ServiceManager.notify("READY=1")
      events.addTask(executorPreference: executors.network) { .signal(await signals.next()) }
      var isStopping = false
      var reloadTurn = ReloadTurn()
      for await event in events {
        switch event {
        case .signal(.reload):
          ServiceManager.notify("RELOADING=1", "MONOTONIC_USEC=\(ServiceManager.monotonicMicroseconds)")
          if reloadTurn.asked() { addReload(to: &events, reload) }
        case .reloaded(let result):
          take(result)
          if reloadTurn.ended() {
            addReload(to: &events, reload)
            continue
          }
          events.addTask(executorPreference: executors.network) { [replica] in
            await replica.reloaded()
            return .upkeepEnded
          }
          ServiceManager.notify("READY=1", "STATUS=\(statusLine.text(health.verdict))")
        case .signal(.stop) where !isStopping:
          isStopping = true
          beginDrain()
          let deadline = Instant.after(current.value.limits.drainTimeout)
          events.addTask(executorPreference: executors.network) { .drainEnded(await self.drain(until: deadline)) }
        case .signal(.stop), .drainEnded(.timedOut):
          logger.warning("transfers are cut off", metadata: ["connections": "\(admission.servedCount)"])
          events.cancelAll()
        case .served: events.cancelAll()
        case .signal(nil), .drainEnded, .upkeepEnded: break
        }
        if case .signal(.some) = event {
          events.addTask(executorPreference: executors.network) { .signal(await signals.next()) }
        }
      }
    }
    // It has the record, and that has it.
    joining.setTaker(nil)
    close()
    logger.info("stopped")
  }

  private func addReload(to events: inout TaskGroup<Event>, _ reload: @escaping @Sendable () -> Reload) {
    events.addTask(executorPreference: executors.outside) { [certificate] in .reloaded(certificate.take(reload())) }
  }

  /// Leaves the data directory in order. Nothing is served after this.
  private func close() {
    replica.layouts.saveHistories()
    do throws(SystemError) { try store.close() } catch {
      // The next start goes on from what was written before.
      logger.warning("the data directory's file 'node' cannot be written: \(error)")
    }
  }

  /// Serves the sockets alone, until the process stops.
  func listen(_ sockets: [ListeningSocket]) async {
    await withDiscardingTaskGroup { listeners in
      for socket in sockets {
        let listener = listener(socket)
        listeners.addTask(executorPreference: executors.network) { await listener.run() }
      }
    }
  }

  private func listener(_ socket: ListeningSocket) -> Listener {
    switch socket.role {
    case .client:
      Listener(
        listening: socket, current: current, admission: admission, metrics: metrics,
        limits: { [budget] in budget.limits(connectionsMax: $0.limits.connectionsMax) }, lanes: executors.connections,
        logger: logger, serve: { [serve] in await serve.connection($0, $1) })
    case .admin:
      Listener(
        listening: socket, current: current, admission: adminAdmission, metrics: metrics,
        limits: { _ in Self.adminLimits },
        lanes: executors.connections, logger: logger, serve: { [admin] in await admin.serve($0, $1) })
    }
  }

  /// Does what the node does for itself, until the task is cancelled.
  package func work() async {
    joining.setTaker { [joiningWorker] in await joiningWorker.takeFirst($0) }
    await withDiscardingTaskGroup { group in
      group.addTask(executorPreference: executors.network) { [selfCheck] in
        await selfCheck.run(SelfCheck.interval, .system)
      }
      group.addTask(executorPreference: executors.network) { [replica] in await replica.run() }
      for (threads, worker) in workers {
        group.addTask(executorPreference: threads) {
          var worker = worker
          await worker.run(.system)
        }
      }
    }
  }

  /// Serves a connection that was accepted elsewhere, to its end.
  package func serve(_ socket: consuming Socket) async {
    let cluster = current.value
    guard let place = admission.enter(budget.limits(connectionsMax: cluster.limits.connectionsMax)) else { return }
    await serve.connection(Stream(socket, idleTimeout: cluster.limits.idleTimeout), place)
  }

  /// Takes up another configuration, as after a reload.
  package func take(_ configuration: Configuration) async {
    adopt(configuration)
    await replica.reloaded()
  }

  /// What the node does for itself besides, and on which threads.
  private var workers: [(threads: IOExecutor, worker: any Worker)] {
    let (disk, network, pace) = (executors.disk, executors.network, SelfCheck.interval)
    let missed = replica.coordinator.missed
    return [
      (
        disk,
        QuarantineWatch(store: store, lastCheck: lastCheck, logger: logger, pace: pace, damaged: { missed.note($0) })
      ),
      (
        disk,
        // The first layout waits for the count.
        StrandedWatch(
          store: store, current: current, stranded: stranded, logger: logger, pace: .seconds(1),
          isSettled: { [layouts = replica.layouts] in layouts.isSwept })
      ),
      (disk, joiningWorker),
      (disk, HorizonKeeper(votes: store.votes, logger: logger)),
      (disk, GrowthKeeper(store: store, record: growth)),
      (disk, StaleUploads(store: store)),
      (disk, CacheKeeper(store: store, current: current, pace: pace)),
      // Listings wait for it.
      (disk, IndexKeeper(store: store, logger: logger, pace: .seconds(1))),
      (executors.outside, certificate),
      (network, IdleConnections(pool: peers.pool, pace: pace)),
      (network, PeerProbe(peers: peers, current: current, network: network)),
      (network, HistoryKeeper(history: history, metrics: metrics)),
      (network, ExpiredUploads(s3: s3, current: current, metrics: metrics, logger: logger)),
    ]
  }

  private func beginDrain() {
    logger.info("stopping", metadata: ["connections": "\(admission.servedCount)"])
    executors.interruptWaits()
  }

  /// Asks the service manager for time, second by second, until the deadline or until all is served.
  private func drain(until deadline: Instant) async -> IOExecutor.Wakeup {
    let step = Duration.seconds(1)
    while Instant.now < deadline {
      ServiceManager.notify(
        "STOPPING=1", "EXTEND_TIMEOUT_USEC=5000000",
        "STATUS=Stopping: \(Self.finishing(admission.servedCount))")
      let wakeup = await IOExecutor.current.wait(until: min(deadline, .after(step)))
      guard wakeup == .timedOut else { return wakeup }
    }
    return .timedOut
  }

  private static func finishing(_ connectionCount: Int) -> String {
    "\(Counted(connectionCount, "connection is", "connections are")) finishing"
  }

  private func take(_ result: Reload) {
    switch result {
    case .loaded(let configuration):
      adopt(configuration)
      configurationRecord.loaded()
    case .refused(let reason): configurationRecord.refused(reason)
    }
  }

  private func adopt(_ configuration: Configuration) {
    let old = current.replace(by: configuration)
    let cluster = current.value
    peers.clear()
    for (key, isChanged) in [
      ("Listen", old.listen != configuration.listen),
      ("AdminListen", old.adminListen != configuration.adminListen),
      ("DataDirectory", old.dataDirectory != configuration.dataDirectory),
      ("Durability", old.durability != configuration.durability),
      ("MinFree", old.minimumFree != configuration.minimumFree),
    ] where isChanged {
      let exception = key.hasSuffix("Listen") ? ", unless systemd opens the port (kvnode.socket)" : ""
      logger.warning("\(key)= takes effect at the next start\(exception)")
    }
    logger.info(
      "configuration reloaded",
      metadata: ["peers": "\(configuration.peers.count)", "fingerprint": "\(cluster.topology.fingerprint)"])
  }
}
