import KVCluster
import KVCore

/// A coordinator's record of its earlier attempts at one write. With this evidence, a later round can prove that the
/// write was not chosen, and may then propose it again.
struct WriteAttempts {
  /// Whether some owner may have accepted the write.
  var mayBeWritten: Bool
  /// The first proposal of an ordinary round that an owner may have accepted.
  var proposal: Proposal?
  /// The first ballot of a `HistoryChange` that an owner may have accepted.
  var historyBallot: Ballot?
  /// How long the coordinator's disk may take to record a ballot. Nil unless another owner can take over the write.
  var ballotTimeout: Duration?
  /// Whether the last attempt has ended because that disk did not record its ballot.
  var lacksBallot = false

  /// Returns whether there is evidence from an attempt under `first` that is still valid under `latest`.
  func canResume(_ slot: Slot, from first: Layout, under latest: Layout) -> Bool {
    guard proposal != nil || historyBallot != nil else { return false }
    return proposal?.reliesOnFloors == false || latest.keepsFloors(of: slot, since: first)
  }
}

extension Layout {
  /// Returns whether every quorum of the slot includes an owner whose floor covers each tombstone that was purged since
  /// `earlier`. Floors do not move, and a tombstone is purged at all owners. After at most one move, these were either
  /// the current owners or the earlier ones.
  fileprivate func keepsFloors(of slot: Slot, since earlier: Layout) -> Bool {
    groups[slot.group].completedMoveCount &- earlier.groups[slot.group].completedMoveCount <= 1
      && !view(of: slot).hasQuorum(without: earlier.view(of: slot).owners)
  }
}
