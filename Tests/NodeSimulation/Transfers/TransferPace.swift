import Synchronization

/// Limits how many bytes a slow client transfers, so that a script decides which bytes move during which fault.
final class TransferPace: Sendable {
  private static let pieceBytesMax = 32_000
  /// The number of bytes that move each second beyond the limit, so that no connection reaches its idle timeout.
  private static let trickleBytes = 2000

  private let state = Mutex((movedBytes: 0, limitBytes: 0, hasEnded: false))

  var movedBytes: Int { state.withLock { $0.movedBytes } }
  /// Whether the transfer has succeeded or failed.
  var hasEnded: Bool { state.withLock { $0.hasEnded } }
  /// Whether the transfer has ended, or has moved all the bytes that it was allowed to move.
  var hasCaughtUp: Bool { state.withLock { $0.hasEnded || $0.movedBytes >= $0.limitBytes } }

  /// Lets that many more bytes move at full speed.
  func allow(_ byteCount: Int) { state.withLock { $0.limitBytes = $0.movedBytes + byteCount } }

  func allowRest() { state.withLock { $0.limitBytes = .max } }

  /// Waits until the client may move bytes, and returns how many.
  func nextByteCount() async -> Int {
    for _ in 0..<10 {
      let allowedBytes = state.withLock { $0.limitBytes - $0.movedBytes }
      if allowedBytes > 0 { return min(allowedBytes, Self.pieceBytesMax) }
      await pause(0.1)
    }
    return Self.trickleBytes
  }

  func record(_ byteCount: Int) { state.withLock { $0.movedBytes += byteCount } }

  func end() { state.withLock { $0.hasEnded = true } }
}
