import KVCore

/// The groups whose move is blocked by a full disk, and the resulting order in which the other groups move.
///
/// Blocked groups are set back to their previous owners, because the keys of a moving group need the votes of their
/// next owners. No further group moves to the full disk while it reports a `SpaceShortage`. Groups that free space on
/// that disk move first.
struct BlockedMoves {
  private let layout: Layout
  /// The blocked groups, by the member that lacks free space for them.
  private let blockedGroupsByMember: [Member: [Int]]
  /// The members that lack free space even for slots that they already own. No group that they are to own may move.
  private let membersLackingSpaceForOwnSlots: [Member]

  init(_ layout: Layout, _ hellos: [Hello]) {
    var waiting: [Member: [Int]] = [:]
    for hello in hellos {
      let groups = hello.groupsWithoutSpace.filter(layout.isMoveUnfinished)
      if !groups.isEmpty, let member = layout.member(of: hello.disk) { waiting[member] = groups.map { Int($0.group) } }
    }
    (self.layout, self.blockedGroupsByMember) = (layout, waiting)
    membersLackingSpaceForOwnSlots = waiting.filter { member, groups in
      groups.contains { !GroupChange(of: $0, layout).assignsSlots(to: [member]) }
    }.map(\.key)
  }

  var isEmpty: Bool { blockedGroupsByMember.isEmpty }

  /// The blocked groups that have not been set back yet.
  var blockedMovingGroups: [Int] {
    Set(blockedGroupsByMember.values.joined()).filter { layout.groups[$0].phase == .moving }.sorted()
  }

  var groupsToRollBack: [Int] { blockedMovingGroups.filter(layout.canRollBack) }

  /// The names of the full members if they block the whole change, because no other group is moving or may move.
  /// Otherwise empty.
  var blockingMemberNames: [String] {
    guard !isEmpty, layout.groups.count(where: { $0.phase == .moving }) == blockedMovingGroups.count,
      nextGroupsToMove(of: layout.groups.indices.filter { layout.groups[$0].phase == .old }, countMax: 1).isEmpty
    else { return [] }
    return layout.members.filter { blockedGroupsByMember[$0.member] != nil }.map(\.name)
  }

  /// Returns up to `countMax` of the groups in `old` that should move next.
  func nextGroupsToMove(of old: [Int], countMax: Int) -> [Int] {
    guard !isEmpty else {
      return Array(old.lazy.filter { GroupChange(of: $0, layout).isMove }.prefix(countMax))
    }
    var (freeing, others): ([Int], [Int]) = ([], [])
    for group in old where freeing.count < countMax {
      let change = GroupChange(of: group, layout)
      guard change.isMove, !change.assignsSlots(to: blockedGroupsByMember.keys),
        !change.involves(membersLackingSpaceForOwnSlots)
      else { continue }
      if change.removesSlots(from: blockedGroupsByMember.keys) { freeing.append(group) } else { others.append(group) }
    }
    return Array((freeing + others).prefix(countMax))
  }
}
