import KVCore

/// How this host's time of day stands to its monotonic clock. That changes if the clock is set, or the machine was suspended.
package struct ClockSetting: Sendable {
  private let offsetNanoseconds: Int64

  package init(_ own: Int64, at now: Instant) { offsetNanoseconds = own - now.nanoseconds }

  package func holds(_ own: Int64, at now: Instant) -> Bool {
    abs(own - now.nanoseconds - offsetNanoseconds) < 1_000_000_000
  }
}

/// The latest time of day that it can be. It is void once this host's clock jumps: all clocks may have jumped with it.
package struct ClockCeiling: Sendable {
  let offsetNanoseconds: Int64
  package let setting: ClockSetting

  package func nanoseconds(own: Int64, at now: Instant) -> Int64? {
    setting.holds(own, at: now) ? now.nanoseconds + offsetNanoseconds : nil
  }
}
