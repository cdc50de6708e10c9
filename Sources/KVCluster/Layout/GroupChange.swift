import KVCore

/// The effect of a change of the member list on one group: whether any of its slots gets different owners, and which
/// copies the next owners must compare before the group switches. Nodes and the simulation share this logic.
package struct GroupChange: Sendable {
  private let group: Int
  private let layout: Layout
  /// Whether any slot of the group gets a different set of owners.
  package let isMove: Bool
  private let comparesAll: Bool

  /// `layout` should have a next list. Without one, `isMove` is false.
  package init(of group: Int, _ layout: Layout, rules: LayoutRules = .all) {
    (self.group, self.layout) = (group, layout)
    isMove = layout.target(of: group).map { Self.changesOwners(group, layout, to: $0) } ?? false
    comparesAll = isMove && rules.contains(.comparesWholeGroups)
  }

  /// Returns the slot's current owners, whose copies the next owner `member` must compare with its own before it counts
  /// as synced. Returns nil if there is nothing to compare.
  package func sources(of slot: Slot, for member: Member) -> View? {
    let view = layout.view(of: slot)
    guard let next = view.nextOwners, next.contains(member), requiresComparison(view.owners, next) else { return nil }
    // A sole owner already has everything that was decided, and owners that were given up cannot be asked.
    if view.owners == [member] || Set(view.owners).isSubset(of: layout.lost) { return nil }
    return View(epoch: view.epoch, owners: view.owners, lost: view.lost)
  }

  /// Returns whether enough next owners of each slot have the whole group: a majority, and all others that are not
  /// `absent`. If most next owners are given up, the remaining ones suffice, provided that the current list has lost
  /// members too.
  package func isComplete(at synced: [Member], absent: [Member]) -> Bool {
    layout.exampleSlots(of: group).allSatisfy { slot in
      let view = layout.view(of: slot)
      guard let next = view.nextOwners, requiresComparison(view.owners, next) else { return true }
      return Self.areEnoughSynced(synced, of: next, layout)
        && next.allSatisfy { synced.contains($0) || absent.contains($0) }
    }
  }

  /// Returns whether, for some slot that must be compared, the next owners have no majority without `members`.
  func requiresForMajority(_ members: Set<Member>) -> Bool {
    layout.exampleSlots(of: group).contains { slot in
      let view = layout.view(of: slot)
      guard let next = view.nextOwners, requiresComparison(view.owners, next) else { return false }
      return 2 * next.count(where: members.contains) >= next.count
    }
  }

  /// Returns whether one of `members` becomes an owner of a slot in the group.
  func assignsSlots(to members: some Collection<Member>) -> Bool {
    hasOwner(among: members, by: layout.target(of: group), notBy: layout.source(of: group))
  }

  /// Returns whether one of `members` is a next owner of a slot in the group.
  func involves(_ members: some Collection<Member>) -> Bool {
    guard !members.isEmpty, let next = layout.target(of: group) else { return false }
    return Self.exampleSlots(of: group, next, nil).contains {
      next.owners(of: $0, without: layout.lost).contains(where: members.contains)
    }
  }

  /// Returns whether one of `members` stops being an owner of a slot in the group.
  func removesSlots(from members: some Collection<Member>) -> Bool {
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

  /// Returns whether the next owners of a slot must compare their copies.
  ///
  /// In a moving group this includes slots whose owners stay, except those with a sole owner. A switch counts for the
  /// whole group, and an owner that misses two switches drops its copies, so the other owners must have everything that
  /// it has.
  private func requiresComparison(_ owners: [Member], _ next: [Member]) -> Bool {
    !Self.areSame(owners, next) || comparesAll && next.count > 1
  }

  /// Compares two lists of owners, ignoring their order. Neither list contains duplicates.
  private static func areSame(_ owners: [Member], _ others: [Member]) -> Bool {
    owners.count == others.count && owners.allSatisfy(others.contains)
  }

  static func areEnoughSynced(_ synced: [Member], of next: [Member], _ layout: Layout) -> Bool {
    layout.isReplicated && !layout.targetsLostMember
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

  /// Returns slots of the group that together cover every combination of owners under the two lists. With `ranges`,
  /// adjacent slots with the same first owner have the same other owners too, so a few slots represent all.
  static func exampleSlots(of group: Int, _ list: MemberList, _ next: MemberList?) -> some Sequence<Slot> {
    ExampleSlots(list: list, nextList: next, slot: Slot(group: group, indexInGroup: 0))
  }
}

/// The slots of a group, starting at `slot`, at which the owners may change under either of two lists.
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
