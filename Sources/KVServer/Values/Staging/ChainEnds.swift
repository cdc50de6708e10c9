import KVCore
import KVLinux
import KVWire
import Synchronization

/// When the owners in a chain have stored a value. A follower goes at its source's pace, so it shows its own only by ending much later.
final class ChainEnds: Sendable {
  private let first: WaitMeter
  /// By the place in the chain.
  private let storedAt = Mutex<[Int: Instant]>([:])

  /// `first` times the owner that is sent the bytes.
  init(first: WaitMeter) { self.first = first }

  /// Takes note that the wait for an owner has ended. Returns how long after its source, unless that is little beside the whole transfer.
  func lag(at place: Int, isStored: Bool) -> Duration? {
    let now = Instant.now
    let source = storedAt.withLock { times in
      if isStored { times[place] = now }
      return times[place - 1]
    }
    guard let lag = source.map(now.since), lag >= max(WaitMeter.pieceWait, first.total) else { return nil }
    return lag
  }
}
