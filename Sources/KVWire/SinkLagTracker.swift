import KVCore

/// Tracks how long one sink of a `BodyBroadcaster` has delayed all the others, and decides whether to drop it.
///
/// If several sinks lag at once, the network or the disks are slow for all of them, and the delay is not counted. A
/// sink that is merely slower than the others is tolerated; only one that nearly stalls the transfer is dropped.
struct SinkLagTracker {
  /// A sink that accepts this many bytes per second is fast enough, however fast the others are.
  static let bytesPerSecondMin = 8 << 20

  /// The total time for which the transfer has waited for this sink alone.
  private(set) var held = Duration.zero

  /// Records a wait for this sink alone.
  mutating func recordWait(_ duration: Duration) { held += duration }

  /// Returns whether the sink is too slow: it has delayed the others for more than `lagMax` and for more than half of
  /// `elapsed`, and its throughput is below `bytesPerSecondMin`.
  func isTooSlow(of byteCount: Int, in elapsed: Duration, lagMax: Duration) -> Bool {
    held > lagMax && held * 2 > elapsed
      && Double(byteCount) < Double(Self.bytesPerSecondMin) * elapsed.inSeconds
  }
}
