import KVCore
import KVLinux
import Synchronization

/// The time at which values count as stored. It is this host's time of day, unless the other hosts' clocks show that to be behind: a
/// value would then look old, and expire early.
package final class StampClock: Sendable {
  /// How far this host's clock may be behind before it is overruled.
  package static let toleranceSeconds = 1
  private static let noFloor = Int64.min

  private let floorOffsetNanoseconds = Atomic(StampClock.noFloor)

  package init() {}

  /// Since 1970.
  package var nanoseconds: Int64 {
    let (own, offset) = (Instant.wallNanoseconds, floorOffsetNanoseconds.load(ordering: .relaxed))
    guard offset != Self.noFloor else { return own }
    return max(own, Instant.now.nanoseconds + offset - Int64(Self.toleranceSeconds) * 1_000_000_000)
  }

  /// Sets the earliest time that it can be, as its distance from the monotonic clock.
  package func setFloor(offsetNanoseconds: Int64?) {
    floorOffsetNanoseconds.store(offsetNanoseconds ?? Self.noFloor, ordering: .relaxed)
  }
}
