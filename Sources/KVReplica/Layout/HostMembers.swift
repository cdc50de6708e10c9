import KVCluster
import KVCore
import Synchronization

/// The members that this host runs: its data directory and its working additional disks. The host sends heartbeats for
/// all of them, and forwards to them what it learns. No method waits for a disk, except for the caller's own in
/// `learn`.
package final class HostMembers: Sendable {
  /// The parts of one member that the host uses.
  package struct Entry: Sendable {
    let layouts: LayoutStore
    let backgroundTasks: BackgroundTasks
    let missed: RepairQueue
  }

  private struct State {
    var disks: [Entry] = []
    /// The disks that each host reported in its last heartbeat.
    var reported: [String: Set<String>] = [:]
    /// The disks that are still writing a layout that the host has forwarded.
    var learning: Set<ObjectIdentifier> = []
  }

  private let first: Entry
  private let current: CurrentCluster
  private let reports: PeerReports
  /// The access keys and rules, which the host shares with all its disks.
  let settings: SettingsExchange
  private let state = Mutex(State())

  init(_ first: Entry, current: CurrentCluster, reports: PeerReports, settings: SettingsExchange) {
    (self.first, self.current, self.reports, self.settings) = (first, current, reports, settings)
  }

  /// The layout store of the data directory.
  package var layouts: LayoutStore { first.layouts }

  private var all: [Entry] { [first] + state.withLock { $0.disks } }

  var diskCount: Int { state.withLock { $0.disks.count } }

  /// The median of the usual sync times of the disks that store values. If the host has additional disks, the data
  /// directory is excluded: it is idle, and often on a faster device.
  var usualSyncMicroseconds: Int {
    let disks = state.withLock { $0.disks }
    let times = (disks.isEmpty ? [first] : disks).map(\.layouts.store.syncs.usualMicroseconds).sorted()
    return times[times.count / 2]
  }

  /// The newest layout that any member of this host knows.
  package var newestLayout: Layout? {
    let known = all.compactMap(\.layouts.knownLayout)
    return known.filter { $0.cluster == known[0].cluster }.max { $0.version < $1.version }
  }

  /// Returns the number of keys, on all members of this host, whose repair waits only for its turn or for the `slow`
  /// members.
  func pendingRepairCount(besideSlow slow: Set<Member>) -> Int {
    all.reduce(0) { $0 + $1.missed.withBacklog { $0.pendingCount(besideSlow: slow) } }
  }

  /// Sets the working additional disks, and the numbers of the disks that are leaving or overdue, as a `Hello` reports
  /// them.
  package func set(_ disks: [Entry], leaving: Set<Int>, overdue: Set<Int>) {
    layouts.state.withLock { ($0.leaving, $0.overdue) = (leaving, overdue) }
    state.withLock { $0.disks = disks }
  }

  var heartbeat: HostHeartbeat {
    HostHeartbeat(
      layouts.hello, disks: state.withLock { $0.disks }.map(\.layouts.hello), settings: settings.note,
      levels: layouts.level.own)
  }

  /// Exchanges state among this host's own members, as heartbeats do among hosts. Returns the heartbeat with their
  /// state.
  @discardableResult
  package func exchangeLocalState() -> HostHeartbeat {
    let hostHeartbeat = heartbeat
    noteDisks(of: hostHeartbeat)
    guard !hostHeartbeat.disks.isEmpty else { return hostHeartbeat }
    noteRestored(
      hostHeartbeat, hostHeartbeat.all.map { reports.record($0, isMember: layouts.isMember($0), by: .answer) })
    if hostHeartbeat.disks.contains(where: { $0.version != hostHeartbeat.host.version }), let newestLayout {
      propagate(newestLayout)
    }
    return hostHeartbeat
  }

  /// Records another host's heartbeat. Returns, for each of its members, the remembered progress if that disk has since
  /// been rolled back, and otherwise nil.
  func record(_ heartbeat: HostHeartbeat, by way: PeerReports.Origin) -> [DiskProgress?] {
    noteDisks(of: heartbeat)
    let own = all.map { (disk: $0.layouts.ownDisk, layouts: $0.layouts) }
    // A report with the id of a local disk comes from a clone, and must go to that disk's own layout store.
    return heartbeat.all.map { hello in
      (own.first { $0.disk == hello.disk }?.layouts ?? layouts).recordReport(hello, by: way)
    }
  }

  private func noteDisks(of heartbeat: HostHeartbeat) {
    guard current.value.topology.peer(named: heartbeat.host.name) != nil else { return }
    state.withLock {
      $0.reported[heartbeat.host.name] = heartbeat.disks.isEmpty ? nil : Set(heartbeat.disks.map(\.name))
    }
  }

  /// Withholds the votes of each disk in this host's heartbeat that a peer remembers in a later state, which means that
  /// it was restored.
  func noteRestored(_ heartbeat: HostHeartbeat, _ remembered: [DiskProgress?]) {
    for case (let hello, let history?) in zip(heartbeat.all, remembered) {
      guard let entry = all.first(where: { $0.layouts.ownDisk == hello.disk }), entry.layouts.noteRestored(history)
      else { continue }
      _ = entry.backgroundTasks.submit(about: nil) { await entry.layouts.withholdVotes() }
    }
  }

  /// Makes all members of this host adopt a decided layout. Waits only for the caller's disk.
  func learn(_ layout: Layout, at caller: LayoutStore) async {
    guard all.count > 1 else { return await caller.learn(layout) }
    // The members share one table of owners.
    let layout = layout.withOwnerTables(like: newestLayout)
    propagate(layout, but: caller)
    await caller.learn(layout)
  }

  private func propagate(_ layout: Layout, but caller: LayoutStore? = nil) {
    for entry in all where entry.layouts !== caller && entry.layouts.knownLayout?.version ?? 0 < layout.version {
      // A disk that is still writing an earlier layout gets this one with the next exchange.
      let id = ObjectIdentifier(entry.layouts)
      guard state.withLock({ $0.learning.insert(id).inserted }) else { continue }
      let end: @Sendable () -> Void = { self.state.withLock { _ = $0.learning.remove(id) } }
      let isTaken = entry.backgroundTasks.submit(about: nil) {
        await entry.layouts.learn(layout)
        end()
      }
      if !isTaken { end() }
    }
  }

  /// Records that all hosts were sent this heartbeat or a later one, and which hosts did not respond. A disk counts as
  /// silent if its host is silent or has not reported the disk.
  func recordRound(with heartbeat: HostHeartbeat, _ cluster: Cluster, silent: [String]) {
    let reported = state.withLock { $0.reported }
    let disks = (layouts.knownLayout?.members ?? []).filter {
      $0.diskNumber > 0 && (silent.contains($0.host) || reported[$0.host]?.contains($0.name) != true)
    }
    let (names, told) = (silent + disks.map(\.name), Set(heartbeat.all.map(\.process)))
    for entry in all where told.contains(entry.layouts.reports.processID) {
      entry.layouts.recordRound(cluster, silent: names)
      guard entry.layouts !== layouts, entry.layouts.lacksAddress else { continue }
      _ = entry.backgroundTasks.submit(about: nil) { await entry.layouts.applyReloadedConfiguration() }
    }
  }
}
