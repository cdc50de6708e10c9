import KVCore

/// The first proposal of a write that an owner may have accepted.
struct Proposal: Hashable, Sendable {
  let ballot: Ballot
  /// Nil if the key was absent.
  let replaced: ValueVersion?

  /// Whether what a quorum holds proves that the write has not been chosen. A replaced value never returns, but absence does:
  /// after a deletion is purged, only the floor shows it.
  func isUndecided(beside current: AcceptedVersion?, _ foundBallot: Ballot) -> Bool {
    current?.descriptor == replaced && (replaced != nil || foundBallot < ballot)
  }
}
