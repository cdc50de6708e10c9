import KVCore

/// The groups that a disk has had no room for. While its host reports them, they are set back and no group moves to that disk.
///
/// Setting a group back frees what had arrived of it. So the shortage ends only with more room than the failed attempts began with.
/// It also ends after a pause, since the groups may have become smaller.
package struct RoomShortage: Sendable {
  private static let pauseMin = Duration.seconds(60)
  private static let pauseMax = Duration.seconds(3600)
  /// The pause as a multiple of the time that was spent in vain.
  private static let pauseFactor = 20

  /// With the epochs at which they moved.
  package private(set) var groups: Set<SyncedGroup> = []
  private var roomBytes = 0
  private var end: Instant?

  package init() {}

  /// Records a failed attempt, which began with that much room.
  package mutating func add(_ group: SyncedGroup, roomBytes: Int, began: Instant, at now: Instant) {
    if groups.isEmpty { self = RoomShortage() }
    groups.insert(group)
    self.roomBytes = max(self.roomBytes, roomBytes)
    let due = now.advanced(by: min(max(now.since(began) * Self.pauseFactor, Self.pauseMin), Self.pauseMax))
    end = max(end ?? due, due)
  }

  /// The group has arrived after all.
  package mutating func remove(_ group: SyncedGroup) { groups.remove(group) }

  /// Forgets the groups that have moved since, and all groups of an earlier change.
  package mutating func follow(_ layout: Layout, after earlier: Layout?) {
    groups = layout.lists == earlier?.lists ? groups.filter(layout.isHeldUp) : []
  }

  /// Ends the shortage if another attempt is worth its cost. True if it has ended now.
  package mutating func review(roomBytes: Int, at now: Instant) -> Bool {
    guard let end, !groups.isEmpty, roomBytes > self.roomBytes || now >= end else { return false }
    self = RoomShortage()
    return true
  }
}

extension Layout {
  /// Whether a group that moved at that epoch still does, or was set back.
  func isHeldUp(_ moved: SyncedGroup) -> Bool {
    guard let state = groups.dropFirst(Int(moved.group)).first else { return false }
    return state.phase == .moving && state.epoch == moved.epoch || state.phase == .old && state.epoch > moved.epoch
  }
}
