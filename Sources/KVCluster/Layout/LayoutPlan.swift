import KVCore

/// What should be decided next about the layout, as one host sees it: from the layout in force, from what its operator's
/// file asks for, and from what the others have told of themselves lately.
package struct LayoutPlan: Sendable {
  /// How many groups move at a time: those of a host that falls silent amid its move wait for it.
  package static let movingMax = 4
  /// How many times as many where there are copies: then no single host keeps them waiting.
  private static let copiedFactor = 4

  let known: Layout?
  let own: Hello
  /// By name, without this host.
  private let heard: [String: Hello]
  /// Disks of which nothing was heard for so long that no move waits for them to get their copies; nil for all of which
  /// nothing is heard now.
  private let gone: Set<DiskID>?
  private let movingMax: Int
  /// The hosts that may run a release that cannot read a layout with superseded goals.
  package var hostsWithoutNewGoals: [String] = []
  let digest: @Sendable ([UInt8]) -> [UInt8]

  /// `digest` is MD5 (RFC 1321), for what is drawn.
  package init(
    known: Layout?, own: Hello, heard: [Hello], gone: Set<DiskID>? = nil,
    movingMax: Int = Self.movingMax, digest: @escaping @Sendable ([UInt8]) -> [UInt8]
  ) {
    self.gone = gone
    self.movingMax = movingMax
    self.known = known
    self.own = own
    self.digest = digest
    // Where two disks have one name, a member's word counts.
    self.heard = Dictionary(heard.lazy.filter { $0.name != own.name }.map { ($0.name, $0) }) { first, second in
      known?.member(of: second.disk) == nil ? first : second
    }
  }

  /// All hosts that have been heard of, this one included.
  var all: [Hello] { [own] + heard.values }

  func hello(_ name: String) -> Hello? { name == own.name ? own : heard[name] }

  /// What these hosts have told of all their disks, in order.
  func hellos(of hosts: [String]) -> [Hello] {
    let byHost = Dictionary(grouping: all, by: \.host)
    return hosts.flatMap { byHost[$0, default: []].sorted { $0.diskNumber < $1.diskNumber } }
  }

  // MARK: What follows a layout

  /// The member that proposes what follows: of those that are there and can write, the first. Data directories go before other disks.
  private var proposer: Hello? {
    let ranks = Dictionary((known?.members ?? []).map { ($0.disk, (min($0.diskNumber, 1), $0.member)) }) { first, _ in
      first
    }
    return all.compactMap { hello in
      ranks[hello.disk].map { (rank: (hello.isUnwritable ? 1 : 0, $0, $1), hello: hello) }
    }
    .min { $0.rank < $1.rank }?.hello
  }

  package var isProposer: Bool { proposer?.disk == own.disk }

  /// The member that proposes what follows, unless it is this one.
  package var otherProposer: String? { proposer.flatMap { $0.disk == own.disk ? nil : $0.name } }

  /// What is to follow a layout, or nil if that is to stay.
  package func following(_ layout: Layout, _ ballot: Ballot) -> Layout? {
    guard layout.next != nil else {
      if let (member, disk) = substitute(layout) { return layout.substituting(member, by: disk, proposal: ballot) }
      return beginning(layout, ballot)
    }
    // Before they could switch to the few owners that are left.
    let stuck = groupsInDeadEnds(layout)
    if !stuck.isEmpty { return layout.cancelling(stuck, proposal: ballot) }
    let old = layout.groups.indices.filter { layout.groups[$0].phase == .old }
    let moving = layout.groups.indices.filter { layout.groups[$0].phase == .moving }
    let arrived = moving.filter { isSynced($0, layout) }
    if !arrived.isEmpty { return layout.switching(arrived, proposal: ballot) }
    // A copy that a group has left on its way from a lost disk is the last one, and arrives first.
    if !moving.contains(where: { leavesLost($0, layout) }), let (member, disk) = substitute(layout) {
      return layout.substituting(member, by: disk, proposal: ballot)
    }
    if isTakenBack(layout) { return layout.reversing(proposal: ballot) }
    let blocked = BlockedMoves(layout, all)
    if !blocked.toSetBack.isEmpty { return layout.cancelling(blocked.toSetBack, proposal: ballot) }
    if let goal = newGoal(for: layout, blocked) { return layout.redirecting(to: goal, proposal: ballot) }
    let room = movingCountMax(layout) - moving.count + blocked.moving.count
    guard room > 0 else { return nil }
    let leaving = blocked.next(of: old, countMax: room)
    if !leaving.isEmpty { return layout.moving(leaving, proposal: ballot) }
    // Those whose owners stay have nothing to move, and go last, all at once.
    if !old.isEmpty, blocked.isEmpty { return layout.moving(old, proposal: ballot) }
    return old.isEmpty && moving.isEmpty && isSwept(layout) ? layout.finished(proposal: ballot) : nil
  }

  /// Last copies lie in all groups, and a next owner can fetch them only from groups that move.
  private func movingCountMax(_ layout: Layout) -> Int {
    layout.hasLastCopies ? layout.groups.count : layout.hasCopies ? Self.copiedFactor * movingMax : movingMax
  }

  /// Whether every host has asked the new owners about what lies on its disk. Until then these remember what was deleted;
  /// afterwards they could not tell it from what they never had. No change waits so for a host that is not there.
  private func isSwept(_ layout: Layout) -> Bool {
    let awaited = layout.members.filter { !isGivenUp($0, layout) }
    let hellos = awaited.map { member in all.first { $0.disk == member.disk } }
    guard hellos.allSatisfy({ $0 != nil }) else { return true }
    return hellos.allSatisfy { $0?.version == layout.version && $0?.isSwept == true }
  }

  /// A host that was given up and is there again with a disk that is new to all hosts. Where there are copies, a disk that
  /// begins with nothing must not count as one that has taken part in what was decided: it gets its values first.
  private func substitute(_ layout: Layout) -> (Member, DiskID)? {
    guard !layout.hasCopies else { return nil }
    for member in layout.members where isGivenUp(member, layout) && layout.lastMember.number < .max {
      guard let hello = hello(member.name), layout.member(of: hello.disk) == nil,
        hello.cluster.map({ $0 == layout.cluster }) ?? true,
        !all.contains(where: { $0.disk == hello.disk && $0 != hello })
      else { continue }
      return (member.member, hello.disk)
    }
    return nil
  }

  /// Whether a group moves from a host that was given up to one that was not.
  private func leavesLost(_ group: Int, _ layout: Layout) -> Bool {
    layout.exampleSlots(of: group).contains { slot in
      let view = layout.view(of: slot)
      return !layout.lost.isDisjoint(with: view.owners) && layout.lost.isDisjoint(with: view.nextOwners ?? [])
    }
  }

  /// What begins, where nothing is under way.
  private func beginning(_ layout: Layout, _ ballot: Ballot) -> Layout? {
    for wish in wishes where wish != layout.refused {
      guard let draft = try? draft(of: wish, layout), !draft.describes(layout.current) else { continue }
      let list = list(of: draft, after: layout)
      if list != layout.current { return layout.changing(to: list, proposal: ballot) }
    }
    guard let refused = layout.refused else { return nil }
    let others = Set(all.filter { $0.wish != refused }.map(\.disk))
    return layout.current.isMajority(others, without: layout.lost) ? layout.acceptingWishes(proposal: ballot) : nil
  }

  /// Whether most of both lists' members want the one back from which the change began: as many as it takes to begin one,
  /// so that it is not turned round again.
  func isTakenBack(_ layout: Layout) -> Bool {
    let present = layout.current.wish
    guard present != layout.next?.wish else { return areDisksTakenBack(layout) }
    guard present != layout.refused || layout.leadsIntoLoss, !layout.leadsAway else {
      return false
    }
    let wishing = Set(all.filter { $0.wish == present }.map(\.disk))
    return layout.isQuorum(wishing)
  }

  /// Whether enough of the new owners have all of a group: most of them, and of the rest those that are there, or will be
  /// back soon. What these miss only a repair would bring them, and until then the others' disks would be all there is.
  private func isSynced(_ group: Int, _ layout: Layout) -> Bool {
    let epoch = layout.groups[group].epoch
    let synced = all.filter { $0.synced.contains(SyncedGroup(group: UInt8(group), epoch: epoch)) }
      .compactMap { layout.member(of: $0.disk) }
    return GroupChange(of: group, layout).isComplete(at: synced, absent: absentMembers(of: layout))
  }

  /// Those that take no copies now.
  func absentMembers(of layout: Layout) -> [Member] {
    layout.members.filter { isGone($0, layout) }.map(\.member) + readOnlyDisks(of: layout)
  }

  /// Whether some group can never arrive, for too many of the hosts that were to own it were given up: then there is only the way
  /// back.
  package func isImpassable(_ layout: Layout) -> Bool {
    guard let next = layout.next, next.members.contains(where: { isGivenUp($0, layout) }) else { return false }
    let left = layout.members.map(\.member).filter { !layout.lost.contains($0) }
    return layout.groups.indices.contains { group in
      layout.groups[group].phase != .new
        && GroupChange.exampleSlots(of: group, layout.source(of: group), next).contains { slot in
          let nextOwners = next.owners(of: slot, without: layout.lost)
          return Set(layout.source(of: group).owners(of: slot, without: layout.lost)) != Set(nextOwners)
            && !GroupChange.isEnough(left, of: nextOwners, layout)
        }
    }
  }

  /// Whether no move waits for a disk to get its copies.
  func isGone(_ member: LayoutMember, _ layout: Layout) -> Bool {
    // Where its host is there with another disk, this one will not be back.
    if isGivenUp(member, layout) || hello(member.name).map({ $0.disk != member.disk }) ?? false { return true }
    if isOverdue(member) { return true }
    return gone?.contains(member.disk) ?? !all.contains { $0.disk == member.disk }
  }

  /// The members that will never vote again: they are given up, or absent and not in the next list. An only copy is waited for.
  package func departed(from layout: Layout) -> Set<Member> {
    guard layout.current.copies > 1 else { return layout.lost }
    let staying = Set((layout.next ?? layout.current).members.map(\.member))
    return layout.lost.union(layout.members.filter { !staying.contains($0.member) && isGone($0, layout) }.map(\.member))
  }

  /// The disks that are open only as sources.
  package func readOnlyDisks(of layout: Layout) -> Set<Member> {
    Set(all.filter(\.isReadOnly).compactMap { layout.member(of: $0.disk) })
  }

  private static let namesMax = 8

  static func listing(_ names: [String]) -> String {
    guard names.count > namesMax else { return names.joined(separator: ", ") }
    return names.prefix(namesMax).joined(separator: ", ") + " and \(names.count - namesMax) more"
  }
}
