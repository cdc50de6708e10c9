import KVCore

extension MemberList {
  /// A sentence that says which failures leave all values readable and writable.
  package var faultToleranceDescription: String {
    let spareCount = (copies - 1) / 2
    guard spareCount > 0 else {
      return copies == 1
        ? "A disk that fails takes its values with it"
        : "No value is lost with one disk, but its values cannot be used while it is down"
    }
    let any = { (count: Int, thing: String) in count == 1 ? "any one \(thing)" : "any \(count) \(thing)s" }
    let (zoneCount, hostCount) = (spareCount / copiesPerZoneMax, spareCount / copiesPerHostMax)
    let parts: [String?] = [
      zoneCount > 0 ? any(zoneCount, "zone") : nil, hostCount > zoneCount ? any(hostCount, "host") : nil,
      spareCount > hostCount ? any(spareCount, "disk") : nil,
    ]
    let limit = hostCount == 0 && hosts.count > 1 ? ", but not of a whole host" : ""
    return "Survives the loss of \(parts.compactMap(\.self).joined(separator: " or "))\(limit)"
  }

  /// Whether the list has several hosts or zones, and one of them may hold a majority of a value's copies.
  var computedMajorityInOneFailureDomain: Bool {
    guard copies > 2, hosts.count > 1 else { return false }
    return 2 * copiesPerHostMax > copies || Set(hosts.map(\.zone)).count > 1 && 2 * copiesPerZoneMax > copies
  }

  /// The maximum number of a value's copies in one zone; `copies` if no zones are configured.
  private var copiesPerZoneMax: Int {
    let hosts = hosts
    guard hosts.contains(where: { $0.zone != nil }) else { return copies }
    let sizes = Dictionary(grouping: MemberZones(hosts.map(\.rendezvousMember)).numbers) { $0 }.values.map(\.count)
    return Self.roundRobinPassCount(of: sizes, toGive: min(copies, hosts.count)) * copiesPerHostMax
  }

  private var copiesPerHostMax: Int { Self.copiesPerHostMax(of: copies, on: hostDisks) }

  /// Returns the maximum number of a value's copies on one host.
  fileprivate static func copiesPerHostMax(of copies: Int, on hosts: [HostDisks]?) -> Int {
    hosts.map { roundRobinPassCount(of: $0.map(\.storingCount), toGive: copies) } ?? 1
  }

  /// Returns the number of rounds needed to pick `count` members from groups of the given sizes, if each round picks
  /// one member from every group that has one left.
  private static func roundRobinPassCount(of sizes: [Int], toGive count: Int) -> Int {
    (1...count).first { turns in sizes.reduce(0) { $0 + min($1, turns) } >= count } ?? count
  }

  /// Returns whether every value keeps a majority of its copies without the `missing` members. The actual placement is
  /// checked, because among many disks most pairs share no slot.
  package func keepsMajorities(without missing: Set<Member>) -> Bool {
    if surelyKeepsMajorities(without: missing) { return true }
    return hasDisks
      && (0..<Slot.count).allSatisfy { 2 * owners(of: Slot(number: $0)).count(where: missing.contains) < copies }
  }

  /// Returns whether every value keeps a majority of its copies without the `missing` members, under any possible
  /// placement.
  func surelyKeepsMajorities(without missing: Set<Member>) -> Bool {
    members.filter { $0.storesValues && missing.contains($0.member) }.areMinority(of: copies, on: hostDisks)
  }
}

extension [LayoutMember] {
  /// Returns whether these disks together always hold fewer than half of a value's copies, given the disks of all
  /// `hosts`.
  func areMinority(of copies: Int, on hosts: [HostDisks]?) -> Bool {
    let copiesPerHost = MemberList.copiesPerHostMax(of: copies, on: hosts)
    return 2 * Dictionary(grouping: self, by: \.host).values.reduce(0) { $0 + Swift.min($1.count, copiesPerHost) }
      < copies
  }
}
