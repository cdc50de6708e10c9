/// How far a group of slots has moved from one list to the next.
package struct GroupState: Hashable, Sendable {
  package enum Phase: Hashable, Sendable {
    /// The present list's owners alone vote.
    case old
    /// The owners of both lists have.
    case moving
    /// The next list's owners alone have.
    case new
  }

  package var phase: Phase
  /// The version of the layout at which the voters last changed.
  package var epoch: UInt64
  /// How often the group has gone to other owners for good.
  package var switches: UInt32
  /// The epoch of the moving that ended so last.
  package var switchedFrom: UInt64
}

/// Whether an owner decides about a group's keys alone, and since when.
package struct GroupOwnership: Hashable, Sendable {
  /// The version of the layout at which the voters last changed; 0 without a layout.
  package let epoch: UInt64
  /// Whether others have it too.
  package let isShared: Bool

  package init(epoch: UInt64, isShared: Bool) { (self.epoch, self.isShared) = (epoch, isShared) }

  /// Where there is no layout.
  package static let alone = GroupOwnership(epoch: 0, isShared: false)
}
