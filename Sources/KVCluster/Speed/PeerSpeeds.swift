import KVCore

/// Tracks the latency and throughput of each peer, and identifies those that are several times slower than the rest.
///
/// Peers are only compared with each other. If all of them are slow, or this host's own link is, none is marked as
/// slow.
package struct PeerSpeeds: Sendable {
  /// The interval at which `evaluate` must be called.
  package static let period = Duration.seconds(1)
  /// A period is bad if a peer's cost exceeds the usual cost by this factor.
  private static let slowFactor = 4.0
  /// The time for which a measure is kept without new samples.
  private static let measurementLifetime = Duration.seconds(30)
  /// The interval between trial requests to a slow host. Slow hosts are avoided, so only trials show that one has
  /// recovered.
  private static let trialRequestInterval = Duration.seconds(5)
  /// The cost, equal to 8 MiB/s, above which a read tries another owner even if that owner's speed is unknown.
  private static let slowTransferCost = 0.125

  private var hosts: [String: [SpeedMeasure: SpeedSeries]] = [:]
  package private(set) var slowNames: Set<String> = []

  package init() {}

  /// Records the time spent waiting for a host, and the bytes transferred in that time.
  package mutating func note(_ measure: SpeedMeasure, of name: String, waited: Duration, byteCount: Int = 0) {
    hosts[name, default: [:]][measure, default: SpeedSeries()].note(waited, byteCount: byteCount)
  }

  /// Ends a period and updates `slowNames`. Hosts for which `answers` is false are forgotten: they are down, not slow.
  package mutating func evaluate(at now: Instant, on ownHost: String, answers: (String) -> Bool) {
    hosts = hosts.filter { answers($0.key) }
    let lateNames = evaluate(.answer, at: now, on: ownHost)
    // Until a slow host is avoided, the other owners wait for it, and so do the requests that are relayed to them.
    let suspects = lateNames.filter { MemberName.disk(of: $0) == 0 && !slowNames.contains($0) }
    for measure in SpeedMeasure.allCases where measure != .answer {
      evaluate(measure, at: now, on: ownHost, excusedBy: measure.includesOtherOwners ? suspects : [])
    }
    slowNames = Set(hosts.filter { $0.value.values.contains(where: \.isSlow) }.keys)
  }

  /// Ends the period of one measure, and returns the members for which it was bad. A bad period does not count against
  /// a member if one of the hosts in `suspects`, other than its own, may have caused it.
  @discardableResult
  private mutating func evaluate(
    _ measure: SpeedMeasure, at now: Instant, on ownHost: String, excusedBy suspects: Set<String> = []
  ) -> Set<String> {
    var costs: [(name: String, cost: Double)] = []
    for name in Array(hosts.keys) {
      if let cost = hosts[name]?[measure]?.endPeriod(at: now) { costs.append((name, cost)) }
      if let last = hosts[name]?[measure]?.lastSampleAt, now.since(last) > Self.measurementLifetime {
        hosts[name]?[measure] = nil
      }
    }
    var badNames: Set<String> = []
    for (name, cost) in costs {
      // An upload goes to all owners in lockstep, so a slow owner hides the speed of the others.
      let isBad =
        cost > measure.costMin
        && baseline(for: name, measure, at: now, on: ownHost).map { cost > Self.slowFactor * $0 }
          ?? (measure == .upload && hosts.count > 1)
      if isBad { badNames.insert(name) }
      if isBad, suspects.contains(where: { $0 != MemberName.host(of: name) }) { continue }
      hosts[name]?[measure]?.updateScore(isBad: isBad, at: now)
    }
    return badNames
  }

  /// Returns the cost with which a member is compared.
  ///
  /// Fresh samples of other hosts are preferred. If this host's own link is slow, its disks and older samples would
  /// still appear fast; and a slow host would not stand out among its own disks.
  private func baseline(for name: String, _ measure: SpeedMeasure, at now: Instant, on ownHost: String) -> Double? {
    let host = MemberName.host(of: name)
    func cost(of isMeant: (String) -> Bool) -> Double? {
      median({ $0.isFresh(at: now) ? $0.baseline : nil }, measure, of: isMeant)
        ?? median(\.baseline, measure, of: isMeant)
    }
    if host == ownHost { return cost { $0 != name } }
    return cost { ![host, ownHost].contains(MemberName.host(of: $0)) }
      ?? cost { $0 != name && MemberName.host(of: $0) == host }
  }

  /// Returns the median cost of the selected hosts, or the lower of the two middle values.
  private func median(_ cost: (SpeedSeries) -> Double?, _ measure: SpeedMeasure, of isMeant: (String) -> Bool)
    -> Double?
  {
    let costs = hosts.compactMap { isMeant($0.key) ? $0.value[measure].flatMap(cost) : nil }.sorted()
    return costs.isEmpty ? nil : costs[(costs.count - 1) / 2]
  }

  /// Returns whether a host has been slow for long enough to report it to the administrator.
  package func isPersistentlySlow(_ name: String) -> Bool {
    hosts[name]?.values.contains(where: \.isPersistentlySlow) ?? false
  }

  /// Returns whether the next request of this kind to a slow host should be a trial, sent as if the host were healthy.
  /// If so, schedules the following trial.
  package mutating func claimTrial(_ measure: SpeedMeasure, of name: String, at now: Instant) -> Bool {
    guard let series = hosts[name]?[measure], series.isSlow, now >= series.nextTrial ?? now else { return false }
    hosts[name]?[measure]?.nextTrial = now.advanced(by: Self.trialRequestInterval)
    return series.nextTrial != nil
  }

  /// Returns whether a transfer of `byteCount` bytes that has taken `waited` would be much faster from one of the hosts
  /// in `names`.
  package func isTransferTooSlow(
    _ measure: SpeedMeasure = .download, waited: Duration, byteCount: Int, beside names: [String]
  )
    -> Bool
  {
    let others = names.filter { !slowNames.contains($0) }
    let usual = median(\.usualCost, measure, of: others.contains).map {
      max(Self.slowFactor * $0, measure.costMin)
    }
    return !others.isEmpty && SpeedSeries.cost(of: waited, byteCount: byteCount) > usual ?? Self.slowTransferCost
  }
}
