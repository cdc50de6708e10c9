import KVCore

/// How quickly each other host answers and moves bytes, and which are several times worse than the rest.
///
/// Hosts are only compared with each other. If all are slow, or this host's own link is, none is to blame.
package struct PeerSpeeds: Sendable {
  /// How often `judge` is to be called.
  package static let period = Duration.seconds(1)
  /// How many times the usual cost makes a period bad.
  private static let slowFactor = 4.0
  /// For how long a measure counts without new samples.
  private static let memory = Duration.seconds(30)
  /// A slow host is avoided, so one request in this time must find out whether it still is slow.
  private static let trialPause = Duration.seconds(5)
  /// A read that costs more tries another owner even if nothing is known of that one: it is slower than 8 MiB/s.
  private static let crawlCost = 0.125

  private var hosts: [String: [SpeedMeasure: SpeedSeries]] = [:]
  package private(set) var slowNames: Set<String> = []

  package init() {}

  /// Takes note of how long a host was waited for, and how many bytes it moved meanwhile.
  package mutating func note(_ measure: SpeedMeasure, of name: String, waited: Duration, byteCount: Int = 0) {
    hosts[name, default: [:]][measure, default: SpeedSeries()].note(waited, byteCount: byteCount)
  }

  /// Ends a period. Hosts that do not `answer` at all are forgotten: they are down, not slow.
  package mutating func judge(at now: Instant, on ownHost: String, answers: (String) -> Bool) {
    hosts = hosts.filter { answers($0.key) }
    for measure in SpeedMeasure.allCases { judge(measure, at: now, on: ownHost) }
    slowNames = Set(hosts.filter { $0.value.values.contains(where: \.isSlow) }.keys)
  }

  private mutating func judge(_ measure: SpeedMeasure, at now: Instant, on ownHost: String) {
    var costs: [(name: String, cost: Double)] = []
    for name in Array(hosts.keys) {
      if let cost = hosts[name]?[measure]?.endPeriod(at: now) { costs.append((name, cost)) }
      if let last = hosts[name]?[measure]?.lastSampleAt, now.since(last) > Self.memory { hosts[name]?[measure] = nil }
    }
    for (name, cost) in costs {
      // An upload goes to all owners in step, so a slow one hides how fast the others are.
      let isBad =
        cost > measure.costMin
        && yardstick(for: name, measure, at: now, on: ownHost).map { cost > Self.slowFactor * $0 }
          ?? (measure == .upload && hosts.count > 1)
      hosts[name]?[measure]?.judge(isBad: isBad, at: now)
    }
  }

  /// The cost that a member is compared with. If this host's own link is slow, its disks and older samples of others still seem fast.
  /// And beside its own disks, a slow host would not stand out.
  private func yardstick(for name: String, _ measure: SpeedMeasure, at now: Instant, on ownHost: String) -> Double? {
    let host = MemberName.host(of: name)
    func cost(of isMeant: (String) -> Bool) -> Double? {
      median({ $0.isFresh(at: now) ? $0.yardstick : nil }, measure, of: isMeant)
        ?? median(\.yardstick, measure, of: isMeant)
    }
    if host == ownHost { return cost { $0 != name } }
    return cost { ![host, ownHost].contains(MemberName.host(of: $0)) }
      ?? cost { $0 != name && MemberName.host(of: $0) == host }
  }

  /// The median of some hosts, or the lower of two.
  private func median(_ cost: (SpeedSeries) -> Double?, _ measure: SpeedMeasure, of isMeant: (String) -> Bool)
    -> Double?
  {
    let costs = hosts.compactMap { isMeant($0.key) ? $0.value[measure].flatMap(cost) : nil }.sorted()
    return costs.isEmpty ? nil : costs[(costs.count - 1) / 2]
  }

  /// Whether a host has been slow for so long that the administrator should know.
  package func isLasting(_ name: String) -> Bool { hosts[name]?.values.contains(where: \.isLasting) ?? false }

  /// Whether the next such request to a slow host is to be made as if it were healthy.
  package mutating func takeTrial(_ measure: SpeedMeasure, of name: String, at now: Instant) -> Bool {
    guard let series = hosts[name]?[measure], series.isSlow, now >= series.nextTrial ?? now else { return false }
    hosts[name]?[measure]?.nextTrial = now.advanced(by: Self.trialPause)
    return series.nextTrial != nil
  }

  /// Whether a transfer that has waited so long for so many bytes would be much faster at one of these hosts.
  package func isCrawling(_ measure: SpeedMeasure = .download, waited: Duration, byteCount: Int, beside names: [String])
    -> Bool
  {
    let others = names.filter { !slowNames.contains($0) }
    let usual = median(\.usualCost, measure, of: others.contains).map {
      max(Self.slowFactor * $0, measure.costMin)
    }
    return !others.isEmpty && SpeedSeries.cost(of: waited, byteCount: byteCount) > usual ?? Self.crawlCost
  }
}
