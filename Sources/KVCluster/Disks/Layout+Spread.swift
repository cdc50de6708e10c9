import KVCore

/// The rule for a host or zone that has a majority of a key's copies: a write also waits for one copy elsewhere.
extension Layout {
  package var hasMajorityInOneFailureDomain: Bool {
    current.hasMajorityInOneFailureDomain || next != nil && lists.contains(where: \.hasMajorityInOneFailureDomain)
  }

  /// If all `holders` are in one zone, returns the slot's owners in other zones; failing that, if they are on one host,
  /// the owners on other hosts. Returns an empty array if the holders are already spread.
  package func owners(of slot: Slot, apartFrom holders: [Member]) -> [Member] {
    let voters = view(of: slot).voters
    let owners = members.filter { voters.contains($0.member) }
    let held = owners.filter { holders.contains($0.member) }
    guard let first = held.first, held.count < owners.count else { return [] }
    let others = Self.members(owners, apartFrom: first).map(\.member)
    return others.contains(where: holders.contains) ? [] : others
  }

  /// Returns the hosts outside the zone (or, failing that, other than `host`) if none of them accepts values although
  /// the remaining disks can still acknowledge writes. New values then have all their copies in one place. Otherwise
  /// returns an empty array.
  package func hostsWithoutNewCopies(beside host: String, writable: Set<Member>) -> [String] {
    let storing = current.members.filter { $0.storesValues && !lost.contains($0.member) }
    guard let own = storing.first(where: { $0.host == host }), current.hasMajorityInOneFailureDomain else { return [] }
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
