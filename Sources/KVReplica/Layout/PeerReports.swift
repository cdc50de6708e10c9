import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The latest reports that other members have sent in heartbeats, and what they reveal about this disk: that it was
/// restored from a backup, or has a clone.
package final class PeerReports: Sendable {
  /// The time for which a report is considered current.
  static let reportLifetime = Duration.seconds(5)
  private static let reportsMax = 2 * Layout.membersMax
  private static let cloneReportLifetime = Duration.seconds(30)
  /// How long a move waits for an absent host to receive its copies.
  package static let gracePeriod = Duration.seconds(600)

  /// A member's report, with the time at which it was received.
  package struct ReceivedReport {
    let hello: Hello
    package let at: Instant
    /// Whether the reporting process has responded at the host's known address.
    var isFound: Bool

    /// Returns whether this report has new information, or the previous report has expired.
    fileprivate func hasNewInformation(after last: ReceivedReport) -> Bool {
      hello.hasChanged(after: last.hello) || at.since(last.at) >= PeerReports.reportLifetime
    }
  }

  /// How a report reached this host.
  package enum Origin {
    /// In a response from the host's known address.
    case answer
    /// In a request, which can come from anywhere, including a process that runs on a copy of the host's data
    /// directory.
    case call
  }

  /// The reason why this disk must not vote now.
  package enum ReasonNotVoting {
    /// The named host runs on a copy of this data directory, and no node can determine which is the original.
    case twin(String)
    /// Other hosts remember the disk in a later state, so it was restored and has forgotten votes.
    case restored(DiskProgress)
  }

  private let shared: Shared
  /// Signalled when any host, including this one, reports something that a layout change may be waiting for.
  package var reportsChanged: Event { shared.news }
  private let ownDisk: Mutex<DiskID>
  /// A random id that distinguishes this process from any other on the same disk.
  let processID = UInt64.random(in: 1...(.max))
  private let reachedByPeerFlag = Atomic(false)
  /// The last report from a clone of this disk. It has its own lock because every request reads it.
  private let lastCloneReport = Mutex<ReceivedReport?>(nil)
  private let ownRestore: Mutex<DiskProgress?>
  private let otherLostVotes = Mutex(LostVotes())

  /// `isWithheld` is true if an earlier process has already learned that the disk was restored. For an additional disk,
  /// `host` is the instance of the data directory.
  init(ownDisk: DiskID, rememberedDisks: [RememberedDisk], isWithheld: Bool, beside host: PeerReports? = nil) {
    self.ownDisk = Mutex(ownDisk)
    shared = host?.shared ?? Shared()
    shared.state.withLock { state in
      state.remembered.merge(rememberedDisks.map { ($0.disk, $0) }) {
        $1.progress.bootCount > $0.progress.bootCount ? $1 : $0
      }
    }
    ownRestore = Mutex(isWithheld ? DiskProgress.none : nil)
  }

  /// Records a member's report. Returns the remembered progress of its disk if that disk has since been rolled back.
  /// `isMember` is whether the layout knows the disk by the reported name.
  ///
  /// While a process responds at the host's known address, reports from other processes for the same disk do not
  /// replace its report.
  package func receive(_ hello: Hello, isMember: Bool, by way: Origin = .answer) -> DiskProgress? {
    if hello.disk == ownDisk.withLock({ $0 }) {
      // A peer list may make a node contact itself.
      if hello.process != processID {
        lastCloneReport.withLock { $0 = ReceivedReport(hello: hello, at: .now, isFound: way == .answer) }
      }
      return nil
    }
    return record(hello, isMember: isMember, by: way)
  }

  /// Records a report as `receive` does, but without checking for a clone. Used directly for this host's own disks.
  func record(_ hello: Hello, isMember: Bool, by way: Origin) -> DiskProgress? {
    let now = Instant.now
    var isNews = false
    defer { if isNews { reportsChanged.signal() } }
    return shared.state.withLock { state in
      if state.heard.count >= Self.reportsMax {
        state.heard = state.heard.filter { now.since($0.value.at) < Self.reportLifetime }
        state.callers = state.callers.filter { state.heard[$0.key] != nil }
      }
      let last = state.heard[hello.disk]
      guard state.heard.count < Self.reportsMax || last != nil else { return nil }
      let isSame = last?.hello.process == hello.process
      let heard = ReceivedReport(hello: hello, at: now, isFound: way == .answer || isSame && last?.isFound == true)
      if heard.isFound || last.map({ !$0.isFound || now.since($0.at) >= Self.reportLifetime }) ?? true {
        state.heard[hello.disk] = heard
        isNews = last.map { heard.hasNewInformation(after: $0) } ?? true
      }
      return isMember && hello.progress.isPlausible ? state.remember(heard) : nil
    }
  }

  /// Records that a host has sent a message. Returns whether this is the first one of its process.
  func recordIncomingMessage(_ hello: Hello) -> Bool {
    shared.state.withLock { state in
      guard state.callers.count < Self.reportsMax || state.callers[hello.disk] != nil else { return false }
      return state.callers.updateValue(hello.process, forKey: hello.disk) != hello.process
    }
  }

  /// Whether another host has ever reached this process, as detected by `isReachableByPeers`. This is an atomic because
  /// every vote reads it.
  var hasBeenReachedByPeer: Bool { reachedByPeerFlag.load(ordering: .relaxed) }

  /// Whether the other hosts reach this process at its host's address: one of them has sent it a message, or none has
  /// ever answered. A copy of the data directory that runs elsewhere gets no messages.
  func isReachableByPeers(in layout: Layout) -> Bool {
    let own = ownDisk.withLock { $0 }
    // A disk that has left the layout is not expected to be contacted.
    guard let host = layout.members.first(where: { $0.disk == own })?.host else { return true }
    let others = layout.members.filter { $0.host != host }.map(\.disk)
    let (isFound, hasAnswer) = shared.state.withLock { state in
      (others.contains { state.callers[$0] != nil }, others.contains { state.heard[$0]?.isFound == true })
    }
    if isFound { reachedByPeerFlag.store(true, ordering: .relaxed) }
    return isFound || !hasAnswer
  }

  /// Records that the disk has been emptied and has a new id.
  package func begin(as disk: DiskID) {
    ownDisk.withLock { $0 = disk }
    recordVotingRestored()
  }

  /// Forgets the remembered progress of all other disks, which are no longer in any layout.
  func forgetAll(but disks: Set<DiskID>) {
    shared.state.withLock { state in
      state.remembered = state.remembered.filter { disks.contains($0.key) }
      state.restored = state.restored.filter { disks.contains($0.key) }
    }
  }

  /// The remembered progress of the disks, which is saved across restarts.
  var rememberedDisks: [RememberedDisk] { shared.state.withLock { $0.remembered.values.sorted { $0.disk < $1.disk } } }

  /// Returns the reports of other members that are younger than `age`.
  func recent(within age: Duration = reportLifetime) -> [Hello] {
    let now = Instant.now
    return shared.state.withLock {
      $0.heard.values.filter { now.since($0.at) < age && $0.hello.process != processID }.map(\.hello)
    }
  }

  /// Whether the host of that name has reported in the last few seconds.
  package func hasReportedLately(_ name: String) -> Bool { hasReportedLately { $0.name == name } }

  func hasReportedLately(_ disk: DiskID) -> Bool {
    shared.state.withLock { $0.heard[disk]?.at }.map { Instant.now.since($0) < Self.reportLifetime } ?? false
  }

  /// Returns whether a matching report was received in the last few seconds.
  func hasReportedLately(where matches: (Hello) -> Bool) -> Bool {
    let now = Instant.now
    return shared.state.withLock {
      $0.heard.values.contains { now.since($0.at) < Self.reportLifetime && matches($0.hello) }
    }
  }

  /// Returns those of `disks` that have been silent for so long that moves no longer wait for them. For a disk that has
  /// never reported, the time counts from the start of this process.
  package func longSilentDisks(of disks: [DiskID]) -> Set<DiskID> {
    let now = Instant.now
    let own = ownDisk.withLock { $0 }
    return shared.state.withLock { state in
      Set(disks.filter { $0 != own && now.since(state.heard[$0]?.at ?? shared.began) >= Self.gracePeriod })
    }
  }

  /// The last report of each other member, the most recent first.
  package var all: [ReceivedReport] {
    shared.state.withLock { $0.heard.values.filter { $0.hello.process != processID }.sorted { $0.at > $1.at } }
  }

  /// The number of disks from which a report is stored.
  var diskCount: Int { shared.state.withLock { $0.heard.count } }

  /// The process ids in the latest reports. The set changes when a host restarts.
  package var processes: Set<UInt64> { shared.state.withLock { Set($0.heard.values.map(\.hello.process)) } }

  /// The names of the members that have reported recently and were restored from a backup.
  var restoredNames: [String] {
    let now = Instant.now
    return shared.state.withLock {
      $0.restored.values.filter { now.since($0.at) < Self.reportLifetime }.map(\.hello.name)
    }
    .sorted()
  }

  /// Returns whether a disk's last report was older than its remembered progress, so that it has forgotten votes.
  func hasLostVotes(_ disk: DiskID) -> Bool { shared.state.withLock { $0.restored[disk] != nil } }

  /// The reason why this disk must not vote, or nil if it may.
  package var reasonNotVoting: ReasonNotVoting? {
    if let cloneHostName { return .twin(cloneHostName) }
    return ownRestore.withLock { $0.map(ReasonNotVoting.restored) }
  }

  /// The host that has a copy of the data directory.
  package var cloneHostName: String? {
    guard let twin = lastCloneReport.withLock({ $0 }), Instant.now.since(twin.at) < Self.cloneReportLifetime else {
      return nil
    }
    return twin.hello.name
  }

  /// Records that another host remembers this disk in a later state. Returns true if the restore was not known before.
  func noteRestored(_ remembered: DiskProgress) -> Bool {
    ownRestore.withLock { known in
      defer { known = known?.merged(with: remembered) ?? remembered }
      return known == nil
    }
  }

  /// Records that the disk may vote again.
  func recordVotingRestored() {
    ownRestore.withLock { $0 = nil }
    withLostVotes { $0 = LostVotes() }
  }

  /// The other disks that have lost their votes, as far as this disk has learned since it lost its own.
  var lostVotes: LostVotes { withLostVotes { $0 } }

  func withLostVotes<Result: Sendable>(_ change: (inout LostVotes) -> Result) -> Result {
    otherLostVotes.withLock { change(&$0) }
  }
}
