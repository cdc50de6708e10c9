import KVCore

/// A series of connections that were refused under the same limits.
struct ConnectionRefusals: Equatable, Sendable {
  /// The series ends, and is no longer reported, after this long without a refusal.
  private static let lifetime = Duration.seconds(300)

  let limits: Admission.Limits
  /// Includes the connections that were refused before their first request.
  private(set) var clientCount = 0
  private(set) var peerCount = 0
  private var lastRefusedAt: Instant

  /// Records a refusal, which continues the `earlier` series if that is recent and has the same limits.
  init(after earlier: ConnectionRefusals?, ofPeer isPeer: Bool, _ limits: Admission.Limits, at now: Instant) {
    (self.limits, lastRefusedAt) = (limits, now)
    if let earlier, earlier.limits == limits, earlier.isRecent(at: now) {
      (clientCount, peerCount) = (earlier.clientCount, earlier.peerCount)
    }
    if isPeer { peerCount += 1 } else { clientCount += 1 }
  }

  func isRecent(at now: Instant) -> Bool { now.since(lastRefusedAt) < Self.lifetime }
}
