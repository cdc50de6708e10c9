import KVCore

/// The time of day by the clocks of all hosts, so that one wrong clock has no effect.
///
/// Each reading is kept as its distance from this host's monotonic clock. It is late by the time that its message took, and never early.
package struct ClockReadings: Sendable {
  /// The clock of a host that is gone may have been wrong then, and another may be wrong now.
  private static let ageMax = Duration.seconds(30)

  private var readings: [String: (offsetNanoseconds: Int64, at: Instant)] = [:]

  package init() {}

  package mutating func note(_ clockNanoseconds: Int64, of host: String, at now: Instant) {
    readings[host] = (clockNanoseconds - now.nanoseconds, now)
  }

  /// Forgets hosts that have left.
  package mutating func keep(_ hosts: Set<String>) { readings = readings.filter { hosts.contains($0.key) } }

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
