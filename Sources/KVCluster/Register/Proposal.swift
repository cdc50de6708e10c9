import KVCore

/// The first proposal of a write that an owner may have accepted.
package struct Proposal: Hashable, Sendable {
  let ballot: Ballot
  /// The version that the write was to replace; nil if the key was absent.
  let replaced: RegisterValue?

  /// Whether `isUndecided` relies on the owners' floors, which do not move to new owners.
  package var reliesOnFloors: Bool { replaced == nil }

  /// Returns whether a quorum's state proves that the write has not been chosen. A replaced value never returns, but a
  /// key can become absent again: after a tombstone is purged, only the floor shows that it existed.
  func isUndecided(beside current: AcceptedValue?, _ foundBallot: Ballot) -> Bool {
    current?.registerValue == replaced && (replaced != nil || foundBallot < ballot)
  }
}
