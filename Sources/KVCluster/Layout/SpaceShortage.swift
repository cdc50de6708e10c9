import KVCore

/// The groups for which a disk has lacked free space. While its host reports them, they are set back and no group moves
/// to that disk.
///
/// Setting a group back frees the part that had already arrived. So the shortage ends only once the disk has more free
/// space than when the failed attempts began. It also ends after a pause, since the groups may have become smaller.
package struct SpaceShortage: Sendable {
  private static let pauseMin = Duration.seconds(60)
  private static let pauseMax = Duration.seconds(3600)
  /// The pause before a retry, as a multiple of the duration of the failed attempt.
  private static let pauseFactor = 20

  /// The groups that did not fit, with the epochs of their moves.
  package private(set) var groups: Set<SyncedGroup> = []
  private var recordedFreeBytes = 0
  private var end: Instant?

  package init() {}

  /// Records a failed attempt to receive `group`. `roomBytes` is the free space when the attempt began.
  package mutating func add(_ group: SyncedGroup, roomBytes: Int, began: Instant, at now: Instant) {
    if groups.isEmpty { self = SpaceShortage() }
    groups.insert(group)
    self.recordedFreeBytes = max(self.recordedFreeBytes, roomBytes)
    let due = now.advanced(by: min(max(now.since(began) * Self.pauseFactor, Self.pauseMin), Self.pauseMax))
    end = max(end ?? due, due)
  }

  /// Removes a group that has arrived after all.
  package mutating func remove(_ group: SyncedGroup) { groups.remove(group) }

  /// Forgets the groups that have moved since, and all groups of an earlier change.
  package mutating func removeObsoleteGroups(_ layout: Layout, after earlier: Layout?) {
    groups = layout.lists == earlier?.lists ? groups.filter(layout.isMoveUnfinished) : []
  }

  /// Ends the shortage if there is more free space or the pause is over. Returns true if this call has ended it.
  package mutating func endIfRetryIsDue(roomBytes: Int, at now: Instant) -> Bool {
    guard let end, !groups.isEmpty, roomBytes > self.recordedFreeBytes || now >= end else { return false }
    self = SpaceShortage()
    return true
  }
}

extension Layout {
  /// Returns whether the group is still in the move of that epoch, or was set back from it.
  func isMoveUnfinished(_ moved: SyncedGroup) -> Bool {
    guard let state = groups.dropFirst(Int(moved.group)).first else { return false }
    return state.phase == .moving && state.epoch == moved.epoch || state.phase == .old && state.epoch > moved.epoch
  }
}
