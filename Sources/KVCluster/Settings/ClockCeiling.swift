import KVCore

/// The offset between this host's wall clock and its monotonic clock. It changes if the clock is set or the machine is
/// suspended, which `isUnchanged` detects.
package struct WallClockOffset: Sendable {
  private let offsetNanoseconds: Int64

  package init(_ own: Int64, at now: Instant) { offsetNanoseconds = own - now.nanoseconds }

  package func isUnchanged(_ own: Int64, at now: Instant) -> Bool {
    abs(own - now.nanoseconds - offsetNanoseconds) < 1_000_000_000
  }
}

/// An upper bound on the true wall-clock time. It becomes invalid once this host's clock jumps, because all clocks may
/// have jumped with it.
package struct ClockCeiling: Sendable {
  let offsetNanoseconds: Int64
  package let setting: WallClockOffset

  package func nanoseconds(own: Int64, at now: Instant) -> Int64? {
    setting.isUnchanged(own, at: now) ? now.nanoseconds + offsetNanoseconds : nil
  }
}
