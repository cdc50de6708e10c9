import KVCluster
import KVCore
import Synchronization

/// This host's data directory, and those of its further disks that work. The host greets for all of them, and passes on what it
/// hears. Nothing here waits for a disk.
package final class HostMembers: Sendable {
  /// What the host needs of each of them.
  package struct Entry: Sendable {
    let layouts: LayoutStore
    let backgroundTasks: BackgroundTasks
    let missed: RepairQueue
  }

  private struct State {
    var disks: [Entry] = []
    /// For each host, the disks in its last greeting.
    var reported: [String: Set<String>] = [:]
    /// The hosts that know no `HostGreeting`, and the process that did not.
    var earlier: [String: UInt64] = [:]
    /// The disks that are writing a layout that the host has passed on.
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

  /// That of the data directory.
  package var layouts: LayoutStore { first.layouts }

  private var all: [Entry] { [first] + state.withLock { $0.disks } }

  var diskCount: Int { state.withLock { $0.disks.count } }

  /// The median of the disks that have the values. Beside them the data directory is idle, and often on a faster device.
  var usualSyncMicroseconds: Int {
    let disks = state.withLock { $0.disks }
    let times = (disks.isEmpty ? [first] : disks).map(\.layouts.store.syncs.usualMicroseconds).sorted()
    return times[times.count / 2]
  }

  /// The latest layout that one of them has.
  package var newest: Layout? {
    let known = all.compactMap(\.layouts.known)
    return known.filter { $0.cluster == known[0].cluster }.max { $0.version < $1.version }
  }

  /// How many keys wait to be repaired, on all of them, for no other reason than their turn or these slow members.
  func pendingRepairCount(besideSlow slow: Set<Member>) -> Int {
    all.reduce(0) { $0 + $1.missed.withBacklog { $0.pendingCount(besideSlow: slow) } }
  }

  /// Says which further disks work, and what is to become of some. The numbers are as in a `Hello`.
  package func set(_ disks: [Entry], leaving: Set<Int>, overdue: Set<Int>) {
    layouts.state.withLock { ($0.leaving, $0.overdue) = (leaving, overdue) }
    state.withLock { $0.disks = disks }
  }

  var greeting: HostGreeting {
    HostGreeting(
      layouts.hello, disks: state.withLock { $0.disks }.map(\.layouts.hello), settings: settings.note)
  }

  /// Has the disks hear of each other, as hosts do by greetings. Returns what they have told.
  @discardableResult
  package func exchange() -> HostGreeting {
    let greeting = greeting
    noteDisks(of: greeting)
    guard !greeting.disks.isEmpty else { return greeting }
    notePutBack(greeting, greeting.all.map { reports.record($0, isMember: layouts.isMember($0), by: .answer) })
    if greeting.disks.contains(where: { $0.version != greeting.host.version }), let newest { passOn(newest) }
    return greeting
  }

  /// Takes note of what another host has told. Returns what is remembered of each disk that has gone back since.
  func take(_ greeting: HostGreeting, by way: PeerReports.Way) -> [DiskHistory?] {
    noteDisks(of: greeting)
    let own = all.map { (disk: $0.layouts.ownDisk, layouts: $0.layouts) }
    // A disk must learn of its twin itself.
    return greeting.all.map { hello in (own.first { $0.disk == hello.disk }?.layouts ?? layouts).take(hello, by: way) }
  }

  private func noteDisks(of greeting: HostGreeting) {
    guard current.value.topology.peer(named: greeting.host.name) != nil else { return }
    state.withLock { $0.reported[greeting.host.name] = greeting.disks.isEmpty ? nil : Set(greeting.disks.map(\.name)) }
  }

  /// Takes the votes of those disks of this host's greeting that another remembers as they were later.
  func notePutBack(_ greeting: HostGreeting, _ remembered: [DiskHistory?]) {
    for case (let hello, let history?) in zip(greeting.all, remembered) {
      guard let entry = all.first(where: { $0.layouts.ownDisk == hello.disk }), entry.layouts.notePutBack(history)
      else { continue }
      _ = entry.backgroundTasks.take(about: nil) { await entry.layouts.withholdVotes() }
    }
  }

  /// Has all of them adopt a decided layout, and waits for the caller's disk alone.
  func learn(_ layout: Layout, at caller: LayoutStore) async {
    guard all.count > 1 else { return await caller.learn(layout) }
    // They share one table of owners.
    let layout = layout.tabulated(like: newest)
    passOn(layout, but: caller)
    await caller.learn(layout)
  }

  private func passOn(_ layout: Layout, but caller: LayoutStore? = nil) {
    for entry in all where entry.layouts !== caller && entry.layouts.known?.version ?? 0 < layout.version {
      // A disk that is still at an earlier one gets this with the next exchange.
      let id = ObjectIdentifier(entry.layouts)
      guard state.withLock({ $0.learning.insert(id).inserted }) else { continue }
      let end: @Sendable () -> Void = { self.state.withLock { _ = $0.learning.remove(id) } }
      let isTaken = entry.backgroundTasks.take(about: nil) {
        await entry.layouts.learn(layout)
        end()
      }
      if !isTaken { end() }
    }
  }

  /// Takes note that all hosts were sent this greeting or a later one, and which gave no answer. A disk is silent if its host is, or
  /// has not reported it.
  func asked(with greeting: HostGreeting, _ cluster: Cluster, silent: [String], outdated: [String]) {
    let reported = state.withLock { $0.reported }
    let disks = (layouts.known?.members ?? []).filter {
      $0.diskNumber > 0 && (silent.contains($0.host) || reported[$0.host]?.contains($0.name) != true)
    }
    let (names, told) = (silent + disks.map(\.name), Set(greeting.all.map(\.process)))
    for entry in all where told.contains(entry.layouts.heard.process) {
      entry.layouts.asked(cluster, silent: names, outdated: outdated)
      guard entry.layouts !== layouts, entry.layouts.lacksAddress else { continue }
      _ = entry.backgroundTasks.take(about: nil) { await entry.layouts.reloaded() }
    }
  }

  /// The process that has answered for a host, if it knows only the plain `Hello`.
  subscript(earlierProcessOf host: String) -> UInt64? {
    get { state.withLock { $0.earlier[host] } }
    set { state.withLock { $0.earlier[host] = newValue } }
  }
}
