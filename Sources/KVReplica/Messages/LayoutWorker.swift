import KVCluster
import KVCore
import KVStore

/// The worker that proposes a layout when one is due and this host is the proposer, and that renews the vote of a
/// restored disk.
///
/// The plan can also change without an event: reports expire, the wait for absent hosts ends, or values are counted.
/// The worker therefore polls often while a change is pending, and slowly otherwise.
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
  /// Longer before the first layout, when every host has news and each step reads the reports of all hosts.
  var delay: Duration {
    .milliseconds(10) * (layouts.known == nil ? max(current.value.configuration.peers.count, 1) : 1)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    (isPending, isSpare) = (true, false)
    if case .restored(let remembered)? = layouts.reasonNotVoting { return await renew(after: remembered) }
    hasSkippedBallots = false
    guard layouts.mayVote else { return }
    // An additional disk proposes only while its host's data directory cannot, because that is failing or is not a
    // member, for example after a reinstallation.
    if let host = layouts.host {
      isSpare = layouts.known == nil || host.current.value.topology.ownMember != nil && !host.isUnwritable
    }
    if isSpare { return }
    let plan = layouts.plan
    guard let known = layouts.known else {
      isPending = !current.value.configuration.peers.isEmpty && !layouts.founding.defersFounding
      guard isPending, let list = plan.founding(reusing: firstList) else { return }
      firstList = list
      highest = max(highest, await proposer.proposeFirstLayout(list, above: highest))
      return
    }
    guard plan.isProposer, plan.following(known, .none) != nil else { return isPending = known.next != nil }
    highest = max(highest, await proposer.decide(known, above: highest))
  }

  private mutating func renew(after remembered: DiskProgress) async {
    guard layouts.isFound else { return }
    if !hasSkippedBallots || proposer.store.votes.begunAbove < remembered.used {
      hasSkippedBallots = await proposer.store.skipBallotsAfterRestore(remembered)
    }
    if hasSkippedBallots { highest = max(highest, await proposer.renew(above: highest)) }
    await proposer.backOffFromRenewal()
  }
}
