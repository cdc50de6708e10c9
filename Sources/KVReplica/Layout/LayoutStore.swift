import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// One disk's knowledge of the cluster's layout: the layout in force, the disk's votes on the next one, and the recent
/// reports of the other hosts.
package final class LayoutStore: Sendable {
  package struct State {
    package var file: LayoutFile.Contents { didSet { writtenAddresses = nil } }
    /// The file's addresses in the form that heartbeats use, computed on first use.
    var writtenAddresses: [HostAddress]?
    var acceptor: LayoutAcceptor
    /// The layout under which peers are answered. It is updated last, when no operation that began under the previous
    /// layout is in flight.
    var answering: Layout?
    /// Why this host cannot switch to the newest layout.
    var obstacle = ErrorLogThrottle()
    /// Why the file `layout` cannot be written.
    var unwritable = ErrorLogThrottle()
    /// Why the file `former` cannot be written.
    var unsavedLists = ErrorLogThrottle()
    /// Why the contents of a group cannot be reported to peers.
    package var unreadable = ErrorLogThrottle()
    /// The last host whose copy a write waited for in vain, and the time until which that is reported.
    var missedSpread: (host: String, end: Instant)?
    /// The peer list whose nodes have all been contacted, and the nodes that did not respond.
    package var asked: (peers: [Peer], silent: [String])?
    /// This host's desired members at the time when all other hosts were last asked for theirs.
    var compared: DesiredMembers?
    /// Whether the disk has kept the values of a backup, and has not compared them with the other owners' yet.
    var needsComparison = false
    /// The disk's size and free space, as heartbeats report them.
    package var space = DiskSpace(mebibytes: 1)
    /// Whether the last self-check failed.
    package var isFailing = false
    var leaving: Set<Int> = []
    var overdue: Set<Int> = []
  }

  let current: CurrentCluster
  let store: Store
  /// The id by which the cluster knows this disk.
  var ownDisk: DiskID { store.disk }
  private let stranded: StrandedValues
  private let watch: PeerWatch
  let level: ClusterLevel
  /// The layout store of the host's data directory, if this is an additional disk.
  let host: LayoutStore?
  /// The values from before the first layout that have not been imported into the cluster yet.
  let joining: PendingImports
  /// The host's access keys and rules.
  let settings: SettingsExchange
  let logger: Logger
  /// Whether the disk had no values when the node started.
  package let wasEmptyAtStartup: Bool
  package let state: Mutex<State>
  let foundingState: Mutex<Founding.State>
  package let moves: MoveTracker
  package let sweeps: SweepQueue
  /// The time after which this disk no longer waits to hear from other hosts before it votes, so that hung peers cannot
  /// block it.
  let initialContactDeadline = Instant.after(.seconds(10))
  let reports: PeerReports
  /// Signalled when the layout, the configuration or the set of silent hosts changes, and when the disk loses or
  /// regains its vote.
  package let changes = Event()
  /// Signalled when the store may be able to accept writes again after a vote on the first layout.
  let holdChanged = Event()

  /// Reads the disk's file `layout`, and puts the recorded layout in force. For an additional disk, `host` is the
  /// layout store of the data directory.
  init(
    _ store: Store, _ current: CurrentCluster, _ stranded: StrandedValues, _ joining: PendingImports,
    _ settings: SettingsExchange, _ watch: PeerWatch, _ level: ClusterLevel, logger: Logger, beside host: LayoutStore?
  )
    throws
  {
    let path = current.value.configuration.dataDirectory
    var file: LayoutFile.Contents
    do throws(LayoutFile.Unusable) { file = try LayoutFile.read(in: store.dataDirectory.root, path) } catch {
      throw StoreRefusal(description: error.description)
    }
    file.record.buildOwnerTables(like: host?.knownLayout)
    (self.store, self.host) = (store, host)
    (self.current, self.watch, self.level) = (current, watch, level)
    (self.stranded, self.joining, self.settings) = (stranded, joining, settings)
    self.logger = logger
    if store.features.mayHaveVersions { settings.copy.noteVersions() }
    // The disks may be older than the data directory, for example after the system was reinstalled.
    if host == nil, file.record.known == nil, !current.value.configuration.diskPatterns.isEmpty {
      settings.copy.markUnknownIfEmpty()
    }
    // Undo the move to `joining/` for a first layout that did not come into force before the process ended.
    if file.record.known == nil { try store.joining.moveValuesBackFromJoining() }
    // The waiting values are counted later.
    if try !store.holdingDirectories.groups(in: StoreName.joining).isEmpty { joining.recordAddedValues(count: 1) }
    wasEmptyAtStartup = try !store.groupFiles.hasValues()
    reports = PeerReports(
      ownDisk: store.disk, rememberedDisks: file.remembered, isWithheld: store.votes.record.isWithheld,
      beside: host?.reports
    )
    state = Mutex(State(file: file, acceptor: LayoutAcceptor(file.record, horizon: store.votes.ignoredRoundCounterMax)))
    foundingState = Mutex(Founding.State(isMarkedAlone: try store.joining.isMarkedStandalone()))
    moves = MoveTracker(progressChanged: reports.reportsChanged, logger: logger)
    sweeps = SweepQueue(FormerMemberLists(FormerListsFile(in: store.dataDirectory.root), before: file.record.known))
    if let layout = file.record.known {
      activate(layout, file, state.withLock { $0.acceptor })
    } else if foundingState.withLock({ $0.isMarkedAlone }) {
      current.enterStandaloneMode()
    }
    founding.updateStandaloneWhileLocked()
    if file.record.known == nil, let layout = file.record.layout { founding.holdChanges(until: layout) }
  }

  package var founding: Founding { Founding(layouts: self) }
  package var status: LayoutStatus { LayoutStatus(layouts: self) }
  package var voter: LayoutVoter { LayoutVoter(layouts: self) }

  /// The layout in force.
  package var knownLayout: Layout? { state.withLock { $0.file.record.known } }

  /// This disk's record of the decided layout and of the latest layout that it has accepted.
  package var record: LayoutAcceptor.Record { state.withLock { $0.file.record } }

  /// Whether this is one of the disks of `Disks=`.
  var isAdditionalDisk: Bool { MemberName.disk(of: current.value.configuration.nodeName) > 0 }

  /// Returns the epoch of a group, or nil while the epoch is changing.
  package func epoch(of group: Int) -> UInt64? {
    state.withLock { state in
      let epoch = state.file.record.known?.groups[group].epoch
      return epoch == state.answering?.groups[group].epoch ? epoch : nil
    }
  }

  /// This disk's state, as heartbeats report it to the other nodes.
  var hello: Hello {
    let cluster = current.value
    let (record, synced, addresses) = state.withLock { state in
      let addresses =
        state.writtenAddresses ?? state.file.addresses.map { HostAddress(name: $0.name, address: "\($0.address)") }
      state.writtenAddresses = addresses
      return (state.file.record, moves.synced, addresses)
    }
    let known = record.known
    let total = store.usage.total
    let valueCount = total.shardCount == Slot.groupCount ? UInt64(total.count.values) : nil
    let isAlone = cluster.topology.isStandalone
    var hello = Hello(
      name: cluster.configuration.nodeName, disk: ownDisk, process: reports.processID,
      progress: store.votes.progress(accepted: record.accepted),
      cluster: known?.cluster, version: known?.version ?? 0, desired: cluster.desiredMembers,
      // A first layout must wait until the values that belong to other hosts under the peer list have been counted.
      valueCount: known != nil || isAlone || stranded.last != nil ? valueCount : nil,
      // Values that a host has stored on its own may belong to any host.
      misplacedValueCount: isAlone ? valueCount ?? 0 : UInt64(stranded.last?.total ?? 0), synced: Array(synced),
      hasCheckedLeftoverValues: sweeps.isEmpty, addresses: addresses)
    hello.groupsWithoutSpace = moves.groupsLackingSpace.subtracting(synced).sorted { $0.group < $1.group }
    (hello.space, hello.leavingDiskNumbers, hello.overdueDiskNumbers) = state.withLock {
      ($0.space, $0.leaving, $0.overdue)
    }
    hello.isUnwritable = isUnwritable
    return hello
  }

  var isUnwritable: Bool { state.withLock { $0.isFailing || $0.unwritable.text != nil } }

  /// The plan for the next layout, derived from the current state and the latest reports.
  var plan: LayoutPlan {
    let known = knownLayout
    return LayoutPlan(
      known: known, ownHeartbeat: hello, heartbeats: reports.recent(),
      longAbsentDisks: reports.longSilentDisks(of: known?.members.map(\.disk) ?? []), digest: MD5.digest)
  }

  /// The hosts that did not respond when all hosts were last contacted.
  var silentHosts: Set<String> { watch.silentNames }

  /// A host that has been heard from within this time cannot be given up.
  static let livenessWindow = Duration.seconds(LayoutReport.recentHeartbeatSeconds)

  /// Whether peers have reported an address for a host of the layout whose address this node does not know.
  var lacksAddress: Bool {
    let topology = current.value.topology
    let lacking = (topology.layout?.members ?? []).filter { $0.diskNumber == 0 }.map(\.name).filter {
      topology.peer(named: $0) == nil
    }
    return !reportedAddresses(of: Set(lacking)).isEmpty
  }

  /// Records that all nodes of the peer list have been contacted, and which did not respond.
  package func recordRound(_ cluster: Cluster, silent: [String]) {
    watch.silentNames = Set(silent)
    let hasChanged = state.withLock { state in
      defer { state.asked = (cluster.configuration.peers, silent) }
      state.compared = cluster.desiredMembers
      return state.asked?.silent != silent
    }
    if hasChanged { changes.signal() }
  }

  /// Records a member's report. Returns the remembered progress of its disk if that disk has since been rolled back.
  package func recordReport(_ hello: Hello, by way: PeerReports.Origin) -> DiskProgress? {
    reports.receive(hello, isMember: isMember(hello), by: way)
  }

  func isMember(_ hello: Hello) -> Bool {
    let record = record
    return [record.known, record.layout].contains { layout in
      layout?.members.contains { $0.disk == hello.disk && $0.name == hello.name } ?? false
    }
  }

  /// Records that another host remembers this disk in a later state. Returns true if that newly reveals a restore; the
  /// caller must then call `withholdVotes`.
  func noteRestored(_ remembered: DiskProgress) -> Bool {
    // The response may be late, in which case the disk has progressed further since.
    let history = store.votes.progress(accepted: record.accepted)
    return remembered.isPlausible && !history.canBeSuccessorOf(remembered) && reports.noteRestored(remembered)
  }

  /// Records on the disk that its votes are withheld, so that the next process withholds them too.
  func withholdVotes() async {
    logger.warning(
      "the data directory is older than other hosts remember it, so its votes do not count until all have been asked")
    await store.withholdVotes()
    changes.signal()
  }

  /// The reason why this disk must not vote, or nil. A restore does not count before the disk knows a layout, because
  /// all other hosts must agree again to anything that it has helped to decide.
  package var reasonNotVoting: PeerReports.ReasonNotVoting? {
    let reasonNotVoting = reports.reasonNotVoting
    if case .restored? = reasonNotVoting, knownLayout == nil { return nil }
    return reasonNotVoting
  }

  /// Whether the disk was restored from a backup, and has no vote yet.
  var isRestored: Bool { if case .restored? = reasonNotVoting { true } else { false } }

  /// The recent reports of all members, including this one.
  var hellos: [Hello] { reports.recent() + [hello] }

  /// Whether the other hosts have been contacted, and not all of them were silent.
  private var hasHeardFromPeers: Bool {
    guard let asked = state.withLock({ $0.asked }) else { return false }
    if asked.silent.allSatisfy({ MemberName.disk(of: $0) > 0 }) { return true }
    let host = current.value.topology.hostName
    return reports.hasReportedLately { $0.host != host }
  }

  /// Whether this disk may vote. It may not before the other hosts have had a chance to detect a restore, if it is a
  /// copy of another data directory, or while an outdated host makes this one pause.
  package var mayVote: Bool {
    reasonNotVoting == nil && (Instant.now > initialContactDeadline || hasHeardFromPeers) && isReachableByPeers
      && level.reasonToPause == nil
  }

  /// Whether the other hosts reach this process at the address that they have for this host.
  var isReachableByPeers: Bool { reports.hasBeenReachedByPeer || knownLayout.map(reports.isReachableByPeers) ?? true }

  /// Returns the addresses that peers have reported for the named hosts, the latest report first.
  func reportedAddresses(of names: Set<String>) -> [Peer] {
    guard !names.isEmpty else { return [] }
    return reports.all.flatMap(\.hello.addresses).filter { names.contains($0.name) }.compactMap { host in
      (try? PeerAddress(parsing: host.address)).map { Peer(name: host.name, address: $0) }
    }
  }
}
