import KVCore
import KVLinux
import Synchronization

/// A pace that several tasks keep to together.
final class RateLimit: Sendable {
  private let bytesPerSecond: Int?
  /// How much a task may send at a time, so that its connection never rests for much more than a second.
  let sliceBytes: Int
  /// When the bytes that have been allowed so far are paid for.
  private let paidAt = Mutex(Instant.now)

  init(bytesPerSecond: Int?, taskCount: Int) {
    (self.bytesPerSecond, sliceBytes) = (bytesPerSecond, bytesPerSecond.map { max($0 / taskCount, 1) } ?? .max)
  }

  func wait(for byteCount: Int) async {
    guard let bytesPerSecond else { return }
    let end = paidAt.withLock { paidAt in
      paidAt = max(paidAt, .now).advanced(by: .seconds(Double(byteCount) / Double(bytesPerSecond)))
      return paidAt
    }
    _ = await IOExecutor.current.wait(until: end)
  }
}
