import KVCore

/// Queries for the owners, coordinators and voters under a layout.
extension Layout {
  /// The member lists that are in force: the current list, any superseded goals, and the next list.
  package var lists: [MemberList] { next.map { [current] + superseded.map(\.list) + [$0] } ?? [current] }

  /// Returns the member number of a disk, or nil if the disk is not a member.
  package func member(of disk: DiskID) -> Member? { members.first { $0.disk == disk }?.member }

  /// Returns whether `disks` include a majority of every list that is in force.
  package func isQuorum(_ disks: Set<DiskID>, without lost: Set<Member> = []) -> Bool {
    lists.allSatisfy { $0.isMajority(disks, without: self.lost.union(lost)) }
  }

  /// Returns whether `disks` include a majority of every list of the previous version.
  package func isQuorumOfPreviousLayout(_ disks: Set<DiskID>, without lost: Set<Member> = []) -> Bool {
    predecessors.allSatisfy { $0.isMajority(disks, without: self.lost.union(lost)) }
  }

  /// Returns the slot's first owner, which runs the rounds for its keys and serves them.
  package func coordinator(of slot: Slot) -> LayoutMember {
    owningList(of: slot.group).firstOwner(of: slot)
  }

  private func owningList(of group: Int) -> MemberList {
    groups[group].phase == .new ? next ?? current : source(of: group)
  }

  /// Whether values have several copies in the current or the next list.
  package var isReplicated: Bool { current.copies > 1 || next.map { $0.copies > 1 } ?? false }

  /// Whether some values may have lost a majority of their copies, so that the surviving ones are their last copies.
  package var mayHaveLostCopyMajority: Bool {
    lost.count > 1
      && ([current] + superseded.map(\.list)).contains { $0.copies > 2 && !$0.surelyKeepsMajorities(without: lost) }
  }

  /// Returns the members that can coordinate requests for the slot, in the order in which to try them: all voters if
  /// values have copies, and otherwise the owner of the only copy.
  package func coordinators(of slot: Slot) -> [LayoutMember] {
    guard isReplicated else { return [coordinator(of: slot)] }
    return view(of: slot).voters.compactMap { voter in members.first { $0.member == voter } }
  }

  /// Returns whether `disk` is one of the slot's `coordinators`.
  package func isCoordinator(_ disk: DiskID?, of slot: Slot) -> Bool {
    guard isReplicated else { return coordinator(of: slot).disk == disk }
    let view = view(of: slot)
    return members.contains { $0.disk == disk && view.hasVoter($0.member) }
  }

  /// Whether the next list has a member that was given up, and the current list has none.
  package var targetsLostMember: Bool { containsLostMember(next) && !containsLostMember(current) }

  /// Whether the current list has a member that was given up, and the next list has none.
  package var removesLostMembers: Bool { containsLostMember(current) && !containsLostMember(next) }

  private func containsLostMember(_ list: MemberList?) -> Bool {
    list?.members.contains { lost.contains($0.member) } ?? false
  }

  /// The number of groups that have switched to their next owners.
  package var movedGroupCount: Int { groups.count { $0.phase == .new } }

  /// Returns the group's epoch, and whether several members may vote on it.
  package func ownership(_ group: Int) -> GroupOwnership {
    GroupOwnership(epoch: groups[group].epoch, isShared: hasMultipleVoters(group))
  }

  /// Returns whether more than one member may vote on the group's keys.
  package func hasMultipleVoters(_ group: Int) -> Bool {
    current.copies > 1 || groups[group].phase != .old || isAtSupersededGoal(group)
  }

  /// Returns the members that vote on the slot's keys.
  package func view(of slot: Slot) -> View {
    let state = groups[slot.group]
    let owners = owningList(of: slot.group).owners(of: slot, without: lost)
    let nextOwners = state.phase == .moving ? target(of: slot.group)?.owners(of: slot, without: lost) : nil
    return View(
      epoch: state.epoch, owners: owners, nextOwners: nextOwners,
      lost: lost.isEmpty ? [] : lost.intersection(owners + (nextOwners ?? [])))
  }

  /// Returns whether every slot of `member` has a quorum without it and without `others`. If so, no value is lost with
  /// its disk.
  package func keepsQuorumWithout(_ member: Member, along others: Set<Member> = []) -> Bool {
    groups.indices.allSatisfy { group in
      exampleSlots(of: group).allSatisfy { slot in
        let view = view(of: slot)
        return !view.hasVoter(member) || view.isQuorum { $0 != member && !others.contains($0) }
      }
    }
  }

  /// Returns whether a moving group may be set back. If all owners of a slot were given up, the values that have
  /// already moved are the last copies, so the group must keep moving.
  func canRollBack(_ group: Int) -> Bool {
    !exampleSlots(of: group).contains { lost.isSuperset(of: view(of: $0).owners) }
  }

  /// Returns slots of the group that together cover every combination of owners under its source and target lists.
  func exampleSlots(of group: Int) -> some Sequence<Slot> {
    GroupChange.exampleSlots(of: group, source(of: group), target(of: group))
  }

  /// Returns the members of an earlier layout that are given up. If a layout has been forced since, every member that
  /// has left may have been given up, and is included.
  package func membersGivenUp(since earlier: Layout) -> Set<Member> {
    guard version >= earlier.version + Self.forcedVersionJumpMin else { return earlier.lost }
    return Set(earlier.members.map(\.member)).subtracting(members.map(\.member)).union(lost)
  }

  /// Returns the slots that `member` must not keep although it may have their last copies, because all their owners are
  /// given up.
  package func orphanedSlots(at member: Member, since earlier: Layout) -> Set<Slot> {
    let givenUp = membersGivenUp(since: earlier)
    guard !givenUp.isEmpty, !givenUp.contains(member) else { return [] }
    // Skip the groups that have switched, since their new owners have the values.
    let changed = groups.indices.filter {
      groups[$0].epoch != earlier.groups[$0].epoch
        && groups[$0].completedMoveCount == earlier.groups[$0].completedMoveCount
    }
    return Set(
      changed.flatMap(Slot.all(inGroup:)).filter { slot in
        let before = earlier.view(of: slot)
        return givenUp.isSuperset(of: before.owners) && (before.hasVoter(member) || view(of: slot).hasVoter(member))
          && !mayKeepCopies(slot, at: member, since: earlier)
      })
  }

  /// Returns whether a member that last used the layout `earlier` may keep its copies of a slot. If not, it has missed
  /// changes and must start empty; otherwise values whose tombstones were purged meanwhile would reappear.
  package func mayKeepCopies(_ slot: Slot, at member: Member, since earlier: Layout) -> Bool {
    let (before, now) = (earlier.view(of: slot), view(of: slot))
    let (stateBefore, state) = (earlier.groups[slot.group], groups[slot.group])
    // A slot cannot move without its sole owner's response, so that owner cannot have missed a move.
    let isSole = before.owners == [member] && (before.nextOwners ?? [member]) == [member]
    if isSole, now.owners.contains(member) { return true }
    switch state.completedMoveCount &- stateBefore.completedMoveCount {
    case 0 where before.owners.contains(member): return true
    case 0: return before.hasVoter(member) && before.epoch == now.epoch
    // An owner in the old list has been an owner throughout. A next owner must have taken part in the move that led to
    // this switch.
    case 1 where now.owners.contains(member):
      return before.owners.contains(member) || (before.hasVoter(member) && before.epoch == state.lastMoveEpoch)
    default: return false
    }
  }
}
