import KVCore

/// Determines which layout one host should propose next, from the layout in force, the host's configuration, and the
/// recent heartbeats of the other hosts.
package struct LayoutPlan: Sendable {
  /// The number of groups that move at a time if values have one copy. It is small because the keys of a moving group
  /// are unavailable if one of its hosts stops responding.
  package static let movingMax = 4
  /// The factor by which more groups move at a time if values have copies, since no single host can then block them.
  private static let replicatedMovingFactor = 4

  let known: Layout?
  let ownHeartbeat: Hello
  /// The latest heartbeats by member name, without this member's own.
  private let heartbeats: [String: Hello]
  /// The disks that have been silent for so long that moves no longer wait for them to receive their copies. If nil,
  /// this applies to every disk without a recent heartbeat.
  private let longAbsentDisks: Set<DiskID>?
  private let movingMax: Int
  let digest: @Sendable ([UInt8]) -> [UInt8]

  /// `digest` must compute MD5 (RFC 1321), which seeds the rendezvous hashing.
  package init(
    known: Layout?, ownHeartbeat: Hello, heartbeats: [Hello], longAbsentDisks: Set<DiskID>? = nil,
    movingMax: Int = Self.movingMax, digest: @escaping @Sendable ([UInt8]) -> [UInt8]
  ) {
    self.longAbsentDisks = longAbsentDisks
    self.movingMax = movingMax
    self.known = known
    self.ownHeartbeat = ownHeartbeat
    self.digest = digest
    // If two disks report the same name, prefer the one that is a member.
    self.heartbeats = Dictionary(heartbeats.lazy.filter { $0.name != ownHeartbeat.name }.map { ($0.name, $0) }) {
      first, second in
      known?.member(of: second.disk) == nil ? first : second
    }
  }

  /// The latest heartbeats of all disks, including this one.
  var allHeartbeats: [Hello] { [ownHeartbeat] + heartbeats.values }

  func hello(_ name: String) -> Hello? { name == ownHeartbeat.name ? ownHeartbeat : heartbeats[name] }

  /// Returns the heartbeats of all disks of `hosts`, ordered by host and then by disk number.
  func hellos(of hosts: [String]) -> [Hello] {
    let byHost = Dictionary(grouping: allHeartbeats, by: \.host)
    return hosts.flatMap { byHost[$0, default: []].sorted { $0.diskNumber < $1.diskNumber } }
  }

  // MARK: The next layout

  /// The member that proposes the next layout: the responding member with the lowest number. Writable members are
  /// preferred, and among them data directories.
  private var proposer: Hello? {
    let ranks = Dictionary((known?.members ?? []).map { ($0.disk, (min($0.diskNumber, 1), $0.member)) }) { first, _ in
      first
    }
    return allHeartbeats.compactMap { hello in
      ranks[hello.disk].map { (rank: (hello.isUnwritable ? 1 : 0, $0, $1), hello: hello) }
    }
    .min { $0.rank < $1.rank }?.hello
  }

  package var isProposer: Bool { proposer?.disk == ownHeartbeat.disk }

  /// The name of the member that proposes the next layout; nil if that is this member.
  package var otherProposer: String? { proposer.flatMap { $0.disk == ownHeartbeat.disk ? nil : $0.name } }

  /// Returns the layout to propose after `layout`, or nil if no change is needed now.
  package func nextLayout(_ layout: Layout, _ ballot: Ballot) -> Layout? {
    guard layout.next != nil else {
      if let (member, disk) = substitute(layout) { return layout.substituting(member, by: disk, proposal: ballot) }
      return layoutStartingChange(layout, ballot)
    }
    // Set these groups back first, before they can switch to the few owners that are left.
    let stuck = groupsStalledAtSupersededGoals(layout)
    if !stuck.isEmpty { return layout.cancelling(stuck, proposal: ballot) }
    let old = layout.groups.indices.filter { layout.groups[$0].phase == .old }
    let moving = layout.groups.indices.filter { layout.groups[$0].phase == .moving }
    let arrived = moving.filter { isSynced($0, layout) }
    if !arrived.isEmpty { return layout.switching(arrived, proposal: ballot) }
    // Substitute only after the groups that move away from a lost disk have arrived, because the values already copied
    // are their last copies.
    if !moving.contains(where: { movesOffLostMember($0, layout) }), let (member, disk) = substitute(layout) {
      return layout.substituting(member, by: disk, proposal: ballot)
    }
    if isChangeReverted(layout) { return layout.reversing(proposal: ballot) }
    let blocked = BlockedMoves(layout, allHeartbeats)
    if !blocked.groupsToRollBack.isEmpty { return layout.cancelling(blocked.groupsToRollBack, proposal: ballot) }
    if let goal = newGoal(for: layout, blocked) { return layout.redirecting(to: goal, proposal: ballot) }
    let room = movingCountMax(layout) - moving.count + blocked.blockedMovingGroups.count
    guard room > 0 else { return nil }
    let leaving = blocked.nextGroupsToMove(of: old, countMax: room)
    if !leaving.isEmpty { return layout.moving(leaving, proposal: ballot) }
    // Groups whose owners stay have nothing to transfer, so they move last, all at once.
    if !old.isEmpty, blocked.isEmpty { return layout.moving(old, proposal: ballot) }
    return old.isEmpty && moving.isEmpty && areLeftoverValuesChecked(layout) ? layout.finished(proposal: ballot) : nil
  }

  /// Returns how many groups may move at a time. If there are last copies, all groups move at once: such copies occur
  /// in every group, and a next owner can fetch them only from a moving group.
  private func movingCountMax(_ layout: Layout) -> Int {
    layout.mayHaveLostCopyMajority
      ? layout.groups.count : layout.isReplicated ? Self.replicatedMovingFactor * movingMax : movingMax
  }

  /// Returns whether every member has checked its leftover values with their new owners, or some member is absent and
  /// cannot be waited for.
  ///
  /// The new owners keep their tombstones until the change ends. Afterwards they could not distinguish a deleted value
  /// from one that they never had.
  private func areLeftoverValuesChecked(_ layout: Layout) -> Bool {
    let awaited = layout.members.filter { !isGivenUp($0, layout) }
    let hellos = awaited.map { member in allHeartbeats.first { $0.disk == member.disk } }
    guard hellos.allSatisfy({ $0 != nil }) else { return true }
    return hellos.allSatisfy { $0?.version == layout.version && $0?.hasCheckedLeftoverValues == true }
  }

  /// Returns a member that was given up and its replacement, if the host has returned with a disk that is new to all
  /// hosts.
  ///
  /// Returns nil if values have copies. An empty disk must then receive its values first, and must not count as having
  /// taken part in earlier decisions.
  private func substitute(_ layout: Layout) -> (Member, DiskID)? {
    guard !layout.isReplicated else { return nil }
    for member in layout.members where isGivenUp(member, layout) && layout.lastMember.number < .max {
      guard let hello = hello(member.name), layout.member(of: hello.disk) == nil,
        hello.cluster.map({ $0 == layout.cluster }) ?? true,
        !allHeartbeats.contains(where: { $0.disk == hello.disk && $0 != hello })
      else { continue }
      return (member.member, hello.disk)
    }
    return nil
  }

  /// Returns whether a slot of the group moves from owners that include a lost member to owners that do not.
  private func movesOffLostMember(_ group: Int, _ layout: Layout) -> Bool {
    layout.exampleSlots(of: group).contains { slot in
      let view = layout.view(of: slot)
      return !layout.lost.isDisjoint(with: view.owners) && layout.lost.isDisjoint(with: view.nextOwners ?? [])
    }
  }

  /// Returns the layout that begins a new change or clears `refused`; nil if neither is due. No change may be running.
  private func layoutStartingChange(_ layout: Layout, _ ballot: Ballot) -> Layout? {
    for desired in desiredLists where desired != layout.refused {
      guard let draft = try? draft(of: desired, layout), !draft.describes(layout.current) else { continue }
      let list = list(of: draft, after: layout)
      if list != layout.current { return layout.changing(to: list, proposal: ballot) }
    }
    guard let refused = layout.refused else { return nil }
    let others = Set(allHeartbeats.filter { $0.desired != refused }.map(\.disk))
    return layout.current.isMajority(others, without: layout.lost) ? layout.clearingRefused(proposal: ballot) : nil
  }

  /// Returns whether a majority of both lists is again configured with the list from which the change began. That is
  /// the majority needed to begin a change, so the reversal is not itself reversed.
  func isChangeReverted(_ layout: Layout) -> Bool {
    let present = layout.current.desired
    guard present != layout.next?.desired else { return isDiskChangeReverted(layout) }
    guard present != layout.refused || layout.targetsLostMember, !layout.removesLostMembers else {
      return false
    }
    let wishing = Set(allHeartbeats.filter { $0.desired == present }.map(\.disk))
    return layout.isQuorum(wishing)
  }

  /// Returns whether enough next owners have the whole group: a majority, and all others that are present or expected
  /// back soon. An owner that is skipped gets its copies only by repair, and until then the values have fewer copies.
  private func isSynced(_ group: Int, _ layout: Layout) -> Bool {
    let epoch = layout.groups[group].epoch
    let synced = allHeartbeats.filter { $0.synced.contains(SyncedGroup(group: UInt8(group), epoch: epoch)) }
      .compactMap { layout.member(of: $0.disk) }
    return GroupChange(of: group, layout).isComplete(at: synced, absent: absentMembers(of: layout))
  }

  /// Returns the members that cannot receive copies now, because they are gone or read-only.
  func absentMembers(of layout: Layout) -> [Member] {
    layout.members.filter { isGone($0, layout) }.map(\.member) + readOnlyDisks(of: layout)
  }

  /// Returns whether some group can never arrive because too many of its next owners were given up. The change must
  /// then be reversed or get a new goal.
  package func isChangeImpossible(_ layout: Layout) -> Bool {
    guard let next = layout.next, next.members.contains(where: { isGivenUp($0, layout) }) else { return false }
    let left = layout.members.map(\.member).filter { !layout.lost.contains($0) }
    return layout.groups.indices.contains { group in
      layout.groups[group].phase != .new
        && GroupChange.exampleSlots(of: group, layout.source(of: group), next).contains { slot in
          let nextOwners = next.owners(of: slot, without: layout.lost)
          return Set(layout.source(of: group).owners(of: slot, without: layout.lost)) != Set(nextOwners)
            && !GroupChange.areEnoughSynced(left, of: nextOwners, layout)
        }
    }
  }

  /// Returns whether moves proceed without waiting for the member to receive its copies.
  func isGone(_ member: LayoutMember, _ layout: Layout) -> Bool {
    // If the host reports another disk under this name, the member's disk will not return.
    if isGivenUp(member, layout) || hello(member.name).map({ $0.disk != member.disk }) ?? false { return true }
    if isOverdue(member) { return true }
    return longAbsentDisks?.contains(member.disk) ?? !allHeartbeats.contains { $0.disk == member.disk }
  }

  /// Returns the members that will never vote again: those that are given up, and those that are absent and not in the
  /// next list. If values have one copy, absent members are still waited for.
  package func departedMembers(from layout: Layout) -> Set<Member> {
    guard layout.current.copies > 1 else { return layout.lost }
    let staying = Set((layout.next ?? layout.current).members.map(\.member))
    return layout.lost.union(layout.members.filter { !staying.contains($0.member) && isGone($0, layout) }.map(\.member))
  }

  /// Returns the members that are open only as sources of values.
  package func readOnlyDisks(of layout: Layout) -> Set<Member> {
    Set(allHeartbeats.filter(\.isReadOnly).compactMap { layout.member(of: $0.disk) })
  }

  private static let namesMax = 8

  static func abbreviatedList(_ names: [String]) -> String {
    guard names.count > namesMax else { return names.joined(separator: ", ") }
    return names.prefix(namesMax).joined(separator: ", ") + " and \(names.count - namesMax) more"
  }
}
