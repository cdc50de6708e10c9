import KVCore

/// The disks that store values, the placement rule that assigns slots to them, and the number of copies of each value.
package struct MemberList: Sendable {
  /// The members in the order of the peer list: each host's data directory, followed by its disks.
  package let members: [LayoutMember]
  package let copies: Int
  package let rule: PlacementRule
  /// Whether one host or zone may hold a majority of a value's copies. It is precomputed because every write needs it.
  package private(set) var hasMajorityInOneFailureDomain = false
  private let placement: HostPlacement
  private let disks: DiskPlacement?
  /// The owners of all slots, in the format of `RendezvousPlacement.table`; empty unless the list is `withOwnerTable`.
  private var ownerTable: [UInt16] = []

  /// The placement rule, instantiated for this list's hosts.
  private enum HostPlacement {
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
    case .rendezvous:
      placement = .rendezvous(RendezvousPlacement(members: hosts.map(\.rendezvousMember), copies: copies))
    }
    disks = hosts.count < members.count ? DiskPlacement(members, copies: self.copies) : nil
    hasMajorityInOneFailureDomain = computedMajorityInOneFailureDomain
  }

  /// Whether some host has disks in addition to its data directory.
  package var hasDisks: Bool { disks != nil }

  /// The data directory of each host.
  package var hosts: [LayoutMember] { hasDisks ? members.filter { $0.diskNumber == 0 } : members }

  /// Returns the list with `lost` replaced by a new member on `disk`.
  func substituting(_ lost: Member, by member: Member, on disk: DiskID) -> MemberList {
    MemberList(
      members.map { $0.member == lost ? $0.sibling($0.diskNumber, member: member, disk: disk, $0.size) : $0 },
      copies: copies, rule: rule)
  }

  /// Returns a copy with a lookup table of all slots' owners, reusing the table of an equal list in `others` if
  /// possible. Computing a slot's owners takes time proportional to the number of members, and a change of the layout
  /// needs each slot many times.
  func withOwnerTable(like others: [MemberList]) -> MemberList {
    guard rule == .rendezvous || hasDisks, ownerTable.isEmpty else { return self }
    var list = self
    list.ownerTable =
      others.first { !$0.ownerTable.isEmpty && $0 == self }?.ownerTable ?? disks?.table(hostTable: hostTable())
      ?? hostTable()
    return list
  }

  /// Returns the indices of the hosts that own each slot, ordered by slot.
  func hostTable() -> [UInt16] {
    if case .rendezvous(let placement) = placement { return placement.table() }
    return (0..<Slot.count).flatMap { hosts(of: Slot(number: $0), as: UInt16.init) }
  }

  /// Returns the slot's hosts in order. `host` converts each index in `hosts` to the result type.
  private func hosts<Host>(of slot: Slot, as host: (Int) -> Host) -> [Host] {
    switch placement {
    case .ranges(let placement):
      // The owner of the range, followed by the next hosts in the list.
      let first = placement.owner(of: slot)
      return (0..<min(copies, placement.nodeCount)).map { host((first + $0) % placement.nodeCount) }
    case .rendezvous(let placement):
      return copies == 1 ? [host(placement.firstOwner(of: slot))] : placement.owners(of: slot).map(host)
    }
  }

  private func computedOwners(of slot: Slot, _ disks: DiskPlacement) -> [LayoutMember] {
    var owners: [UInt16] = []
    disks.choose(for: slot, on: hosts(of: slot, as: UInt16.init)[...], into: &owners)
    return owners.map { members[Int($0)] }
  }

  /// Returns the slot's owners in order of preference.
  package func owners(of slot: Slot) -> [Member] {
    if !ownerTable.isEmpty { return (0..<copies).map { members[Int(ownerTable[slot.number * copies + $0])].member } }
    if let disks { return computedOwners(of: slot, disks).map(\.member) }
    return hosts(of: slot) { members[$0].member }
  }

  /// Returns the slot's owners, taking lost members into account. If values have copies and all owners are `lost`, the
  /// next members in the list replace them: the stored values are gone, but the keys can be used again.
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

  package func firstOwner(of slot: Slot) -> LayoutMember {
    if !ownerTable.isEmpty { return members[Int(ownerTable[slot.number * copies])] }
    if let disks { return computedOwners(of: slot, disks)[0] }
    return switch placement {
    case .ranges(let placement): members[placement.owner(of: slot)]
    case .rendezvous(let placement): members[placement.firstOwner(of: slot)]
    }
  }

  /// Returns the next slot whose owners may differ: the start of the next range with `ranges` and no disks, and
  /// otherwise the following slot.
  func nextOwned(after slot: Slot) -> Slot? {
    switch placement {
    case .ranges(let placement) where !hasDisks: placement.rangeEnd(of: slot)
    case .ranges, .rendezvous: slot.number + 1 < Slot.count ? Slot(number: slot.number + 1) : nil
    }
  }

  /// Returns whether `disks` carry the votes of a majority of the list's hosts. Members that are given up do not count.
  ///
  /// A host's vote needs more than half of its members, or exactly half including the first. Any two such sets have a
  /// member in common.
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

/// Equality and hashing ignore the derived properties, such as the lookup table.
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
