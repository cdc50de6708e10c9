import KVCore

/// The groups whose move is blocked by a full disk, and the resulting order in which the other groups move.
///
/// Blocked groups are set back to their previous owners, because the keys of a moving group need the votes of their
/// next owners. No further group moves to the full disk while it reports a `SpaceShortage`. Groups that free space on
/// that disk move first.
struct BlockedMoves {
  private let layout: Layout
  /// The blocked groups, by the member that lacks free space for them.
  private let waiting: [Member: [Int]]
  /// The members that lack free space even for slots that they already own. No group that they are to own may move.
  private let incomplete: [Member]

  init(_ layout: Layout, _ hellos: [Hello]) {
    var waiting: [Member: [Int]] = [:]
    for hello in hellos {
      let groups = hello.groupsWithoutSpace.filter(layout.isHeldUp)
      if !groups.isEmpty, let member = layout.member(of: hello.disk) { waiting[member] = groups.map { Int($0.group) } }
    }
    (self.layout, self.waiting) = (layout, waiting)
    incomplete = waiting.filter { member, groups in
      groups.contains { !GroupChange(of: $0, layout).gives(to: [member]) }
    }.map(\.key)
  }

  var isEmpty: Bool { waiting.isEmpty }

  /// The blocked groups that have not been set back yet.
  var moving: [Int] { Set(waiting.values.joined()).filter { layout.groups[$0].phase == .moving }.sorted() }

  var toSetBack: [Int] { moving.filter(layout.canSetBack) }

  /// The names of the full members if they block the whole change, because no other group is moving or may move.
  /// Otherwise empty.
  var stoppingNames: [String] {
    guard !isEmpty, layout.groups.count(where: { $0.phase == .moving }) == moving.count,
      next(of: layout.groups.indices.filter { layout.groups[$0].phase == .old }, countMax: 1).isEmpty
    else { return [] }
    return layout.members.filter { waiting[$0.member] != nil }.map(\.name)
  }

  /// Returns up to `countMax` of the groups in `old` that should move next.
  func next(of old: [Int], countMax: Int) -> [Int] {
    guard !isEmpty else {
      return Array(old.lazy.filter { GroupChange(of: $0, layout).isMove }.prefix(countMax))
    }
    var (freeing, others): ([Int], [Int]) = ([], [])
    for group in old where freeing.count < countMax {
      let change = GroupChange(of: group, layout)
      guard change.isMove, !change.gives(to: waiting.keys), !change.involves(incomplete) else { continue }
      if change.takes(from: waiting.keys) { freeing.append(group) } else { others.append(group) }
    }
    return Array((freeing + others).prefix(countMax))
  }
}
