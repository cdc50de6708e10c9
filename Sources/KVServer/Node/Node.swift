import KVCore
import KVDialect
import KVLinux
import KVPage
import KVReplica
import KVStore
import KVWire
import Logging
import Synchronization

/// A running kvnode: starts, reloads and stops its services. None of its components holds a reference to it.
package final class Node: Sendable {
  let parts: NodeParts
  private let adminAdmission = Admission()
  private let server: ConnectionServer
  private let localServer: ConnectionServer
  private let admin: AdminConnection
  private let selfCheck: SelfCheck
  private let statusLine: StatusLine
  private var disks: DiskSet { parts.disks }
  /// Holds the keeper between `prepare` and `work`.
  private let diskKeeper: Mutex<DiskKeeper?>
  var current: CurrentCluster { parts.current }
  private var logger: Logger { parts.logger }
  private var executors: Executors { parts.executors }

  /// Monitoring needs few connections, and a stuck monitor must not take descriptors away from clients.
  private static let adminLimits = Admission.Limits(clientsMax: 32, peersMax: 0)

  /// Opens the store and starts the threads, but serves nothing yet.
  ///
  /// - Parameters:
  ///   - configuration: The validated configuration.
  ///   - version: The version string of this build.
  ///   - level: The level that the node states. Simulations pass that of another release.
  ///   - openFilesMax: The process's limit on open descriptors.
  ///   - logger: The destination of all log messages. It must not block.
  ///   - droppedLogLines: Returns the number of lines that the logger has dropped.
  ///   - stateDirectory: If set, the node records its store there, so that it never serves another one instead.
  ///   - executors: The threads to use. If nil, the node creates its own.
  ///   - diskSystem: Finds the disks of `Disks=`.
  ///   - dial: Opens connections to other nodes.
  package init(
    _ configuration: Configuration, version: String, level: ProtocolLevel = .current, openFilesMax: Int,
    logger: Logger,
    droppedLogLines: @escaping @Sendable () -> Int = { 0 }, stateDirectory: String? = nil, executors: Executors? = nil,
    diskSystem: DiskSystem = DiskSystem(),
    dial: @escaping PeerClient.Dialer = Stream.connect
  ) throws {
    let parts = try NodeParts(
      configuration, version: version, level: level, DescriptorBudget(openFilesMax: openFilesMax), logger,
      stateDirectory: stateDirectory, executors ?? Executors(), dial: dial)
    self.parts = parts
    let (files, notices) = (parts.makeValueService(), parts.makeNotices())
    let info = parts.makeInfo(notices)
    let values = LargeValues(singleFiles: files, hosts: info.clusterStatus, quotaLedger: parts.ruleNotices.quotaLedger)
    let requests = RequestHandler(current: parts.current, values: values, node: info, peerRequests: files.peerRequests)
    parts.disks.setDataDirectory(requests)
    server = parts.makeServer(requests, isLocal: false)
    localServer = parts.makeServer(requests, isLocal: true)
    admin = parts.makeAdmin(info, notices, openFilesMax: openFilesMax, droppedLogLines: droppedLogLines)
    let statusLine = StatusLine(current: parts.current, status: info.ownStatus)
    self.statusLine = statusLine
    selfCheck = parts.makeSelfCheck(lanes: parts.executors.lanes, metrics: parts.metrics) {
      ServiceManager.notify("WATCHDOG=1", "STATUS=\(statusLine.text($0))")
    }
    diskKeeper = Mutex(try DiskKeeper(host: parts, info, diskSystem, parts.disks))
    warnOfFewConnections(configuration, openFilesMax)
    if let notice = parts.store.mountNotice { logger.warning("\(notice)") }
  }

  private func warnOfFewConnections(_ configuration: Configuration, _ openFilesMax: Int) {
    let clientsMax = parts.budget.limits(configuration).clientsMax
    guard clientsMax < configuration.limits.connectionsMax else { return }
    logger.warning(
      "fewer connections than MaxConnections= fit the limit of open files",
      metadata: ["connections": "\(clientsMax)", "open_files": "\(openFilesMax)"])
  }

  /// Runs `serve` and blocks the calling thread until it ends.
  package func run(
    _ sockets: [ListeningSocket], signals: Signals, watching files: ConfigurationFiles,
    reload: @escaping @Sendable () -> Reload, forceExit: @escaping @Sendable () -> Void
  ) {
    let watch = ConfigurationWatch(files, current, parts.configurationRecord, logger) { signals.requestReload() }
    executors.network.runToEnd {
      // This is not a child task, because a hanging file system must not keep the node from stopping.
      let watching = Task(executorPreference: self.executors.externalCalls) {
        var watch = watch
        await watch.run()
      }
      defer { watching.cancel() }
      await self.serve(sockets, signals: signals, reload: reload, forceExit: forceExit)
    }
  }

  /// The events that drive the main loop in `serve`.
  private enum Event: Sendable {
    case served
    case signal(Signals.Signal?)
    case reloaded(Reload)
    case drainEnded(Drain.Outcome)
    case upkeepEnded
  }

  /// Serves the sockets until a stop signal arrives, and then lets running transfers finish (`Drain`). A second
  /// stop signal ends them immediately. An interrupted transfer ends in a reset, so it never appears complete.
  ///
  /// `reload` reads the configuration again, or returns the reason why it is unusable. `forceExit` must end the
  /// process; it is called if a hung disk keeps this function from returning.
  private func serve(
    _ sockets: [ListeningSocket], signals: Signals, reload: @escaping @Sendable () -> Reload,
    forceExit: @escaping @Sendable () -> Void
  ) async {
    await prepare()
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
      var reloadTurn = ReloadLock()
      for await event in events {
        switch event {
        case .signal(.reload):
          ServiceManager.notify("RELOADING=1", "MONOTONIC_USEC=\(ServiceManager.monotonicMicroseconds)")
          if reloadTurn.requestRead() { addReload(to: &events, reload) }
        case .reloaded(let result):
          apply(result)
          if reloadTurn.finishRead() {
            addReload(to: &events, reload)
            continue
          }
          events.addTask(executorPreference: executors.network) { [parts] in
            await parts.replica.applyReloadedConfiguration()
            return .upkeepEnded
          }
          ServiceManager.notify("READY=1", "STATUS=\(statusLine.text(parts.health.verdict))")
        case .signal(.stop) where !isStopping:
          isStopping = true
          let drain = Drain(parts: parts, connections: server.connections, adminAdmission: adminAdmission)
          events.addTask(executorPreference: executors.network) { .drainEnded(await drain.run()) }
        case .signal(.stop), .drainEnded(.timedOut):
          logger.warning("transfers are cut off", metadata: ["connections": "\(parts.admission.servedCount)"])
          fallthrough
        case .served, .drainEnded(.finished):
          events.cancelAll()
          disks.exitIfShutdownHangs(on: executors.network, logger, forceExit)
        case .signal(nil), .drainEnded, .upkeepEnded: break
        }
        if case .signal(.some) = event {
          events.addTask(executorPreference: executors.network) { .signal(await signals.next()) }
        }
      }
    }
    await disks.close()
    await parts.replica.settings.copy.save()
    await parts.close()
    logger.info("stopped")
  }

  private func addReload(to events: inout TaskGroup<Event>, _ reload: @escaping @Sendable () -> Reload) {
    events.addTask(executorPreference: executors.externalCalls) { [parts] in
      .reloaded(parts.certificate.adopt(reload()))
    }
  }

  /// The store of the node's data directory.
  package var store: Store { parts.store }

  /// Executes a `kvctl disk` or `kvctl layout` command, and returns the text for kvctl to print.
  package func apply(_ command: AdminCommand) async throws(Failure) -> String { try await admin.execute(command) }

  /// Serves the sockets until the process stops, without running any background work.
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
        listening: socket, current: current, admission: parts.admission, metrics: parts.metrics,
        limits: { [parts] in parts.budget.limits($0.configuration) },
        lanes: executors.connections,
        logger: logger, serve: { [server] in await server.connection($0, $1) })
    case .admin:
      Listener(
        listening: socket, current: current, admission: adminAdmission, metrics: parts.metrics,
        limits: { _ in Self.adminLimits },
        lanes: executors.connections, logger: logger, serve: { [admin] in await admin.serve($0, $1) })
    }
  }

  /// Determines the health and the free space, and opens the disks, before anything is served.
  package func prepare() async {
    await selfCheck.begin()
    var keeper = diskKeeper.withLock { $0.take() }
    await keeper?.prepare()
    diskKeeper.withLock { [keeper] in $0 = keeper }
  }

  /// Runs the node's background work until the task is cancelled.
  package func work() async {
    await withDiscardingTaskGroup { group in
      group.addTask(executorPreference: executors.network) { [localServer, parts] in
        await localServer.serve(parts.peers.local, on: parts.executors.connections, parts.budget)
      }
      group.addTask(executorPreference: executors.network) {
        // The keeper is moved out, because a remaining copy would keep disks open.
        var keeper = self.diskKeeper.withLock { $0.take() }
        await keeper?.run()
      }
      await parts.work(server.requests.values, selfCheck, and: parts.hostWorkers(server.requests.values))
    }
  }

  /// Serves a connection that was accepted elsewhere, to its end.
  package func serve(_ socket: consuming Socket) async {
    let cluster = current.value
    guard let place = parts.admission.acquirePermit(parts.budget.limits(cluster.configuration)) else { return }
    await server.connection(Stream(socket, idleTimeout: cluster.limits.idleTimeout), place)
  }

  /// Adopts another configuration, as a reload does.
  package func apply(_ configuration: Configuration) async {
    adopt(configuration)
    await parts.replica.applyReloadedConfiguration()
  }

  private func apply(_ result: Reload) {
    switch result {
    case .loaded(let configuration):
      adopt(configuration)
      parts.configurationRecord.recordLoad()
    case .refused(let reason): parts.configurationRecord.recordRefusal(reason)
    }
  }

  private func adopt(_ configuration: Configuration) {
    let hasDisks = !configuration.diskPatterns.isEmpty || !disks.reports.disks.isEmpty
    let old = current.replace(
      by: hasDisks || parts.store.features.mayHaveVersions ? configuration.withSelfAsDefaultPeer : configuration)
    disks.noteReload()
    let cluster = current.value
    parts.peers.clear()
    for change in configuration.access.tokens.changes(since: old.access.tokens) {
      logger.record(
        change, by: AdministrativeChange.Author(tokenName: nil, address: "file", host: configuration.nodeName))
    }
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
