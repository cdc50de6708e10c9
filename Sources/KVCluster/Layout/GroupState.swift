/// The progress of one group of slots in moving from the current member list to the next.
package struct GroupState: Hashable, Sendable {
  package enum Phase: Hashable, Sendable {
    /// Only the owners in the current list vote.
    case old
    /// The owners in both lists vote.
    case moving
    /// Only the owners in the next list vote.
    case new
  }

  package var phase: Phase
  /// The version of the layout at which the voters last changed.
  package var epoch: UInt64
  /// The number of completed moves of the group to different owners.
  package var completedMoveCount: UInt32
  /// The epoch that the group had during its last completed move.
  package var lastMoveEpoch: UInt64
}

/// Whether an owner decides alone about a group's keys, and since which version of the layout.
package struct GroupOwnership: Hashable, Sendable {
  /// The version of the layout at which the voters last changed; 0 without a layout.
  package let epoch: UInt64
  /// Whether other members may vote on the group's keys too.
  package let isShared: Bool

  package init(epoch: UInt64, isShared: Bool) { (self.epoch, self.isShared) = (epoch, isShared) }

  /// The ownership on a node that has no layout.
  package static let standalone = GroupOwnership(epoch: 0, isShared: false)
}
