import KVCore

/// Estimates the wall-clock time from the clocks of all hosts, so that one wrong clock has no effect.
///
/// Each reading is stored as an offset from this host's monotonic clock. A reading lags by the latency of its message,
/// and is never ahead.
package struct ClockReadings: Sendable {
  /// The age after which a reading is ignored. The clock of an absent host may have been wrong then, and another clock
  /// may be wrong now.
  private static let ageMax = Duration.seconds(30)

  private var readings: [String: (offsetNanoseconds: Int64, at: Instant)] = [:]

  /// An upper bound on each host's clock, derived from its last response, together with this host's clock setting at
  /// that time.
  private var bounds: [String: (ceiling: ClockCeiling, at: Instant)] = [:]

  package init() {}

  package mutating func note(_ clockNanoseconds: Int64, of host: String, at now: Instant) {
    readings[host] = (clockNanoseconds - now.nanoseconds, now)
  }

  /// Records a clock reading from a response. The reading was taken after `askedAt`, so it gives an upper bound
  /// regardless of the latency.
  package mutating func noteAnswer(
    _ clockNanoseconds: Int64, of host: String, askedAt: Instant, own: Int64, at now: Instant
  ) {
    let ceiling = ClockCeiling(
      offsetNanoseconds: clockNanoseconds - askedAt.nanoseconds, setting: WallClockOffset(own, at: now))
    bounds[host] = (ceiling, now)
  }

  /// Forgets all hosts that are not in `hosts`.
  package mutating func retainOnly(_ hosts: Set<String>) {
    readings = readings.filter { hosts.contains($0.key) }
    bounds = bounds.filter { hosts.contains($0.key) }
  }

  /// Returns an upper bound on the true time. Returns nil unless two other hosts have responded recently and since this
  /// host's clock was set, because a single clock may be behind.
  package func ceiling(own: Int64, at now: Instant) -> ClockCeiling? {
    let recent = bounds.values.filter { now.since($0.at) < Self.ageMax && $0.ceiling.setting.isUnchanged(own, at: now) }
    let ceilings = recent.map(\.ceiling).sorted { $0.offsetNanoseconds < $1.offsetNanoseconds }
    return ceilings.count >= 2 ? ceilings[ceilings.count / 2] : nil
  }

  /// Returns a time that has certainly passed, because most clocks show it or a later one. Returns nil if there are
  /// other hosts and none has reported recently.
  package func majorityTimeNanoseconds(own: Int64, at now: Instant, isOnlyHost: Bool) -> Int64? {
    let recent = readings.values.filter { now.since($0.at) < Self.ageMax }
    guard isOnlyHost || !recent.isEmpty else { return nil }
    let times = ([own] + recent.map { $0.offsetNanoseconds + now.nanoseconds }).sorted()
    return times[(times.count - 1) / 2]
  }

  /// Returns the offset from the monotonic clock to a lower bound on the true time; nil if too few clocks are known.
  ///
  /// Of two clocks, either may be wrong. If values expire, the later one is the safe choice; otherwise each host uses
  /// its own.
  package func floorOffsetNanoseconds(own: Int64, at now: Instant, valuesExpire: Bool) -> Int64? {
    let offsets = ([own - now.nanoseconds] + readings.values.map(\.offsetNanoseconds)).sorted()
    return offsets.count >= (valuesExpire ? 2 : 3) ? offsets[offsets.count / 2] : nil
  }
}
