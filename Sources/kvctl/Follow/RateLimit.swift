import KVCore
import KVLinux
import Synchronization

/// A limit on the bytes per second that is shared by several tasks.
final class RateLimit: Sendable {
  let bytesPerSecond: Int?
  /// The number of bytes that a task may send at a time, chosen so that its connection is never idle for much more than
  /// a second.
  let sliceBytes: Int
  /// The time at which the bytes granted so far will have been sent at the permitted rate.
  private let reservedUntil = Mutex(Instant.now)

  init(bytesPerSecond: Int?, taskCount: Int) {
    (self.bytesPerSecond, sliceBytes) = (bytesPerSecond, bytesPerSecond.map { max($0 / taskCount, 1) } ?? .max)
  }

  func wait(for byteCount: Int) async {
    guard let bytesPerSecond else { return }
    let end = reservedUntil.withLock { paidAt in
      paidAt = max(paidAt, .now).advanced(by: .seconds(Double(byteCount) / Double(bytesPerSecond)))
      return paidAt
    }
    _ = await IOExecutor.current.wait(until: end)
  }
}
