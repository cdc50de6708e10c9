import KVCore

/// Who owns, coordinates and votes under a layout.
extension Layout {
  /// The lists that are in force.
  package var lists: [MemberList] { next.map { [current] + superseded.map(\.list) + [$0] } ?? [current] }

  /// The number of a disk, or nil if it is no member.
  package func member(of disk: DiskID) -> Member? { members.first { $0.disk == disk }?.member }

  /// Whether a majority of each list that is in force is among these.
  package func isQuorum(_ disks: Set<DiskID>, without lost: Set<Member> = []) -> Bool {
    lists.allSatisfy { $0.isMajority(disks, without: self.lost.union(lost)) }
  }

  /// Whether the lists before this one agree to it.
  package func isAgreed(_ disks: Set<DiskID>, without lost: Set<Member> = []) -> Bool {
    predecessors.allSatisfy { $0.isMajority(disks, without: self.lost.union(lost)) }
  }

  /// Who runs the rounds about a slot's keys, and answers for them.
  package func coordinator(of slot: Slot) -> LayoutMember {
    owningList(of: slot.group).firstOwner(of: slot)
  }

  private func owningList(of group: Int) -> MemberList {
    groups[group].phase == .new ? next ?? current : source(of: group)
  }

  /// Whether values have several copies, or are to have.
  package var hasCopies: Bool { current.copies > 1 || next.map { $0.copies > 1 } ?? false }

  /// Whether some values may have lost most of their copies, while others have not.
  package var hasLastCopies: Bool {
    lost.count > 1
      && ([current] + superseded.map(\.list)).contains { $0.copies > 2 && !$0.surelyKeepsMajorities(without: lost) }
  }

  /// Those that answer for a slot's keys, the one that is to be asked first in front. Where there are copies all who vote do;
  /// otherwise the host with the only copy.
  package func coordinators(of slot: Slot) -> [LayoutMember] {
    guard hasCopies else { return [coordinator(of: slot)] }
    return view(of: slot).voters.compactMap { voter in members.first { $0.member == voter } }
  }

  /// Whether a disk is that of one of them.
  package func isCoordinator(_ disk: DiskID?, of slot: Slot) -> Bool {
    guard hasCopies else { return coordinator(of: slot).disk == disk }
    let view = view(of: slot)
    return members.contains { $0.disk == disk && view.hasVoter($0.member) }
  }

  /// Whether values move to a member that was given up, and came from a list without one.
  package var leadsIntoLoss: Bool { hasLost(next) && !hasLost(current) }

  /// Whether values move away from a member that was given up.
  package var leadsAway: Bool { hasLost(current) && !hasLost(next) }

  private func hasLost(_ list: MemberList?) -> Bool {
    list?.members.contains { lost.contains($0.member) } ?? false
  }

  /// How many groups have arrived at their next owners.
  package var movedGroupCount: Int { groups.count { $0.phase == .new } }

  /// How things stand with a group.
  package func ownership(_ group: Int) -> GroupOwnership {
    GroupOwnership(epoch: groups[group].epoch, isShared: isShared(group))
  }

  /// Whether more than one node may vote about a group.
  package func isShared(_ group: Int) -> Bool {
    current.copies > 1 || groups[group].phase != .old || isAtSupersededGoal(group)
  }

  /// Who votes about a slot's keys.
  package func view(of slot: Slot) -> View {
    let state = groups[slot.group]
    let owners = owningList(of: slot.group).owners(of: slot, without: lost)
    let nextOwners = state.phase == .moving ? target(of: slot.group)?.owners(of: slot, without: lost) : nil
    return View(
      epoch: state.epoch, owners: owners, nextOwners: nextOwners,
      lost: lost.isEmpty ? [] : lost.intersection(owners + (nextOwners ?? [])))
  }

  /// Whether the owners of all slots of a member are enough to decide without it and without the others: then nothing is lost
  /// with its disk.
  package func canSpare(_ member: Member, along others: Set<Member> = []) -> Bool {
    groups.indices.allSatisfy { group in
      exampleSlots(of: group).allSatisfy { slot in
        let view = view(of: slot)
        return !view.hasVoter(member) || view.isQuorum { $0 != member && !others.contains($0) }
      }
    }
  }

  /// If all owners of a slot were given up, what has arrived of it is the last copy, and its group must keep moving.
  func canSetBack(_ group: Int) -> Bool {
    !exampleSlots(of: group).contains { lost.isSuperset(of: view(of: $0).owners) }
  }

  /// Slots of a group with all owners that it has by its source and its target.
  func exampleSlots(of group: Int) -> some Sequence<Slot> {
    GroupChange.exampleSlots(of: group, source(of: group), target(of: group))
  }

  /// The members of an earlier version that are given up. After a forced version, each that has left may be.
  package func givenUp(since earlier: Layout) -> Set<Member> {
    guard version >= earlier.version + Self.forcedVersions else { return earlier.lost }
    return Set(earlier.members.map(\.member)).subtracting(members.map(\.member)).union(lost)
  }

  /// The slots that a member must not keep, although it may have their last copies: all their owners are given up.
  package func orphanedSlots(at member: Member, since earlier: Layout) -> Set<Slot> {
    let givenUp = givenUp(since: earlier)
    guard !givenUp.isEmpty, !givenUp.contains(member) else { return [] }
    // A group that has switched has its values at the new owners.
    let changed = groups.indices.filter {
      groups[$0].epoch != earlier.groups[$0].epoch && groups[$0].switches == earlier.groups[$0].switches
    }
    return Set(
      changed.flatMap(Slot.all(inGroup:)).filter { slot in
        let before = earlier.view(of: slot)
        return givenUp.isSuperset(of: before.owners) && (before.hasVoter(member) || view(of: slot).hasVoter(member))
          && !keeps(slot, at: member, since: earlier)
      })
  }

  /// Whether a member that used an earlier version may keep what it has of a slot. Otherwise it missed something, and
  /// starts with nothing: else what was deleted and forgotten meanwhile would come back.
  package func keeps(_ slot: Slot, at member: Member, since earlier: Layout) -> Bool {
    let (before, now) = (earlier.view(of: slot), view(of: slot))
    let (stateBefore, state) = (earlier.groups[slot.group], groups[slot.group])
    // A sole owner stays one until it has answered in the move, so that it knows of the move.
    let isSole = before.owners == [member] && (before.nextOwners ?? [member]) == [member]
    if isSole, now.owners.contains(member) { return true }
    switch state.switches &- stateBefore.switches {
    case 0 where before.owners.contains(member): return true
    case 0: return before.hasVoter(member) && before.epoch == now.epoch
    // A member that was an owner of the old list has been one throughout; one that was to be one must have been in that very move.
    case 1 where now.owners.contains(member):
      return before.owners.contains(member) || (before.hasVoter(member) && before.epoch == state.switchedFrom)
    default: return false
    }
  }
}
