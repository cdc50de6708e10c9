import KVCore

/// The groups that wait for room on a disk, and what follows from them for the order of the others.
///
/// They are set back, since the keys of a moving group need the votes of their next owners. No further group moves to that disk
/// while it reports its `RoomShortage`. Groups that take values away from it go first.
struct BlockedMoves {
  private let layout: Layout
  /// The groups that wait, by the member that they wait for.
  private let waiting: [Member: [Int]]
  /// The members that cannot even complete what they keep. None of their groups may move.
  private let incomplete: [Member]

  init(_ layout: Layout, _ hellos: [Hello]) {
    var waiting: [Member: [Int]] = [:]
    for hello in hellos {
      let groups = hello.withoutRoom.filter(layout.isHeldUp)
      if !groups.isEmpty, let member = layout.member(of: hello.disk) { waiting[member] = groups.map { Int($0.group) } }
    }
    (self.layout, self.waiting) = (layout, waiting)
    incomplete = waiting.filter { member, groups in
      groups.contains { !GroupChange(of: $0, layout).gives(to: [member]) }
    }.map(\.key)
  }

  var isEmpty: Bool { waiting.isEmpty }

  /// The waiting groups that have not been set back.
  var moving: [Int] { Set(waiting.values.joined()).filter { layout.groups[$0].phase == .moving }.sorted() }

  var toSetBack: [Int] { moving.filter(layout.canSetBack) }

  /// The names of the full hosts, if no other group is moving or may move.
  var stoppingNames: [String] {
    guard !isEmpty, layout.groups.count(where: { $0.phase == .moving }) == moving.count,
      next(of: layout.groups.indices.filter { layout.groups[$0].phase == .old }, countMax: 1).isEmpty
    else { return [] }
    return layout.members.filter { waiting[$0.member] != nil }.map(\.name)
  }

  /// Up to so many of these groups to move next.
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
