import KVCore
import KVLinux

/// Retries of a request that met nodes with different layouts. That passes once the newer layout has reached them, which takes
/// milliseconds, or seconds if a disk is slow.
package struct LayoutRetry {
  /// How long the retries of a request go on.
  private static let timeout = Duration.seconds(10)
  private static let pause = Duration.milliseconds(20)

  private var deadline: Instant?

  /// Retries whose time begins with the first of them.
  package init() {}

  /// Waits before a retry; not before the first, since the newer layout is mostly here by then. False if the time is over or
  /// the node is stopping.
  nonisolated(nonsending) package mutating func wait() async -> Bool {
    guard let deadline else {
      deadline = .after(Self.timeout)
      return true
    }
    guard Instant.now < deadline else { return false }
    return await IOExecutor.current.wait(until: .after(Self.pause), interruptible: true) == .timedOut
  }
}
