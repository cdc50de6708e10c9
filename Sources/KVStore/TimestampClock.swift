import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The clock for the storage times of values. It follows this host's wall clock, unless the other hosts' clocks show
/// that to be wrong, in which case a value would expire early or be dated in the future.
package final class TimestampClock: Sendable {
  /// How far this host's clock may be off before it is overruled.
  package static let toleranceSeconds = 1
  private static let noFloor = Int64.min

  private let floorOffsetNanoseconds = Atomic(TimestampClock.noFloor)

  private let ceiling = Mutex<ClockCeiling?>(nil)

  package init() {}

  /// The current time, in nanoseconds since 1970.
  package var nanoseconds: Int64 {
    let (own, offset) = (Instant.wallNanoseconds, floorOffsetNanoseconds.load(ordering: .relaxed))
    guard offset != Self.noFloor else { return own }
    let (now, tolerance) = (Instant.now, Int64(Self.toleranceSeconds) * 1_000_000_000)
    let latest = ceiling.withLock { $0?.nanoseconds(own: own, at: now) } ?? own
    return max(min(own, latest + tolerance), now.nanoseconds + offset - tolerance)
  }

  package func setCeiling(_ latest: ClockCeiling?) { ceiling.withLock { $0 = latest } }

  /// Sets a lower bound for the current time, as an offset from the monotonic clock. Nil removes the bound.
  package func setFloor(offsetNanoseconds: Int64?) {
    floorOffsetNanoseconds.store(offsetNanoseconds ?? Self.noFloor, ordering: .relaxed)
  }
}
