import KVLinux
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
  /// If the proposer fails before a change has begun, the next host takes over this long after its last report has
  /// expired.
  private static let settledPace = Duration.seconds(2)

  private let proposer: LayoutProposer
  private let layouts: LayoutStore
  private let current: CurrentCluster
  private let reports: PeerReports
  private var highestBallot = Ballot.none
  private var hasSkippedBallots = false
  private var isPending = true
  private var isIdleAdditionalDisk = false
  private var firstList: MemberList?

  init(_ proposer: LayoutProposer, layouts: LayoutStore, current: CurrentCluster, reports: PeerReports) {
    (self.proposer, self.layouts, self.current, self.reports) = (proposer, layouts, current, reports)
  }

  var pace: Duration {
    isIdleAdditionalDisk ? Self.idlePace : isPending ? max(Self.pendingPace, delay) : Self.settledPace
  }
  var events: [Event] { isIdleAdditionalDisk ? [layouts.changes] : [layouts.changes, reports.reportsChanged] }
  /// Longer before the first layout, when every host has news and each step reads the reports of all hosts.
  var delay: Duration {
    .milliseconds(10) * (layouts.knownLayout == nil ? max(current.value.configuration.peers.count, 1) : 1)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    (isPending, isIdleAdditionalDisk) = (true, false)
    if case .restored(let remembered)? = layouts.reasonNotVoting { return await renew(after: remembered) }
    hasSkippedBallots = false
    guard layouts.mayVote else { return }
    // An additional disk proposes only while its host's data directory cannot, because that is failing or is not a
    // member, for example after a reinstallation.
    if let host = layouts.host {
      isIdleAdditionalDisk =
        layouts.knownLayout == nil || host.current.value.topology.ownMember != nil && !host.isUnwritable
    }
    if isIdleAdditionalDisk { return }
    let plan = layouts.plan
    guard let known = layouts.knownLayout else {
      isPending = !current.value.configuration.peers.isEmpty && !layouts.founding.defersFounding
      guard isPending, let list = plan.foundingMemberList(reusing: firstList) else { return }
      firstList = list
      highestBallot = max(highestBallot, await proposer.proposeFirstLayout(list, above: highestBallot))
      return
    }
    guard plan.isProposer, plan.nextLayout(known, .none) != nil else { return isPending = known.next != nil }
    highestBallot = max(highestBallot, await proposer.decide(known, above: highestBallot))
  }

  private mutating func renew(after remembered: DiskProgress) async {
    guard layouts.isReachableByPeers else { return }
    if !hasSkippedBallots || proposer.store.votes.ignoredRoundCounterMax < remembered.highestUsedCounter {
      hasSkippedBallots = await proposer.store.skipBallotsAfterRestore(remembered)
    }
    if hasSkippedBallots { highestBallot = max(highestBallot, await proposer.renew(above: highestBallot)) }
    await proposer.backOffFromRenewal()
  }
}
