import KVCore

/// Tracks how long one receiver of an upload has delayed all the others, and decides whether to drop it.
///
/// If several receivers lag at once, the network or the disks are slow for all of them, and the delay is not counted. A
/// receiver that is merely slower than the others is tolerated; only one that nearly stalls the upload is dropped.
struct ReceiverLag {
  /// A receiver that accepts this many bytes per second is fast enough, however fast the others are.
  static let bytesPerSecondMin = 8 << 20

  /// The total time for which the transfer has waited for this receiver alone.
  private(set) var held = Duration.zero
  /// The part of `held` since the receiver last made progress.
  private var stalled = Duration.zero

  /// Records a wait for this receiver alone.
  mutating func recordWait(_ duration: Duration) { (held, stalled) = (held + duration, stalled + duration) }

  mutating func recordProgress() { stalled = .zero }

  /// Returns whether the receiver has stalled the others for `lagMax`, or is too slow: it has delayed them for more
  /// than `lagMax` and for more than half of `elapsed`, and its throughput is below `bytesPerSecondMin`.
  func isTooSlow(of byteCount: Int, in elapsed: Duration, lagMax: Duration) -> Bool {
    stalled >= lagMax
      || held > lagMax && held * 2 > elapsed && Double(byteCount) < Double(Self.bytesPerSecondMin) * elapsed.inSeconds
  }
}
