import KVCore

/// What a change of the list means for one group: whether any of its slots gets other owners, and what these compare before
/// the group is theirs. Nodes and the simulation both ask here.
package struct GroupChange: Sendable {
  private let group: Int
  private let layout: Layout
  /// Whether a slot of the group gets other owners. Their order does not matter.
  package let isMove: Bool
  private let comparesAll: Bool

  /// `layout` is one with a next list.
  package init(of group: Int, _ layout: Layout, rules: LayoutRules = .all) {
    (self.group, self.layout) = (group, layout)
    isMove = layout.target(of: group).map { Self.changesOwners(group, layout, to: $0) } ?? false
    comparesAll = isMove && rules.contains(.comparesWholeGroups)
  }

  /// The present owners of a slot, whose copies a next owner compares with its own before it counts as one that has all of
  /// the group; nil if there is nothing to compare.
  package func sources(of slot: Slot, for member: Member) -> View? {
    let view = layout.view(of: slot)
    guard let next = view.nextOwners, next.contains(member), isCompared(view.owners, next) else { return nil }
    // A sole owner has all that was decided. And the only copy may be gone.
    if view.owners == [member] || Set(view.owners).isSubset(of: layout.lost) { return nil }
    return View(epoch: view.epoch, owners: view.owners, lost: view.lost)
  }

  /// Whether enough of the next owners of each slot have all of the group: most of them, and of the rest all but those that
  /// are absent. If most of them are given up, all that are left are enough, if as much was given up before.
  package func isComplete(at synced: [Member], absent: [Member]) -> Bool {
    layout.exampleSlots(of: group).allSatisfy { slot in
      let view = layout.view(of: slot)
      guard let next = view.nextOwners, isCompared(view.owners, next) else { return true }
      return Self.isEnough(synced, of: next, layout) && next.allSatisfy { synced.contains($0) || absent.contains($0) }
    }
  }

  /// Whether the next owners of some slot that must be compared have no majority without these members.
  func needs(_ members: Set<Member>) -> Bool {
    layout.exampleSlots(of: group).contains { slot in
      let view = layout.view(of: slot)
      guard let next = view.nextOwners, isCompared(view.owners, next) else { return false }
      return 2 * next.count(where: members.contains) >= next.count
    }
  }

  /// Whether one of these members becomes an owner of a slot.
  func gives(to members: some Collection<Member>) -> Bool {
    hasOwner(among: members, by: layout.target(of: group), notBy: layout.source(of: group))
  }

  /// Whether one of these members is a next owner of a slot.
  func involves(_ members: some Collection<Member>) -> Bool {
    guard !members.isEmpty, let next = layout.target(of: group) else { return false }
    return Self.exampleSlots(of: group, next, nil).contains {
      next.owners(of: $0, without: layout.lost).contains(where: members.contains)
    }
  }

  /// Whether one of these members stops being an owner of a slot.
  func takes(from members: some Collection<Member>) -> Bool {
    hasOwner(among: members, by: layout.source(of: group), notBy: layout.target(of: group))
  }

  private func hasOwner(among members: some Collection<Member>, by list: MemberList?, notBy other: MemberList?) -> Bool
  {
    guard let list, let other else { return false }
    return Self.exampleSlots(of: group, list, other).contains { slot in
      list.owners(of: slot, without: layout.lost).contains {
        members.contains($0) && !other.owners(of: slot, without: layout.lost).contains($0)
      }
    }
  }

  /// Slots of a group that moves are compared even if their own owners stay: the switch counts for the whole group, and an
  /// owner that misses two of them drops its copies, so the others must have what it has. Only a sole owner never does.
  private func isCompared(_ owners: [Member], _ next: [Member]) -> Bool {
    !Self.areSame(owners, next) || comparesAll && next.count > 1
  }

  /// In any order. No member owns a slot twice.
  private static func areSame(_ owners: [Member], _ others: [Member]) -> Bool {
    owners.count == others.count && owners.allSatisfy(others.contains)
  }

  static func isEnough(_ synced: [Member], of next: [Member], _ layout: Layout) -> Bool {
    layout.hasCopies && !layout.leadsIntoLoss
      ? View(epoch: 0, owners: next, lost: layout.lost).isQuorum(synced) : View.isMajority(synced, of: next)
  }

  private static func changesOwners(_ group: Int, _ layout: Layout, to next: MemberList) -> Bool {
    let list = layout.source(of: group)
    if list.copies == 1, next.copies == 1 {
      return exampleSlots(of: group, list, next).contains {
        list.firstOwner(of: $0).member != next.firstOwner(of: $0).member
      }
    }
    return exampleSlots(of: group, list, next).contains { slot in
      !areSame(list.owners(of: slot, without: layout.lost), next.owners(of: slot, without: layout.lost))
    }
  }

  /// Slots of a group with all owners that it has by two lists: by ranges, those with the same first owners have the same
  /// others too, and lie side by side, so that a few stand for all.
  static func exampleSlots(of group: Int, _ list: MemberList, _ next: MemberList?) -> some Sequence<Slot> {
    ExampleSlots(list: list, nextList: next, slot: Slot(group: group, place: 0))
  }
}

/// The slots of a group, from one on, at which the owners may change by one of two lists.
private struct ExampleSlots: Sequence, IteratorProtocol {
  let list: MemberList
  let nextList: MemberList?
  var slot: Slot?

  mutating func next() -> Slot? {
    guard let present = slot else { return nil }
    let number = Swift.min(
      list.nextOwned(after: present)?.number ?? .max, nextList?.nextOwned(after: present)?.number ?? .max)
    slot = number / Slot.countPerGroup == present.group ? Slot(number: number) : nil
    return present
  }
}
