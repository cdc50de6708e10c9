import KVCore

/// The rule for a host or zone that has a majority of a key's copies: a write also waits for one copy elsewhere.
extension Layout {
  package var hasMajorityInOnePlace: Bool {
    current.hasMajorityInOnePlace || next != nil && lists.contains(where: \.hasMajorityInOnePlace)
  }

  /// The owners outside the zone, or else the host, that all holders share; none if they share neither.
  package func owners(of slot: Slot, apartFrom holders: [Member]) -> [Member] {
    let voters = view(of: slot).voters
    let owners = members.filter { voters.contains($0.member) }
    let held = owners.filter { holders.contains($0.member) }
    guard let first = held.first, held.count < owners.count else { return [] }
    let others = Self.members(owners, apartFrom: first).map(\.member)
    return others.contains(where: holders.contains) ? [] : others
  }

  /// The other hosts that new values through this host would get a copy on, if none of them takes values. Otherwise empty.
  package func hostsWithoutNewCopies(beside host: String, writable: Set<Member>) -> [String] {
    let storing = current.members.filter { $0.storesValues && !lost.contains($0.member) }
    guard let own = storing.first(where: { $0.host == host }), current.hasMajorityInOnePlace else { return [] }
    let others = Self.members(storing, apartFrom: own)
    guard !others.contains(where: { writable.contains($0.member) }),
      2 * storing.count(where: { writable.contains($0.member) }) > current.copies
    else { return [] }
    return Set(others.map(\.host)).sorted()
  }

  private static func members(_ all: [LayoutMember], apartFrom member: LayoutMember) -> [LayoutMember] {
    let ofOtherZones = member.zone == nil ? [] : all.filter { $0.zone != member.zone }
    return ofOtherZones.isEmpty ? all.filter { $0.host != member.host } : ofOtherZones
  }
}
