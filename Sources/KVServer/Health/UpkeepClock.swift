import KVCore
import KVLinux

/// The clock of the self-check. A test can stand in for it.
struct UpkeepClock: Sendable {
  /// The time now.
  let now: @Sendable () -> Instant
  /// Sleeps until then; false if the task was cancelled first.
  let sleep: @Sendable (Instant) async -> Bool

  /// The system's, on the threads of an executor.
  static let system = UpkeepClock(
    now: { .now }, sleep: { await IOExecutor.current.wait(until: $0) == .timedOut })
}
