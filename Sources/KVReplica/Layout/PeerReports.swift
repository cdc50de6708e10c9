import KVCluster
import KVCore
import KVLinux
import Synchronization

/// What the other hosts have told of themselves, and what that says of this host's own disk.
package final class PeerReports: Sendable {
  /// For how long what a host has told of itself counts.
  static let freshness = Duration.seconds(5)
  private static let heardMax = 2 * Layout.membersMax
  private static let doubtMemory = Duration.seconds(30)
  /// For how long a host that is not there is waited for to get its copies.
  package static let patience = Duration.seconds(600)

  package struct Heard {
    let hello: Hello
    package let at: Instant
    /// Whether this process has answered at the address at which the host is to be found.
    var isFound: Bool

    /// Whether it says more than an earlier report that still counts.
    fileprivate func isNews(after last: Heard) -> Bool {
      hello.isNews(after: last.hello) || at.since(last.at) >= PeerReports.freshness
    }
  }

  /// How a host's word came here.
  package enum Way {
    /// It answered at the address at which the host is to be found.
    case answer
    /// It came by itself, from wherever the process runs: perhaps on a copy of the host's data directory.
    case call
  }

  /// Why this disk's word does not count now.
  package enum Doubt {
    /// Another host has a copy of the data directory: which of the two is right no node can tell.
    case twin(String)
    /// Others remember the disk as it was later, so it has forgotten votes.
    case putBack(DiskHistory)
  }

  private let shared: Shared
  /// A host, this one included, has something new to report that a change of the layout may wait for.
  package var news: Event { shared.news }
  private let ownDisk: Mutex<DiskID>
  /// Tells this process from any other on the same disk.
  let process = UInt64.random(in: 1...(.max))
  private let foundFlag = Atomic(false)
  /// Every request asks for it, so it has a lock of its own.
  private let twin = Mutex<Heard?>(nil)
  private let ownPutBack: Mutex<DiskHistory?>
  private let otherLostVotes = Mutex(LostVotes())

  /// `isWithheld` says that an earlier process has been told already that the disk was put back. `host` is that of the data
  /// directory, if this is a further disk.
  init(ownDisk: DiskID, remembered: [RememberedDisk], isWithheld: Bool, beside host: PeerReports? = nil) {
    self.ownDisk = Mutex(ownDisk)
    shared = host?.shared ?? Shared()
    shared.state.withLock { state in
      state.remembered.merge(remembered.map { ($0.disk, $0) }) { $1.history.bootCount > $0.history.bootCount ? $1 : $0 }
    }
    ownPutBack = Mutex(isWithheld ? DiskHistory.none : nil)
  }

  /// Takes note of what a host has told. What is remembered of its disk, where that has gone back since; `isMember` says
  /// whether the layout knows the disk by that name.
  ///
  /// While a process answers where the host is to be found, no other one speaks for the disk.
  package func take(_ hello: Hello, isMember: Bool, by way: Way = .answer) -> DiskHistory? {
    if hello.disk == ownDisk.withLock({ $0 }) {
      // A list may lead a node to itself.
      if hello.process != process { twin.withLock { $0 = Heard(hello: hello, at: .now, isFound: way == .answer) } }
      return nil
    }
    return record(hello, isMember: isMember, by: way)
  }

  /// The same without a look for twins: what this host's own disks tell.
  func record(_ hello: Hello, isMember: Bool, by way: Way) -> DiskHistory? {
    let now = Instant.now
    var isNews = false
    defer { if isNews { news.signal() } }
    return shared.state.withLock { state in
      if state.heard.count >= Self.heardMax {
        state.heard = state.heard.filter { now.since($0.value.at) < Self.freshness }
        state.callers = state.callers.filter { state.heard[$0.key] != nil }
      }
      let last = state.heard[hello.disk]
      guard state.heard.count < Self.heardMax || last != nil else { return nil }
      let isSame = last?.hello.process == hello.process
      let heard = Heard(hello: hello, at: now, isFound: way == .answer || isSame && last?.isFound == true)
      if heard.isFound || last.map({ !$0.isFound || now.since($0.at) >= Self.freshness }) ?? true {
        state.heard[hello.disk] = heard
        isNews = last.map { heard.isNews(after: $0) } ?? true
      }
      return isMember && hello.history.isPossible ? state.remember(heard) : nil
    }
  }

  /// Records that a host has sent a message. Returns whether this is the first one of its process.
  func noteCall(_ hello: Hello) -> Bool {
    shared.state.withLock { state in
      guard state.callers.count < Self.heardMax || state.callers[hello.disk] != nil else { return false }
      return state.callers.updateValue(hello.process, forKey: hello.disk) != hello.process
    }
  }

  /// Whether `isFound` has been so because of what another host said: it stays so. Every vote asks for it.
  var hasBeenFound: Bool { foundFlag.load(ordering: .relaxed) }

  /// Whether the other hosts reach this process at its host's address: one of them has sent it a message, or none has ever
  /// answered. A copy of the data directory that runs elsewhere gets no messages.
  func isFound(in layout: Layout) -> Bool {
    let own = ownDisk.withLock { $0 }
    // What has left the layout is not looked for.
    guard let host = layout.members.first(where: { $0.disk == own })?.host else { return true }
    let others = layout.members.filter { $0.host != host }.map(\.disk)
    let (isFound, hasAnswer) = shared.state.withLock { state in
      (others.contains { state.callers[$0] != nil }, others.contains { state.heard[$0]?.isFound == true })
    }
    if isFound { foundFlag.store(true, ordering: .relaxed) }
    return isFound || !hasAnswer
  }

  /// The disk has begun anew, and is another one for the cluster.
  package func begin(as disk: DiskID) {
    ownDisk.withLock { $0 = disk }
    noteRenewed()
  }

  /// Forgets disks that no layout has any more.
  func forgetAll(but disks: Set<DiskID>) {
    shared.state.withLock { state in
      state.remembered = state.remembered.filter { disks.contains($0.key) }
      state.putBack = state.putBack.filter { disks.contains($0.key) }
    }
  }

  /// What outlasts this process.
  var remembered: [RememberedDisk] { shared.state.withLock { $0.remembered.values.sorted { $0.disk < $1.disk } } }

  /// What hosts have told of themselves not longer ago.
  func lately(within age: Duration = freshness) -> [Hello] {
    let now = Instant.now
    return shared.state.withLock {
      $0.heard.values.filter { now.since($0.at) < age && $0.hello.process != process }.map(\.hello)
    }
  }

  /// Whether the host of that name has reported in the last few seconds.
  package func hasReportedLately(_ name: String) -> Bool { hasReportedLately { $0.name == name } }

  func hasReportedLately(_ disk: DiskID) -> Bool {
    shared.state.withLock { $0.heard[disk]?.at }.map { Instant.now.since($0) < Self.freshness } ?? false
  }

  /// Whether such a report has come in the last few seconds.
  func hasReportedLately(where matches: (Hello) -> Bool) -> Bool {
    let now = Instant.now
    return shared.state.withLock { $0.heard.values.contains { now.since($0.at) < Self.freshness && matches($0.hello) } }
  }

  /// Which of these disks no move waits for any more. Those that have said nothing yet are waited for from the start on.
  package func gone(of disks: [DiskID]) -> Set<DiskID> {
    let now = Instant.now
    let own = ownDisk.withLock { $0 }
    return shared.state.withLock { state in
      Set(disks.filter { $0 != own && now.since(state.heard[$0]?.at ?? shared.began) >= Self.patience })
    }
  }

  /// All that was ever heard, the latest word first.
  package var all: [Heard] {
    shared.state.withLock { $0.heard.values.filter { $0.hello.process != process }.sorted { $0.at > $1.at } }
  }

  /// How many disks were ever heard of.
  var diskCount: Int { shared.state.withLock { $0.heard.count } }

  /// The processes that were heard of last. They change if a host restarts.
  package var processes: Set<UInt64> { shared.state.withLock { Set($0.heard.values.map(\.hello.process)) } }

  /// Hosts that were heard of lately and have forgotten votes.
  var putBackNames: [String] {
    let now = Instant.now
    return shared.state.withLock { $0.putBack.values.filter { now.since($0.at) < Self.freshness }.map(\.hello.name) }
      .sorted()
  }

  /// Whether a disk has told last of a time before what is remembered of it.
  func hasForgotten(_ disk: DiskID) -> Bool { shared.state.withLock { $0.putBack[disk] != nil } }

  /// Why this host's word does not count; nil if it does.
  package var doubt: Doubt? {
    if let twinName { return .twin(twinName) }
    return ownPutBack.withLock { $0.map(Doubt.putBack) }
  }

  /// The host that has a copy of the data directory.
  package var twinName: String? {
    guard let twin = twin.withLock({ $0 }), Instant.now.since(twin.at) < Self.doubtMemory else { return nil }
    return twin.hello.name
  }

  /// Another host remembers this one's disk as it was later. True if that is news.
  func notePutBack(_ remembered: DiskHistory) -> Bool {
    ownPutBack.withLock { known in
      defer { known = known?.joined(with: remembered) ?? remembered }
      return known == nil
    }
  }

  /// The disk has its votes again.
  func noteRenewed() {
    ownPutBack.withLock { $0 = nil }
    withLostVotes { $0 = LostVotes() }
  }

  /// The other disks that have lost their votes, as far as this one has found out since it lost its own.
  var lostVotes: LostVotes { withLostVotes { $0 } }

  func withLostVotes<Result: Sendable>(_ change: (inout LostVotes) -> Result) -> Result {
    otherLostVotes.withLock { change(&$0) }
  }
}
