import KVCore

/// The moving groups that wait for room on a disk, and what follows from them for the order of the others.
///
/// One group keeps waiting for each full disk, and so finds out when there is room. The others that wait for it are set back, and no
/// further group moves to that disk. Groups that take values away from it go first.
struct BlockedMoves {
  private let layout: Layout
  /// The groups that wait, by the member that they wait for.
  private let waiting: [Member: [Int]]
  /// For a member that cannot even complete what it keeps, a waiting group that shows it. None of its other groups may move.
  private let kept: [Member: Int]

  init(_ layout: Layout, _ hellos: [Hello]) {
    var waiting: [Member: [Int]] = [:]
    for hello in hellos {
      let groups = hello.withoutRoom.filter { blocked in
        let state = layout.groups.dropFirst(Int(blocked.group)).first
        return state?.phase == .moving && state?.epoch == blocked.epoch
      }
      if !groups.isEmpty, let member = layout.member(of: hello.disk) { waiting[member] = groups.map { Int($0.group) } }
    }
    (self.layout, self.waiting) = (layout, waiting)
    kept = waiting.reduce(into: [:]) { kept, entry in
      kept[entry.key] = entry.value.sorted().first { !GroupChange(of: $0, layout).gives(to: [entry.key]) }
    }
  }

  var groups: Set<Int> { Set(waiting.values.joined()) }

  /// The groups to set back.
  var surplus: [Int] { groups.subtracting(waiting.compactMap { kept[$0.key] ?? $0.value.min() }).sorted() }

  /// The names of the full hosts, if no other group is moving.
  var stoppingNames: [String] {
    let groups = groups
    guard layout.groups.indices.allSatisfy({ layout.groups[$0].phase != .moving || groups.contains($0) }) else {
      return []
    }
    return layout.members.filter { waiting[$0.member] != nil }.map(\.name)
  }

  /// Up to so many of these groups to move next.
  func next(of old: [Int], countMax: Int) -> [Int] {
    guard !waiting.isEmpty else {
      return Array(old.lazy.filter { GroupChange(of: $0, layout).isMove }.prefix(countMax))
    }
    var (freeing, others): ([Int], [Int]) = ([], [])
    for group in old where freeing.count < countMax {
      let change = GroupChange(of: group, layout)
      guard change.isMove, !change.gives(to: waiting.keys), !change.involves(kept.keys) else { continue }
      if change.takes(from: waiting.keys) { freeing.append(group) } else { others.append(group) }
    }
    return Array((freeing + others).prefix(countMax))
  }
}
