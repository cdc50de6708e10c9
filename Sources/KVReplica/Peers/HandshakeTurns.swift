import KVCore
import KVLinux
import Synchronization

/// Lets one task at a time perform a TLS handshake with each host.
final class HandshakeTurns: Sendable {
  /// The hosts whose turn a task currently holds.
  private let taken = Mutex<Set<PeerAddress>>([])
  private let turnEnded = Event()

  /// Waits for the host's turn, and returns true if the caller now holds it and must call `release`. Returns false if
  /// the deadline passes or the task is cancelled first.
  nonisolated(nonsending) func acquire(_ address: PeerAddress, until deadline: Instant) async -> Bool {
    await turnEnded.wait(until: deadline) { taken.withLock { $0.insert(address).inserted } }
  }

  func release(_ address: PeerAddress) {
    _ = taken.withLock { $0.remove(address) }
    turnEnded.signal()
  }
}
