import KVLinux
import KVStore
import Logging

/// The node as a member of the cluster: it agrees with the other nodes on one layout, and stores values where that
/// layout places them.
///
/// The steps from a changed `[Peers]` to values in their new places:
/// 1. `Heartbeat` sends this host's desired members and its state to the other hosts. `PeerReports` stores their
///    reports.
/// 2. `LayoutWorker` proposes the next layout if `LayoutPlan` says that one is due and that this host is the proposer.
/// 3. `LayoutStore` votes on the proposal, writes the decided layout and puts it in force. The order of these steps
///    ensures that a key never has the owners of two layouts at the same time.
/// 4. `GroupMover` fetches the groups that this host is to own. It lists the keys of a majority of the present owners,
///    page by page, and determines each key's chosen value (`GroupSurvey`). `KeySync` runs a round where the owners
///    disagree, and fetches the bytes at the rate that `MovePace` allows.
/// 5. A group switches once a majority of its next owners has all of it, and so does every other next owner that
///    responds. An absent owner is waited for ten minutes. `GroupSweeper` then removes the copies that now belong to
///    others.
///
/// A disk is identified by its id. A host that returns with a different disk therefore changes the member list, and if
/// values have copies, no configuration file has to request that change.
package struct Replica: Sendable {
  package let layouts: LayoutStore
  /// The host's access keys and rules. An additional disk shares this instance with its host.
  package let settings: SettingsExchange
  package let settingsGate: SettingsGate
  /// The state that other hosts and disks have reported to this disk.
  package let reports: PeerReports
  package let peerRequests: PeerRequestHandler
  package let coordinator: Coordinator
  package let writes: Writes
  package let commands: LayoutCommands
  package let repair: RepairLoop
  /// This replica as one of its host's disks.
  package let member: HostMembers.Entry
  private let heartbeatWorker: Heartbeat
  /// The replica's background workers, each with its threads.
  package let workers: [PlacedWorker]
  private let executors: Executors

  /// Assembles the replica of one store. If `host` is given, this is one of that host's additional disks, and the host
  /// sends its heartbeats.
  package init(
    _ store: Store, _ current: CurrentCluster, _ stranded: StrandedValues, _ joining: PendingImports,
    _ peers: PeerClient,
    _ metrics: Metrics, _ executors: Executors, _ logger: Logger, beside host: HostMembers? = nil
  ) throws {
    settings = try host?.settings ?? SettingsExchange(SettingsCopy(store, current, logger), peers, store.clock)
    let layouts = try LayoutStore(
      store, current, stranded, joining, settings, peers.watch, peers.level, logger: logger, beside: host?.layouts)
    (self.layouts, reports, self.executors) = (layouts, layouts.reports, executors)
    settingsGate = SettingsGate(copy: settings.copy) { layouts.knownLayout != nil }
    coordinator = Self.makeCoordinator(layouts, current, store, peers, network: executors.network)
    writes = Writes(
      layouts: layouts, current: current, reports: reports, settings: settings, settingsGate: settingsGate,
      coordinator: coordinator)
    member = .init(layouts: layouts, backgroundTasks: coordinator.backgroundTasks, missed: coordinator.repairQueue)
    let members = host ?? HostMembers(member, current: current, reports: reports, settings: settings)
    peerRequests = PeerRequestHandler(
      writes, layouts: layouts, current: current, reports: reports, settings: settings, host: members)
    heartbeatWorker = Heartbeat(layouts: layouts, current: current, reports: reports, peerRequests: peerRequests)
    let proposer = LayoutProposer(
      layouts: layouts, current: current, reports: reports, store: store, peers: peers, peerRequests: peerRequests,
      network: executors.network)
    commands = LayoutCommands(layouts: layouts, current: current, reports: reports, proposer: proposer)
    let pace = MovePace(current, metrics) { metrics.countMoved(byteCount: $0) }
    let keys = KeySync(layouts: layouts, current: current, coordinator: coordinator, pace: pace)
    let (moves, sweeps) = (layouts.moves, layouts.sweeps)
    let mover = GroupMover(
      layouts: layouts, current: current, store: store, moves: moves, keys: keys, peerRequests: peerRequests,
      network: executors.network)
    repair = RepairLoop(coordinator, peerRequests.sharedDigests, layouts, current, metrics, executors, logger)
    var onNetwork: [any Worker] = [LayoutWorker(proposer, layouts: layouts, current: current, reports: reports)]
    if host == nil {
      let speedWatch = SpeedWatch(peers: peers, current: current, reports: reports, host: members, logger: logger)
      onNetwork = [heartbeatWorker] + onNetwork + [speedWatch, LeaseRenewal(exchange: settings)]
    }
    onNetwork += [any Worker](repeating: mover, count: GroupMover.concurrentGroupsMax)
    onNetwork += [
      GroupSweeper(
        layouts: layouts, current: current, reports: reports, sweeps: sweeps, acceptors: coordinator.acceptors,
        stranded: stranded, logger: logger),
      StallWatch(
        layouts: layouts, current: current, store: store, moves: moves, sweeps: sweeps, repair: repair.record,
        mover: mover),
    ]
    let uploadSweeper = UploadSweeper(store: store, peers: peers, current: current, network: executors.network)
    let placed: [PlacedWorker] = (onNetwork + repair.workers).map { (executors.network, $0) }
    workers = placed + [(executors.disk, uploadSweeper)]
  }

  private static func makeCoordinator(
    _ layouts: LayoutStore, _ current: CurrentCluster, _ store: Store, _ peers: PeerClient, network: IOExecutor
  ) -> Coordinator {
    let acceptors = Acceptors(
      layouts: layouts, current: current,
      registers: Registers(store.acceptor, store.groupFiles, store.records, store.votes), store: store, peers: peers,
      repairQueue: RepairQueue { layouts.knownLayout?.isReplicated == true })
    return Coordinator(
      acceptors: acceptors, layouts: layouts, current: current, store: store, network: network,
      backgroundTasks: peers.backgroundTasks)
  }

  /// Adopts another configuration, and compares its list with those of the other hosts at once.
  package func applyReloadedConfiguration() async {
    await layouts.applyReloadedConfiguration()
    await withTaskExecutorPreference(executors.network) { () async in await heartbeatWorker.sendToAll() }
  }
}
