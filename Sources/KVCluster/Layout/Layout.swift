import KVCore

/// One version of the cluster's agreed membership: which disks are members, and which of them own each group of slots,
/// also while values move.
package struct Layout: Hashable, Sendable {
  package let cluster: ClusterID
  package private(set) var version: UInt64
  package private(set) var current: MemberList
  /// The member list that the running change leads to; nil if no change is running.
  package private(set) var next: MemberList?
  /// The earlier goals of the running change that some groups still use, the earliest first.
  private(set) var superseded: [SupersededGoal] = []
  /// The members of all lists, without duplicate disks. Those of the current list come first.
  package private(set) var members: [LayoutMember] = []
  package private(set) var groups: [GroupState]
  /// The highest member number ever assigned.
  package private(set) var lastMember: Member
  /// The lists of the previous version, whose members must agree to this version.
  package private(set) var predecessors: [MemberList]
  /// The members that were given up, together with their data. No round waits for their votes.
  package private(set) var lost: Set<Member> = []
  /// The desired members of a change that was cancelled. That change does not begin again until the hosts have asked
  /// for something else.
  package private(set) var refused: DesiredMembers?
  /// The ballot of the proposal, which distinguishes this layout from others that were proposed with the same version.
  package private(set) var proposal: Ballot

  /// Creates the first version of a cluster's layout.
  package init(first list: MemberList, of cluster: ClusterID = ClusterID(high: 0, low: 0), proposal: Ballot) {
    self.cluster = cluster
    version = 1
    current = list
    members = list.members
    lastMember = list.members.map(\.member).max() ?? Member(0)
    groups = Array(
      repeating: GroupState(phase: .old, epoch: 1, completedMoveCount: 0, lastMoveEpoch: 0), count: Slot.groupCount)
    predecessors = [list]
    self.proposal = proposal
  }

  /// Creates a layout from its decoded fields.
  init(
    cluster: ClusterID, version: UInt64, current: MemberList, next: MemberList?, superseded: [SupersededGoal] = [],
    groups: [GroupState], lastMember: Member, predecessors: [MemberList], lost: Set<Member>, refused: DesiredMembers?,
    proposal: Ballot
  ) {
    (self.cluster, self.version, self.proposal) = (cluster, version, proposal)
    (self.current, self.next, self.superseded, self.predecessors) = (current, next, superseded, predecessors)
    (self.groups, self.lastMember, self.lost, self.refused) = (groups, lastMember, lost, refused)
    updateMembers()
  }

  /// Returns a copy with lookup tables, which finds owners in a time that does not depend on the number of hosts.
  /// Tables are shared with `earlier` where the lists are equal.
  package func withOwnerTables(like earlier: Layout?) -> Layout {
    var layout = self
    layout.mapLists { $0.withOwnerTable(like: earlier?.lists ?? []) }
    return layout
  }

  /// The layout as it will be once all groups have moved. Used only for planning.
  var afterAllMoves: Layout {
    var layout = self
    (layout.current, layout.next, layout.superseded) = (next ?? current, nil, [])
    for group in groups.indices { layout.groups[group].phase = .old }
    layout.updateMembers()
    return layout
  }

  private mutating func mapLists(_ transform: (MemberList) -> MemberList) {
    (current, next) = (transform(current), next.map(transform))
    for place in superseded.indices { superseded[place].list = transform(superseded[place].list) }
  }

  /// Drops the superseded goals that no group uses any more, and recomputes `members` from the remaining lists.
  private mutating func updateMembers() {
    superseded.removeAll { !$0.isUsed }
    var seen: Set<DiskID> = []
    members = lists.flatMap(\.members).filter { seen.insert($0.disk).inserted }
  }
}

/// The transitions from one layout to the next. Each returns a new version.
extension Layout {
  /// Begins a change to `list`. No group moves yet.
  package func changing(to list: MemberList, proposal: Ballot) -> Layout {
    precondition(next == nil, "one change at a time")
    var following = redirecting(to: list, proposal: proposal)
    following.refused = nil
    return following
  }

  /// Gives the change a new goal. No group's voters change: each group continues from the list that it has reached or
  /// is moving to.
  package func redirecting(to list: MemberList, proposal: Ballot) -> Layout {
    var following = nextVersion(proposal)
    if let next {
      let arrived = Set(groups.indices.filter { groups[$0].phase == .new })
      let arriving = Set(groups.indices.filter { groups[$0].phase == .moving }).subtracting(
        superseded.flatMap(\.arrivingGroups))
      following.superseded.append(SupersededGoal(list: next, arrivedGroups: arrived, arrivingGroups: arriving))
      for group in arrived { following.groups[group].phase = .old }
    }
    following.next = list
    following.updateMembers()
    following.lastMember = max(lastMember, list.members.map(\.member).max() ?? lastMember)
    return following
  }

  /// Starts moving the given groups. The owners in both lists then vote on their keys.
  package func moving(_ moved: [Int], proposal: Ballot) -> Layout {
    changingGroups(moved, from: .old, to: .moving, proposal)
  }

  /// Switches the given groups to their next owners.
  ///
  /// A group whose owners stay does not count as switched. Its owners have compared nothing, so one that was absent may
  /// hold one of only two copies of a value, and must not drop it.
  package func switching(_ moved: [Int], proposal: Ballot, rules: LayoutRules = .all) -> Layout {
    var following = changingGroups(moved, from: .moving, to: .new, proposal)
    for group in moved where !rules.contains(.countsOnlyOwnerChangesAsSwitches) || GroupChange(of: group, self).isMove {
      following.groups[group].completedMoveCount &+= 1
      following.groups[group].lastMoveEpoch = groups[group].epoch
    }
    return following
  }

