import KVCore

/// Who stores values, by which rule, and how many copies of each.
package struct MemberList: Sendable {
  /// In the order of the peer list: each host's data directory, and then its further disks.
  package let members: [LayoutMember]
  package let copies: Int
  package let rule: PlacementRule
  /// Every write asks for it, so it is found once.
  package private(set) var hasMajorityInOnePlace = false
  private let placement: Placed
  private let disks: DiskPlacement?
  /// The owners of all slots, as `RendezvousPlacement.table` has them; empty unless the list is `tabulated`.
  private var ownerTable: [UInt16] = []

  /// The rule made for these hosts.
  private enum Placed {
    case ranges(Placement)
    case rendezvous(RendezvousPlacement)
  }

  package init(_ members: [LayoutMember], copies: Int, rule: PlacementRule = .ranges) {
    precondition(!members.isEmpty && copies >= 1, "a list has members, and values have copies")
    self.members = members
    self.copies = min(copies, members.count(where: \.storesValues))
    self.rule = rule
    let hosts = members.filter { $0.diskNumber == 0 }
    switch rule {
    case .ranges: placement = .ranges(Placement(nodeCount: hosts.count))
    case .rendezvous: placement = .rendezvous(RendezvousPlacement(members: hosts.map(\.drawing), copies: copies))
    }
    disks = hosts.count < members.count ? DiskPlacement(members, copies: self.copies) : nil
    hasMajorityInOnePlace = findsMajorityInOnePlace
  }

  /// Whether some host has more than its data directory.
  package var hasDisks: Bool { disks != nil }

  /// The data directory of each host.
  package var hosts: [LayoutMember] { hasDisks ? members.filter { $0.diskNumber == 0 } : members }

  /// The same with another disk in a member's place.
  func substituting(_ lost: Member, by member: Member, on disk: DiskID) -> MemberList {
    MemberList(
      members.map { $0.member == lost ? $0.sibling($0.diskNumber, member: member, disk: disk, $0.size) : $0 },
      copies: copies, rule: rule)
  }

  /// The same list, which looks owners up. Drawing them takes time in proportion to the members, and a change of the layout asks for
  /// each slot many times. The table is taken from an equal list among `others`, if one has it.
  func tabulated(like others: [MemberList]) -> MemberList {
    guard rule == .rendezvous || hasDisks, ownerTable.isEmpty else { return self }
    var list = self
    list.ownerTable =
      others.first { !$0.ownerTable.isEmpty && $0 == self }?.ownerTable ?? disks?.table(hostTable: hostTable())
      ?? hostTable()
    return list
  }

  /// The hosts of all slots, slot by slot.
  func hostTable() -> [UInt16] {
    if case .rendezvous(let placement) = placement { return placement.table() }
    return (0..<Slot.count).flatMap { hosts(of: Slot(number: $0), as: UInt16.init) }
  }

  /// The slot's hosts in order, by their places among the hosts.
  private func hosts<Host>(of slot: Slot, as host: (Int) -> Host) -> [Host] {
    switch placement {
    case .ranges(let placement):
      // The one that the ranges give, and the next ones in the list.
      let first = placement.owner(of: slot)
      return (0..<min(copies, placement.nodeCount)).map { host((first + $0) % placement.nodeCount) }
    case .rendezvous(let placement):
      return copies == 1 ? [host(placement.firstOwner(of: slot))] : placement.owners(of: slot).map(host)
    }
  }

  private func drawnOwners(of slot: Slot, _ disks: DiskPlacement) -> [LayoutMember] {
    var owners: [UInt16] = []
    disks.choose(for: slot, on: hosts(of: slot, as: UInt16.init)[...], into: &owners)
    return owners.map { members[Int($0)] }
  }

  /// The slot's owners in order.
  package func owners(of slot: Slot) -> [Member] {
    if !ownerTable.isEmpty { return (0..<copies).map { members[Int(ownerTable[slot.number * copies + $0])].member } }
    if let disks { return drawnOwners(of: slot, disks).map(\.member) }
    return hosts(of: slot) { members[$0].member }
  }

  /// The same where some are given up. The hosts that come next in the list stand in for owners of whom none is left: what was
  /// stored is lost, but the keys can be used.
  package func owners(of slot: Slot, without lost: Set<Member>) -> [Member] {
    let owners = owners(of: slot)
    guard copies > 1, !lost.isEmpty, lost.isSuperset(of: owners),
      let first = members.firstIndex(where: { $0.member == owners[0] })
    else { return owners }
    let others = (members[first...] + members[..<first]).lazy.filter(\.storesValues).map(\.member).filter {
      !lost.contains($0)
    }
    return others.isEmpty ? owners : Array(others.prefix(copies))
  }

  /// The slot's first owner.
  package func firstOwner(of slot: Slot) -> LayoutMember {
    if !ownerTable.isEmpty { return members[Int(ownerTable[slot.number * copies])] }
    if let disks { return drawnOwners(of: slot, disks)[0] }
    return switch placement {
    case .ranges(let placement): members[placement.owner(of: slot)]
    case .rendezvous(let placement): members[placement.firstOwner(of: slot)]
    }
  }

  /// The next slot that may have other owners: by ranges, one in the next range.
  func nextOwned(after slot: Slot) -> Slot? {
    switch placement {
    case .ranges(let placement) where !hasDisks: placement.rangeEnd(of: slot)
    case .ranges, .rendezvous: slot.number + 1 < Slot.count ? Slot(number: slot.number + 1) : nil
    }
  }

  /// Whether these disks speak for most of the list's hosts. More than half of a host's members speak for it, or half with the first
  /// among them: any two such sets have a member in common. Members that are given up do not count.
  package func isMajority(_ disks: Set<DiskID>, without lost: Set<Member> = []) -> Bool {
    let voters = members.filter { !lost.contains($0.member) }
    guard hasDisks else { return 2 * voters.count { disks.contains($0.disk) } > voters.count }
    let hosts = Dictionary(grouping: voters, by: \.host).values
    let agreeingCount = hosts.count { host in
      2 * host.count { disks.contains($0.disk) } + (disks.contains(host[0].disk) ? 1 : 0) > host.count
    }
    return 2 * agreeingCount > hosts.count
  }
}

/// What it was made from is all that there is to it.
extension MemberList: Hashable {
  package static func == (left: MemberList, right: MemberList) -> Bool {
    left.members == right.members && left.copies == right.copies && left.rule == right.rule
  }

  package func hash(into hasher: inout Hasher) {
    hasher.combine(members)
    hasher.combine(copies)
    hasher.combine(rule)
  }
}
