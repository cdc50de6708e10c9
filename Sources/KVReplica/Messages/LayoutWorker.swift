import KVCluster
import KVCore
import KVStore

/// The worker that proposes a layout if one is due and it is this host's turn, and gets a restored disk its vote back.
///
/// The plan also changes without an event: reports expire, absent hosts are no longer waited for, values get counted. So the worker
/// looks often while something is pending, and slowly otherwise.
struct LayoutWorker: Worker {
  private static let pendingPace = Duration.milliseconds(200)
  /// If the proposer fails before a change has begun, the next host takes over this long after its last report has expired.
  private static let settledPace = Duration.seconds(2)

  private let proposer: LayoutProposer
  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let reports: PeerReports
  private var highest = Ballot.none
  private var hasSkippedBallots = false
  private var isPending = true
  private var isSpare = false
  private var firstList: MemberList?

  init(_ proposer: LayoutProposer, layouts: LayoutStore, current: CurrentCluster, reports: PeerReports) {
    (self.proposer, self.layouts, self.current, self.reports) = (proposer, layouts, current, reports)
  }

  var pace: Duration { isSpare ? Self.idlePace : isPending ? max(Self.pendingPace, delay) : Self.settledPace }
  var events: [Event] { isSpare ? [layouts.changes] : [layouts.changes, reports.news] }
  /// Before the first layout every host has news, and each step reads the reports of all.
  var delay: Duration {
    .milliseconds(10) * (layouts.known == nil ? max(current.value.configuration.peers.count, 1) : 1)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    (isPending, isSpare) = (true, false)
    if case .putBack(let remembered)? = layouts.reasonNotVoting { return await renew(after: remembered) }
    hasSkippedBallots = false
    guard layouts.mayVote else { return }
    // A further disk proposes only while its host's data directory cannot: it fails, or is no member, as after a new system.
    if let host = layouts.host {
      isSpare = layouts.known == nil || host.current.value.topology.ownMember != nil && !host.isUnwritable
    }
    if isSpare { return }
    let plan = layouts.plan
    guard let known = layouts.known else {
      isPending = !current.value.configuration.peers.isEmpty && !layouts.founding.defersFounding
      guard isPending, let list = plan.founding(reusing: firstList) else { return }
      firstList = list
      highest = max(highest, await proposer.found(list, above: highest))
      return
    }
    guard plan.isProposer, plan.following(known, .none) != nil else { return isPending = known.next != nil }
    highest = max(highest, await proposer.decide(known, above: highest))
  }

  private mutating func renew(after remembered: DiskHistory) async {
    guard layouts.isFound else { return }
    if !hasSkippedBallots || proposer.store.votes.begunAbove < remembered.used {
      hasSkippedBallots = await proposer.store.skipBallotsAfterRestore(remembered)
    }
    if hasSkippedBallots { highest = max(highest, await proposer.renew(above: highest)) }
    await proposer.backOffFromRenewal()
  }
}