  /// Sets the given moving groups back to their previous owners. This is always safe, because those owners have taken
  /// part in every write.
  package func cancelling(_ moved: [Int], proposal: Ballot) -> Layout {
    changingGroups(moved, from: .moving, to: .old, proposal)
  }

  /// Reverses the running change by swapping the current and next lists, so that the groups move back one by one.
  /// Moving groups are set back. The desired members passed as `refusing` do not begin another change.
  package func reversing(refusing desired: DesiredMembers? = nil, proposal: Ballot) -> Layout {
    guard let next else { preconditionFailure("there is a change to go back on") }
    let moving = groups.indices.filter { groups[$0].phase == .moving }
    var following = cancelling(moving, proposal: proposal)
    (following.current, following.next, following.refused) = (next, current, desired)
    following.updateMembers()
    for group in groups.indices where !isAtSupersededGoal(group) {
      following.groups[group].phase = following.groups[group].phase == .old ? .new : .old
    }
    return following
  }

  /// Clears `refused`, so that the cancelled change may be requested again.
  package func clearingRefused(proposal: Ballot) -> Layout {
    var following = nextVersion(proposal)
    following.refused = nil
    return following
  }

  /// Gives up `members` permanently. The version jumps ahead, so that it overrides any layout that they may have
  /// decided among themselves, should they ever return.
  ///
  /// If this layout is not known to be decided, `decided` is the last version that is. Groups that have changed since
  /// then get a new epoch, because their owners may have been decided differently elsewhere. If values have copies, all
  /// groups get a new epoch, so that a delayed request from a lost host cannot take effect after the remaining hosts
  /// have decided without it.
  package func givingUp(
    _ members: Set<Member>, since decided: UInt64 = .max, proposal: Ballot, rules: LayoutRules = .all
  ) -> Layout {
    var following = nextVersion(proposal)
    following.lost.formUnion(members)
    guard rules.contains(.skipsVersionsWhenForced) else { return following }
    // Each round derives the size of the jump from its own ballot, so that two layouts that are forced independently
    // have different versions and the higher one prevails.
    let drawn =
      RendezvousDraw.mix(proposal.counter ^ UInt64(proposal.member.number) << 48) >> (64 - Self.versionJumpFactorBits)
    following.version = version + Self.forcedVersionJumpMin * (1 + drawn)
    let isRenewed = isReplicated && rules.contains(.fencesLostMembers)
    for group in groups.indices
    where isRenewed || groups[group].epoch > decided && rules.contains(.advancesEpochsWhenForced) {
      following.groups[group].epoch = following.version
    }
    return following
  }

  /// Replaces a member that was given up with another disk of the same host, in all lists. The new disk's slots start
  /// empty, so all groups get a new epoch.
  package func substituting(
    _ lost: Member, by disk: DiskID, proposal: Ballot, rules: LayoutRules = .all
  ) -> Layout {
    precondition(self.lost.contains(lost) && member(of: disk) == nil, "a new disk for one that was given up")
    var following = nextVersion(proposal)
    following.lastMember = Member(lastMember.number + 1)
    following.mapLists { [member = following.lastMember] in $0.substituting(lost, by: member, on: disk) }
    following.updateMembers()
    guard rules.contains(.advancesEpochsWhenForced) else { return following }
    for group in groups.indices { following.groups[group].epoch = following.version }
    return following
  }

  /// The minimum jump in version when members are given up. It exceeds the number of versions that the overridden
  /// layouts can reach.
  package static let forcedVersionJumpMin: UInt64 = 1 << 20
  /// The number of bits in the pseudorandom factor by which `forcedVersionJumpMin` is multiplied.
  private static let versionJumpFactorBits: UInt64 = 28

  /// Ends the change. Either all groups must have moved, or none.
  package func finished(proposal: Ballot) -> Layout {
    precondition(lists.count == 2 && groups.allSatisfy { $0.phase == groups[0].phase }, "all groups are in one place")
    var following = nextVersion(proposal)
    if groups[0].phase == .new, let next { following.current = next }
    following.next = nil
    following.members = following.current.members
    for group in groups.indices { following.groups[group].phase = .old }
    return following
  }

  private func changingGroups(
    _ moved: [Int], from before: GroupState.Phase, to after: GroupState.Phase, _ proposal: Ballot
  ) -> Layout {
    var following = nextVersion(proposal)
    for group in moved {
      precondition(groups[group].phase == before, "a group goes one step at a time")
      following.groups[group].phase = after
      following.groups[group].epoch = following.version
      if after != .moving { following.endMove(of: group, hasArrived: after == .new) }
    }
    if !superseded.isEmpty { following.updateMembers() }
    return following
  }

  /// Updates the superseded goals when a group's move ends. A group that has arrived at a superseded goal must still
  /// move to the next list.
  private mutating func endMove(of group: Int, hasArrived: Bool) {
    for place in superseded.indices {
      if hasArrived { superseded[place].arrivedGroups.remove(group) }
      guard superseded[place].arrivingGroups.remove(group) != nil, hasArrived else { continue }
      superseded[place].arrivedGroups.insert(group)
      groups[group].phase = .old
    }
  }

  private func nextVersion(_ proposal: Ballot) -> Layout {
    var following = self
    following.version += 1
    following.predecessors = lists
    following.lost.formIntersection(members.map(\.member))
    following.proposal = proposal
    return following
  }
}
