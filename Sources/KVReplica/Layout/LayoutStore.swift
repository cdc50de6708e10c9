import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import Logging
import Synchronization

/// What this node knows of the cluster's layout: what is in force, how its disk has voted, and what the other hosts have
/// told lately.
package final class LayoutStore: Sendable {
  package struct State {
    package var file: LayoutFile.Contents { didSet { writtenAddresses = nil } }
    /// The file's addresses as greetings have them, once one has needed them.
    var writtenAddresses: [HostAddress]?
    var acceptor: LayoutAcceptor
    /// The layout by which others are answered. It is the last to change: nothing is under way any more by then that began
    /// under the one before.
    var answering: Layout?
    /// Why this host cannot switch to the newest layout.
    var obstacle = RepeatedError()
    /// Why the file `layout` cannot be written.
    var unwritable = RepeatedError()
    /// Why the file `former` cannot be written.
    var unsavedLists = RepeatedError()
    /// Why others cannot be told what the disk holds of a group.
    package var unreadable = RepeatedError()
    /// The last host that a write has waited for in vain, and until when that is reported.
    var missedSpread: (host: String, end: Instant)?
    /// The peer list whose nodes have all been asked, those of them that gave no answer, and which of these run 0.1.0.
    package var asked: (peers: [Peer], silent: [String], outdated: [String])?
    /// What this host's list asked for when all other hosts were asked for theirs.
    var compared: DesiredMembers?
    /// Whether the disk has kept the values of a backup, and has not compared them with the other owners' yet.
    var needsComparison = false
    /// What greetings say of the disk's size, and of the host's other disks.
    package var space = DiskSpace(mebibytes: 1)
    /// Whether the last self-check has met an error.
    package var isFailing = false
    var leaving: Set<Int> = []
    var overdue: Set<Int> = []
  }

  let current: CurrentCluster
  let store: Store
  /// What the cluster knows the disk here by.
  var ownDisk: DiskID { store.disk }
  private let stranded: StrandedValues
  private let watch: PeerWatch
  /// That of the data directory, if this is a further disk.
  let host: LayoutStore?
  /// What of the values from before the first layout the cluster does not have yet.
  let joining: JoiningRecord
  /// The host's access keys and rules.
  let settings: SettingsExchange
  let logger: Logger
  /// Whether there was nothing on the disk at the start.
  package let isFresh: Bool
  package let state: Mutex<State>
  let foundingState: Mutex<Founding.State>
  package let moves: MoveTracker
  package let sweeps: SweepQueue
  /// Others that hang do not keep it from voting for longer.
  let introductionEnd = Instant.after(.seconds(10))
  let heard: PeerReports
  /// Another layout or configuration is in force, other hosts are silent, or the disk has lost or regained its vote.
  package let changes = Event()
  /// The store may take writes again after a vote about the first layout.
  let holdChanged = Event()

  /// Reads what the disk has of it, and has the node use that. `host` is that of the data directory, if this is a further disk.
  init(
    _ store: Store, _ current: CurrentCluster, _ stranded: StrandedValues, _ joining: JoiningRecord,
    _ settings: SettingsExchange, _ watch: PeerWatch, logger: Logger, beside host: LayoutStore?
  )
    throws
  {
    let path = current.value.configuration.dataDirectory
    var file: LayoutFile.Contents
    do throws(LayoutFile.Unusable) { file = try LayoutFile.read(in: store.dataDirectory.root, path) } catch {
      throw StoreRefusal(description: error.description)
    }
    file.record.tabulate(like: host?.known)
    (self.store, self.host) = (store, host)
    (self.current, self.watch) = (current, watch)
    (self.stranded, self.joining, self.settings) = (stranded, joining, settings)
    self.logger = logger
    if store.features.mayHaveVersions { settings.copy.noteVersions() }
    // The disks may be older than the data directory, as after a new system.
    if host == nil, file.record.known == nil, !current.value.configuration.diskPatterns.isEmpty {
      settings.copy.doubtIfEmpty()
    }
    // A first layout that did not come into force before the process ended.
    if file.record.known == nil { try store.joining.returnFromJoining() }
    // How many there are is found out later.
    if try !store.shelves.groups(in: StoreName.joining).isEmpty { joining.begin(count: 1) }
    isFresh = try !store.groupFiles.hasValues()
    heard = PeerReports(
      ownDisk: store.disk, remembered: file.remembered, isWithheld: store.votes.record.isWithheld, beside: host?.heard)
    state = Mutex(State(file: file, acceptor: LayoutAcceptor(file.record, horizon: store.votes.begunAbove)))
    foundingState = Mutex(Founding.State(isMarkedAlone: try store.joining.isMarkedAlone()))
    moves = MoveTracker(news: heard.news, logger: logger)
    sweeps = SweepQueue(FormerLists(FormerListsFile(in: store.dataDirectory.root), before: file.record.known))
    if let layout = file.record.known {
      enforce(layout, file, state.withLock { $0.acceptor })
    } else if foundingState.withLock({ $0.isMarkedAlone }) {
      current.standAlone()
    }
    founding.takeStanding()
    if file.record.known == nil, let layout = file.record.layout { founding.holdChanges(until: layout) }
  }

  package var founding: Founding { Founding(layouts: self) }
  package var status: LayoutStatus { LayoutStatus(layouts: self) }
  package var voter: LayoutVoter { LayoutVoter(layouts: self) }

  /// The layout in force.
  package var known: Layout? { state.withLock { $0.file.record.known } }

  /// What this disk knows of the layout, decided or not.
  package var record: LayoutAcceptor.Record { state.withLock { $0.file.record } }

  /// Whether this is one of the disks of `Disks=`.
  var isFurtherDisk: Bool { MemberName.disk(of: current.value.configuration.nodeName) > 0 }

  /// The epoch of a group; nil while that changes.
  package func epoch(of group: Int) -> UInt64? {
    state.withLock { state in
      let epoch = state.file.record.known?.groups[group].epoch
      return epoch == state.answering?.groups[group].epoch ? epoch : nil
    }
  }

  /// What this node tells the others.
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
    let isAlone = cluster.topology.isAlone
    var hello = Hello(
      name: cluster.configuration.nodeName, disk: ownDisk, process: heard.process,
      history: store.votes.history(accepted: record.accepted),
      cluster: known?.cluster, version: known?.version ?? 0, wish: cluster.desiredMembers,
      // By its list, a first layout must wait for the count of those that lie elsewhere.
      valueCount: known != nil || isAlone || stranded.last != nil ? valueCount : nil,
      // What a host has stored on its own may belong to any.
      strandedCount: isAlone ? valueCount ?? 0 : UInt64(stranded.last?.total ?? 0), synced: Array(synced),
      isSwept: sweeps.isEmpty, addresses: addresses)
    hello.withoutRoom = moves.withoutRoom.subtracting(synced).sorted { $0.group < $1.group }
    (hello.space, hello.leaving, hello.overdue) = state.withLock { ($0.space, $0.leaving, $0.overdue) }
    hello.isUnwritable = isUnwritable
    return hello
  }

  var isUnwritable: Bool { state.withLock { $0.isFailing || $0.unwritable.text != nil } }

  /// What should be decided next, from all that is known now.
  var plan: LayoutPlan {
    let known = known
    var plan = LayoutPlan(
      known: known, own: hello, heard: heard.lately(),
      gone: heard.gone(of: known?.members.map(\.disk) ?? []), digest: MD5.digest)
    plan.hostsWithoutNewGoals = known.map(hostsWithoutNewGoals) ?? []
    return plan
  }

  /// A host that stays must have shown its release.
  private func hostsWithoutNewGoals(_ layout: Layout) -> [String] {
    let staying = Set((layout.next ?? layout.current).hosts.filter { !layout.lost.contains($0.member) }.map(\.name))
    let peers = current.value.topology.otherPeers.filter {
      staying.contains($0.name) ? !watch.has(.newGoals, $0) : watch.lacks(.newGoals, $0)
    }
    return peers.map(\.name)
  }

  /// The hosts that gave no answer when all were asked last.
  var silent: Set<String> { watch.silentNames }

  /// A host that was heard of within this time is not given up.
  static let signOfLife = Duration.seconds(LayoutReport.signOfLifeSeconds)

  /// Whether others have told where a host of the layout is to be found that this one knows no address of.
  var lacksAddress: Bool {
    let topology = current.value.topology
    let lacking = (topology.layout?.members ?? []).filter { $0.diskNumber == 0 }.map(\.name).filter {
      topology.peer(named: $0) == nil
    }
    return !toldAddresses(of: Set(lacking)).isEmpty
  }

  /// Takes note that all nodes of the list have been asked, and which gave no answer. Those that run 0.1.0 are among these.
  package func asked(_ cluster: Cluster, silent: [String], outdated: [String] = []) {
    watch.silentNames = Set(silent)
    let hasChanged = state.withLock { state in
      defer { state.asked = (cluster.configuration.peers, silent, outdated) }
      state.compared = cluster.desiredMembers
      return state.asked?.silent != silent
    }
    if hasChanged { changes.signal() }
  }

  /// Takes note of what a host has told. What is remembered of its disk, where that has gone back since.
  package func take(_ hello: Hello, by way: PeerReports.Way) -> DiskHistory? {
    heard.take(hello, isMember: isMember(hello), by: way)
  }

  func isMember(_ hello: Hello) -> Bool {
    let record = record
    return [record.known, record.layout].contains { layout in
      layout?.members.contains { $0.disk == hello.disk && $0.name == hello.name } ?? false
    }
  }

  /// Takes note that another host remembers this one's disk as it was later. If that is news, `withholdVotes` must follow.
  func notePutBack(_ remembered: DiskHistory) -> Bool {
    // An answer may be late: then the disk has come further since.
    let history = store.votes.history(accepted: record.accepted)
    return remembered.isPossible && !history.follows(remembered) && heard.notePutBack(remembered)
  }

  /// Has the disk record it, for the next process.
  func withholdVotes() async {
    logger.warning(
      "the data directory is older than other hosts remember it, so its votes do not count until all have been asked")
    await store.withholdVotes()
    changes.signal()
  }

  /// Why this disk's word does not count. Before it knows of a layout it has helped to decide nothing that the others need
  /// not all agree to once more.
  package var reasonNotVoting: PeerReports.Doubt? {
    let reasonNotVoting = heard.doubt
    if case .putBack? = reasonNotVoting, known == nil { return nil }
    return reasonNotVoting
  }

  /// Whether the disk was restored from a backup, and has no vote yet.
  var isRestored: Bool { if case .putBack? = reasonNotVoting { true } else { false } }

  /// What all hosts have reported lately, this one included.
  var hellos: [Hello] { heard.lately() + [hello] }

  /// Whether the others have been asked, and not all were silent.
  private var hasHeard: Bool {
    guard let asked = state.withLock({ $0.asked }) else { return false }
    if asked.silent.allSatisfy({ MemberName.disk(of: $0) > 0 }) { return true }
    let host = current.value.topology.hostName
    return heard.hasReportedLately { $0.host != host }
  }

  /// Whether this disk's word counts when nodes vote: not before the others could say whether it has gone back, and not on a
  /// copy of the data directory.
  package var mayVote: Bool { reasonNotVoting == nil && (Instant.now > introductionEnd || hasHeard) && isFound }

  /// Whether this process is where the others look for this host.
  var isFound: Bool { heard.hasBeenFound || known.map(heard.isFound) ?? true }

  /// The addresses that the others have told of some hosts, the latest word first.
  func toldAddresses(of names: Set<String>) -> [Peer] {
    guard !names.isEmpty else { return [] }
    return heard.all.flatMap(\.hello.addresses).filter { names.contains($0.name) }.compactMap { host in
      (try? PeerAddress(parsing: host.address)).map { Peer(name: host.name, address: $0) }
    }
  }
}
