import KVCore

/// A list that a running change was going to before it took a new goal. It stays in force for the groups that had got that far.
struct SupersededGoal: Hashable, Sendable {
  static let countMax = 4

  var list: MemberList
  /// The groups for which it takes the place of the current list.
  var arrived: Set<Int>
  /// The moving groups for which it takes the place of the next list.
  var arriving: Set<Int>

  var isUsed: Bool { !arrived.isEmpty || !arriving.isEmpty }
}

extension Layout {
  /// The list that a group moves from, or will.
  package func source(of group: Int) -> MemberList { superseded.first { $0.arrived.contains(group) }?.list ?? current }

  /// The list that a group moves to, or will; nil unless a change is running.
  func target(of group: Int) -> MemberList? { superseded.first { $0.arriving.contains(group) }?.list ?? next }

  package func isAtSupersededGoal(_ group: Int) -> Bool { superseded.contains { $0.arrived.contains(group) } }

  /// Whether a change is running that has groups left to move, and room for one more list.
  var canTakeNewGoal: Bool {
    next != nil && movedGroupCount < groups.count && superseded.count < SupersededGoal.countMax
  }
}

extension SupersededGoal {
  func write(to writer: inout ByteWriter) {
    list.write(to: &writer)
    for groups in [arrived, arriving] { writer.write(groups.sorted()) { $0.write(UInt8($1)) } }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    list = try MemberList(reading: &reader)
    arrived = try Self.groups(&reader)
    arriving = try Self.groups(&reader)
  }

  private static func groups(_ reader: inout ByteReader) throws(ByteReader.Malformed) -> Set<Int> {
    Set(try reader.list(max: Slot.groupCount) { reader throws(ByteReader.Malformed) in Int(try reader.byte()) })
  }

  /// Whether its groups exist, and are in the phases that it implies.
  func fits(_ groups: [GroupState]) -> Bool {
    arrived.allSatisfy { $0 < groups.count && groups[$0].phase != .new }
      && arriving.allSatisfy { $0 < groups.count && groups[$0].phase == .moving }
  }
}
