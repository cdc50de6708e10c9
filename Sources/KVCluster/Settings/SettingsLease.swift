import KVCore

/// A lease that lets a host rely on its copy of the access keys and rules without asking other hosts for each request.
///
/// A peer *vouches* for the copy by responding that it has no later one, which counts for `duration` from the time of
/// the request. A change is acknowledged only after all hosts use it, or else `duration` after it has reached enough
/// hosts that every majority includes one. So a host for which a majority vouches has every acknowledged change.
package struct SettingsLease: Sendable {
  package static let duration = Duration.seconds(5)
  /// The time that a change waits for leases to expire. It is a tenth longer than `duration`, since the hosts' clocks
  /// differ in speed.
  package static let waitingTime = duration * 1.1
  /// The age from which a host is asked again, unless enough others vouch.
  private static let renewalAge = Duration.seconds(2)

  /// For each host that has vouched, the time at which it was asked.
  private var askedAt: [String: Instant] = [:]

  package init() {}

  package mutating func recordConfirmation(_ host: String, askedAt time: Instant) {
    askedAt[host] = max(askedAt[host] ?? time, time)
  }

  /// Forgets all hosts that are not in `hosts`.
  package mutating func retainOnly(_ hosts: Set<String>) { askedAt = askedAt.filter { hosts.contains($0.key) } }

  package func isConfirmed(by host: String, at now: Instant) -> Bool {
    askedAt[host].map { now.since($0) < Self.duration } ?? false
  }

  /// Returns the time until which a majority vouches; nil if no majority has ever vouched.
  package func expiryTime(among hosts: StoringHosts) -> Instant? {
    guard hosts.neededCount > 0 else { return Instant(nanoseconds: .max) }
    let times = hosts.others.compactMap { askedAt[$0] }.sorted(by: >)
    return times.count < hosts.neededCount ? nil : times[hosts.neededCount - 1].advanced(by: Self.duration)
  }

  /// Returns the hosts to ask now. While the lease is valid, these are the fewest that renew it, plus one spare.
  package func hostsToAsk(among hosts: StoringHosts, at now: Instant) -> [String] {
    let stale = hosts.others.filter { host in askedAt[host].map { now.since($0) >= Self.renewalAge } ?? true }
    let lackingCount = hosts.neededCount - (hosts.others.count - stale.count)
    guard lackingCount > 0 else { return [] }
    guard let end = expiryTime(among: hosts), now < end else { return stale }
    let latestFirst = stale.compactMap { host in askedAt[host].map { ($0, host) } }.sorted { $0 > $1 }
    return latestFirst.prefix(lackingCount + 1).map(\.1)
  }
}

/// The hosts that store values, as one host sees them. Hosts that only relay may be numerous and often offline, so they
/// do not count towards a majority.
package struct StoringHosts: Sendable {
  package let others: [String]
  private let ownCount: Int

  package init(others: [String], includesOwn: Bool) { (self.others, ownCount) = (others, includesOwn ? 1 : 0) }

  package init(_ topology: Topology) {
    guard !topology.isStandalone else {
      self.init(others: [], includesOwn: true)
      return
    }
    let isListed = topology.peers.contains { $0.name == topology.hostName && $0.weight > 0 }
    let isMember = topology.layout?.members.contains { $0.host == topology.hostName } ?? topology.peers.isEmpty
    self.init(others: topology.otherStoringPeers.map(\.name), includesOwn: isListed || isMember)
  }

  package var includesOwn: Bool { ownCount > 0 }

  package var count: Int { others.count + ownCount }

  /// The number of other hosts that are needed for a majority.
  var neededCount: Int { count / 2 + 1 - ownCount }

  /// Returns whether the other hosts in `absent` form a majority on their own.
  package func haveMajority(among absent: [String]) -> Bool { others.count(where: absent.contains) > count / 2 }
}
