import KVCore
import KVLinux

/// The clock that the self-check uses. Tests can substitute their own.
struct UpkeepClock: Sendable {
  /// Returns the current time.
  let now: @Sendable () -> Instant
  /// Sleeps until the given time. Returns false if the task was cancelled first.
  let sleep: @Sendable (Instant) async -> Bool

  /// The system clock, which sleeps on the current executor.
  static let system = UpkeepClock(
    now: { .now }, sleep: { await IOExecutor.current.wait(until: $0) == .timedOut })
}
