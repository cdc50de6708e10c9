import KVCore

/// The time of day by the clocks of all hosts, so that one wrong clock has no effect.
///
/// Each reading is kept as its distance from this host's monotonic clock. It is late by the time that its message took, and never early.
package struct ClockReadings: Sendable {
  /// The clock of a host that is gone may have been wrong then, and another may be wrong now.
  private static let ageMax = Duration.seconds(30)

  private var readings: [String: (offsetNanoseconds: Int64, at: Instant)] = [:]

  /// The most that each clock can be ahead of the monotonic one, by its last answer, and how far this host's was then.
  private var bounds: [String: (ceiling: ClockCeiling, at: Instant)] = [:]

  package init() {}

  package mutating func note(_ clockNanoseconds: Int64, of host: String, at now: Instant) {
    readings[host] = (clockNanoseconds - now.nanoseconds, now)
  }

  /// Takes note of a reading in an answer. It was made after the question, however long the messages took.
  package mutating func noteAnswer(
    _ clockNanoseconds: Int64, of host: String, askedAt: Instant, own: Int64, at now: Instant
  ) {
    let ceiling = ClockCeiling(
      offsetNanoseconds: clockNanoseconds - askedAt.nanoseconds, setting: ClockSetting(own, at: now))
    bounds[host] = (ceiling, now)
  }

  /// Forgets hosts that have left.
  package mutating func keep(_ hosts: Set<String>) {
    readings = readings.filter { hosts.contains($0.key) }
    bounds = bounds.filter { hosts.contains($0.key) }
  }

  /// The latest time of day that it can be; nil unless two other hosts have answered since this one's clock was set. One alone may be
  /// behind.
  package func ceiling(own: Int64, at now: Instant) -> ClockCeiling? {
    let recent = bounds.values.filter { now.since($0.at) < Self.ageMax && $0.ceiling.setting.holds(own, at: now) }
    let ceilings = recent.map(\.ceiling).sorted { $0.offsetNanoseconds < $1.offsetNanoseconds }
    return ceilings.count >= 2 ? ceilings[ceilings.count / 2] : nil
  }

  /// A time that has certainly come: most clocks show it or a later one. Nil if there are other hosts, and none was heard lately.
  package func passedNanoseconds(own: Int64, at now: Instant, isOnlyHost: Bool) -> Int64? {
    let recent = readings.values.filter { now.since($0.at) < Self.ageMax }
    guard isOnlyHost || !recent.isEmpty else { return nil }
    let times = ([own] + recent.map { $0.offsetNanoseconds + now.nanoseconds }).sorted()
    return times[(times.count - 1) / 2]
  }

  /// How far the monotonic clock is behind the earliest time of day that it can be; nil if too few clocks are known.
  ///
  /// Of two clocks either may be wrong. If values expire, the later is the safe one; otherwise each host keeps to its own.
  package func floorOffsetNanoseconds(own: Int64, at now: Instant, valuesExpire: Bool) -> Int64? {
    let offsets = ([own - now.nanoseconds] + readings.values.map(\.offsetNanoseconds)).sorted()
    return offsets.count >= (valuesExpire ? 2 : 3) ? offsets[offsets.count / 2] : nil
  }
}
