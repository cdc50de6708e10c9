import KVCore
import KVLinux
import KVWire
import Synchronization

/// Records when each owner in a chain has stored a value. A follower runs at its source's pace, so its slowness shows
/// only if it finishes much later than its source.
final class ChainCompletionTimes: Sendable {
  private let first: WaitMeter
  /// The completion times, by position in the chain.
  private let storedAt = Mutex<[Int: Instant]>([:])

  /// `first` times the owner that is sent the bytes.
  init(first: WaitMeter) { self.first = first }

  /// Records that the wait for the owner at `place` has ended. Returns how far it lagged behind its source, or nil if
  /// the lag is small compared with the whole transfer.
  func lag(at place: Int, isStored: Bool) -> Duration? {
    let now = Instant.now
    let source = storedAt.withLock { times in
      if isStored { times[place] = now }
      return times[place - 1]
    }
    guard let lag = source.map(now.since), lag >= max(WaitMeter.waitPerSample, first.total) else { return nil }
    return lag
  }
}
