import KVCore

/// Who is in the cluster and where values are: one version of what the nodes decide among themselves.
package struct Layout: Hashable, Sendable {
  package let cluster: ClusterID
  package private(set) var version: UInt64
  package private(set) var current: MemberList
  /// Where the cluster is going, while it goes.
  package private(set) var next: MemberList?
  /// Where it was going before, the earliest first.
  private(set) var superseded: [SupersededGoal] = []
  /// The members in any list, each disk once, those of the present list first.
  package private(set) var members: [LayoutMember] = []
  package private(set) var groups: [GroupState]
  /// The highest number ever given to a member.
  package private(set) var lastMember: Member
  /// The lists of the version before, whose members must agree to this one.
  package private(set) var predecessors: [MemberList]
  /// Members that are gone for good, and what they held with them: no round waits for their word.
  package private(set) var lost: Set<Member> = []
  /// What was wished and then called off: nothing begins because of it before something else is wished.
  package private(set) var refused: DesiredMembers?
  /// Tells this version from others that were proposed for the same number.
  package private(set) var proposal: Ballot

  /// The first version.
  package init(first list: MemberList, of cluster: ClusterID = ClusterID(high: 0, low: 0), proposal: Ballot) {
    self.cluster = cluster
    version = 1
    current = list
    members = list.members
    lastMember = list.members.map(\.member).max() ?? Member(0)
    groups = Array(
      repeating: GroupState(phase: .old, epoch: 1, switches: 0, switchedFrom: 0), count: Slot.groupCount)
    predecessors = [list]
    self.proposal = proposal
  }

  /// A version that was decided elsewhere.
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

  /// The same layout, which finds owners in a time that does not depend on the number of hosts. It shares the tables of an earlier one.
  package func tabulated(like earlier: Layout?) -> Layout {
    var layout = self
    layout.mapLists { $0.tabulated(like: earlier?.lists ?? []) }
    return layout
  }

  /// The layout as it would be if all groups had arrived, for planning.
  var outcome: Layout {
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

  /// Drops the goals that no group uses any more, and collects the members of the other lists.
  private mutating func updateMembers() {
    superseded.removeAll { !$0.isUsed }
    var seen: Set<DiskID> = []
    members = lists.flatMap(\.members).filter { seen.insert($0.disk).inserted }
  }
}

/// What may follow a layout. Each is a version of its own.
extension Layout {
  /// A change begins; nothing moves yet.
  package func changing(to list: MemberList, proposal: Ballot) -> Layout {
    precondition(next == nil, "one change at a time")
    var following = redirecting(to: list, proposal: proposal)
    following.refused = nil
    return following
  }

  /// The change takes a new goal. No group gets other voters by that: each goes on from where it is, or is moving to.
  package func redirecting(to list: MemberList, proposal: Ballot) -> Layout {
    var following = following(proposal)
    if let next {
      let arrived = Set(groups.indices.filter { groups[$0].phase == .new })
      let arriving = Set(groups.indices.filter { groups[$0].phase == .moving }).subtracting(
        superseded.flatMap(\.arriving))
      following.superseded.append(SupersededGoal(list: next, arrived: arrived, arriving: arriving))
      for group in arrived { following.groups[group].phase = .old }
    }
    following.next = list
    following.updateMembers()
    following.lastMember = max(lastMember, list.members.map(\.member).max() ?? lastMember)
    return following
  }

  /// These groups' keys become the business of both lists' owners.
  package func moving(_ moved: [Int], proposal: Ballot) -> Layout {
    changingGroups(moved, from: .old, to: .moving, proposal)
  }

  /// These groups have arrived. If the owners of a group stay, that does not count as a switch: they have compared nothing, so
  /// an owner that was away may be one of two that have a value, and must not drop it.
  package func switching(_ moved: [Int], proposal: Ballot, rules: LayoutRules = .all) -> Layout {
    var following = changingGroups(moved, from: .moving, to: .new, proposal)
    for group in moved where !rules.contains(.countsOnlyMoves) || GroupChange(of: group, self).isMove {
      following.groups[group].switches &+= 1
      following.groups[group].switchedFrom = groups[group].epoch
    }
    return following
  }

  /// These groups stay where they were, which is always safe: every write was there too.
  package func cancelling(_ moved: [Int], proposal: Ballot) -> Layout {
    changingGroups(moved, from: .moving, to: .old, proposal)
  }

  /// The way back to the list that the change began with, group by group: the same change seen from its other end. What
  /// was moving stays where it was. Where a wish is refused, it begins nothing again.
  package func reversing(refusing wish: DesiredMembers? = nil, proposal: Ballot) -> Layout {
    guard let next else { preconditionFailure("there is a change to go back on") }
    let moving = groups.indices.filter { groups[$0].phase == .moving }
    var following = cancelling(moving, proposal: proposal)
    (following.current, following.next, following.refused) = (next, current, wish)
    following.updateMembers()
    for group in groups.indices where !isAtSupersededGoal(group) {
      following.groups[group].phase = following.groups[group].phase == .old ? .new : .old
    }
    return following
  }

  /// What was called off may be wished again.
  package func acceptingWishes(proposal: Ballot) -> Layout {
    var following = following(proposal)
    following.refused = nil
    return following
  }

  /// Members are gone for good. What they may have decided among themselves meanwhile is overridden, should they ever be
  /// heard of again: they cannot have come as far. Where the version before is not known to be decided, `decided` is the
  /// last that is: which hosts own the groups that have changed since may have been decided otherwise elsewhere, so
  /// that they are given an epoch of their own. So is all of which there are copies: what the hosts that are given up have asked
  /// of the hosts that are left must not come to be done after these have decided without them.
  package func losing(
    _ members: Set<Member>, since decided: UInt64 = .max, proposal: Ballot, rules: LayoutRules = .all
  ) -> Layout {
    var following = following(proposal)
    following.lost.formUnion(members)
    guard rules.contains(.jumpsWhenForced) else { return following }
    // Two that are forced apart from each other are not of one version, so that the higher one prevails later: each round
    // draws from its own ballot how far it goes.
    let drawn = RendezvousDraw.mix(proposal.counter ^ UInt64(proposal.member.number) << 48) >> (64 - Self.drawnBits)
    following.version = version + Self.forcedVersions * (1 + drawn)
    let isRenewed = hasCopies && rules.contains(.refusesTheLost)
    for group in groups.indices where isRenewed || groups[group].epoch > decided && rules.contains(.renewsEpochs) {
      following.groups[group].epoch = following.version
    }
    return following
  }

  /// Another disk of the same host stands in for a member that was given up, in whatever lists that is. Its slots begin
  /// with nothing; so every member's votes about them begin anew.
  package func substituting(
    _ lost: Member, by disk: DiskID, proposal: Ballot, rules: LayoutRules = .all
  ) -> Layout {
    precondition(self.lost.contains(lost) && member(of: disk) == nil, "a new disk for one that was given up")
    var following = following(proposal)
    following.lastMember = Member(lastMember.number + 1)
    following.mapLists { [member = following.lastMember] in $0.substituting(lost, by: member, on: disk) }
    following.updateMembers()
    guard rules.contains(.renewsEpochs) else { return following }
    for group in groups.indices { following.groups[group].epoch = following.version }
    return following
  }

  /// How many versions ahead a layout is at least that has been forced: more than those come to that it overrides.
  package static let forcedVersions: UInt64 = 1 << 20
  /// And how many times as many it may be.
  private static let drawnBits: UInt64 = 28

  /// All groups have arrived, or none has left.
  package func finished(proposal: Ballot) -> Layout {
    precondition(lists.count == 2 && groups.allSatisfy { $0.phase == groups[0].phase }, "all groups are in one place")
    var following = following(proposal)
    if groups[0].phase == .new, let next { following.current = next }
    following.next = nil
    following.members = following.current.members
    for group in groups.indices { following.groups[group].phase = .old }
    return following
  }

  private func changingGroups(
    _ moved: [Int], from before: GroupState.Phase, to after: GroupState.Phase, _ proposal: Ballot
  ) -> Layout {
    var following = following(proposal)
    for group in moved {
      precondition(groups[group].phase == before, "a group goes one step at a time")
      following.groups[group].phase = after
      following.groups[group].epoch = following.version
      if after != .moving { following.endMove(of: group, hasArrived: after == .new) }
    }
    if !superseded.isEmpty { following.updateMembers() }
    return following
  }

  /// A group that has arrived at a superseded goal has yet to move to the next list.
  private mutating func endMove(of group: Int, hasArrived: Bool) {
    for place in superseded.indices {
      if hasArrived { superseded[place].arrived.remove(group) }
      guard superseded[place].arriving.remove(group) != nil, hasArrived else { continue }
      superseded[place].arrived.insert(group)
      groups[group].phase = .old
    }
  }

  private func following(_ proposal: Ballot) -> Layout {
    var following = self
    following.version += 1
    following.predecessors = lists
    following.lost.formIntersection(members.map(\.member))
    following.proposal = proposal
    return following
  }
}
