import KVCore

/// What a host knows of whether its copy of the settings is the latest, without asking for each request.
///
/// A host vouches for the copy if it answers that it has no later one. That counts for `duration` from the question. A change is
/// answered only after all hosts use it, or else after `duration` has passed since so many do that each majority has one of them. So
/// a host for which a majority vouches has every change that was answered.
package struct SettingsLease: Sendable {
  package static let duration = Duration.seconds(5)
  /// A tenth longer, since the clocks of hosts differ in speed.
  package static let waitingTime = duration * 1.1
  /// From this age on a host is asked again, unless enough others vouch.
  private static let renewalAge = Duration.seconds(2)

  /// When each host was asked that has vouched.
  private var askedAt: [String: Instant] = [:]

  package init() {}

  package mutating func vouch(_ host: String, askedAt time: Instant) {
    askedAt[host] = max(askedAt[host] ?? time, time)
  }

  /// Forgets hosts that have left.
  package mutating func keep(_ hosts: Set<String>) { askedAt = askedAt.filter { hosts.contains($0.key) } }

  package func isVouched(by host: String, at now: Instant) -> Bool {
    askedAt[host].map { now.since($0) < Self.duration } ?? false
  }

  /// Until when a majority vouches; nil if it never has.
  package func end(among hosts: StoringHosts) -> Instant? {
    guard hosts.neededCount > 0 else { return Instant(nanoseconds: .max) }
    let times = hosts.others.compactMap { askedAt[$0] }.sorted(by: >)
    return times.count < hosts.neededCount ? nil : times[hosts.neededCount - 1].advanced(by: Self.duration)
  }

  /// The hosts to ask now. While the lease runs they are as few as will renew it, and one to spare.
  package func due(among hosts: StoringHosts, at now: Instant) -> [String] {
    let stale = hosts.others.filter { host in askedAt[host].map { now.since($0) >= Self.renewalAge } ?? true }
    let lackingCount = hosts.neededCount - (hosts.others.count - stale.count)
    guard lackingCount > 0 else { return [] }
    guard let end = end(among: hosts), now < end else { return stale }
    let latestFirst = stale.compactMap { host in askedAt[host].map { ($0, host) } }.sorted { $0 > $1 }
    return latestFirst.prefix(lackingCount + 1).map(\.1)
  }
}

/// The hosts that store values, as one host sees them. Hosts that only relay may be many, and often off, so they count for no majority.
package struct StoringHosts: Sendable {
  package let others: [String]
  private let ownCount: Int

  package init(others: [String], includesOwn: Bool) { (self.others, ownCount) = (others, includesOwn ? 1 : 0) }

  package init(_ topology: Topology) {
    guard !topology.isAlone else {
      self.init(others: [], includesOwn: true)
      return
    }
    let isListed = topology.peers.contains { $0.name == topology.hostName && $0.weight > 0 }
    let isMember = topology.layout?.members.contains { $0.host == topology.hostName } ?? topology.peers.isEmpty
    self.init(others: topology.otherStoringPeers.map(\.name), includesOwn: isListed || isMember)
  }

  package var includesOwn: Bool { ownCount > 0 }

  package var count: Int { others.count + ownCount }

  /// How many of the others make a majority with this host.
  var neededCount: Int { count / 2 + 1 - ownCount }

  /// Whether a majority could do without this host and all others but these.
  package func haveMajority(among absent: [String]) -> Bool { others.count(where: absent.contains) > count / 2 }
}
