import KVCore

/// A member list that was the goal of a running change before the change took a new goal. It stays in force for the
/// groups that had reached it or were moving to it.
struct SupersededGoal: Hashable, Sendable {
  static let countMax = 4

  var list: MemberList
  /// The groups for which this list replaces the current list.
  var arrivedGroups: Set<Int>
  /// The moving groups for which this list replaces the next list.
  var arrivingGroups: Set<Int>

  var isUsed: Bool { !arrivedGroups.isEmpty || !arrivingGroups.isEmpty }
}

extension Layout {
  /// Returns the list from which the group moves or will move.
  package func source(of group: Int) -> MemberList {
    superseded.first { $0.arrivedGroups.contains(group) }?.list ?? current
  }

  /// Returns the list to which the group moves or will move; nil unless a change is running.
  func target(of group: Int) -> MemberList? { superseded.first { $0.arrivingGroups.contains(group) }?.list ?? next }

  package func isAtSupersededGoal(_ group: Int) -> Bool { superseded.contains { $0.arrivedGroups.contains(group) } }

  /// Whether a change is running that has groups left to move and fewer than the maximum number of superseded goals.
  var canTakeNewGoal: Bool {
    next != nil && movedGroupCount < groups.count && superseded.count < SupersededGoal.countMax
  }
}

extension SupersededGoal {
  func write(to writer: inout ByteWriter) {
    list.write(to: &writer)
    for groups in [arrivedGroups, arrivingGroups] { writer.write(groups.sorted()) { $0.write(UInt8($1)) } }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    list = try MemberList(reading: &reader)
    arrivedGroups = try Self.groups(&reader)
    arrivingGroups = try Self.groups(&reader)
  }

  private static func groups(_ reader: inout ByteReader) throws(ByteReader.Malformed) -> Set<Int> {
    Set(try reader.list(max: Slot.groupCount) { reader throws(ByteReader.Malformed) in Int(try reader.byte()) })
  }

  /// Returns whether this goal's groups exist in `groups`, and are in the phases that the goal implies.
  func isConsistentWith(_ groups: [GroupState]) -> Bool {
    arrivedGroups.allSatisfy { $0 < groups.count && groups[$0].phase != .new }
      && arrivingGroups.allSatisfy { $0 < groups.count && groups[$0].phase == .moving }
  }
}
