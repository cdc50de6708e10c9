import Glibc
import Synchronization

/// Extends systemd's start timeout for as long as the main thread makes progress (`EXTEND_TIMEOUT_USEC`, sd_notify(3)).
/// A start that hangs still times out.
package final class StartTimeoutExtender: Sendable {
  /// The additional time that each notification requests.
  private static let extensionMicroseconds = 30_000_000
  private static let intervalSeconds: UInt32 = 1

  private let hasEnded = Atomic(false)

  /// Starts a thread that monitors the main thread. Call it on the main thread.
  package init() throws(SystemError) {
    let progress = "/proc/self/task/\(getpid())/schedstat"
    try Thread.start(named: "start") { [self] in
      var seen: [UInt8] = []
      while !hasEnded.load(ordering: .acquiring) {
        // The main thread's scheduler statistics do not change while the thread is blocked on a hung disk.
        let now = (try? File(path: progress).contents(bytesMax: 256)) ?? seen
        if now != seen { ServiceManager.notify("EXTEND_TIMEOUT_USEC=\(Self.extensionMicroseconds)") }
        seen = now
        sleep(Self.intervalSeconds)
      }
    }
  }

  /// Stops extending the timeout. Call it once the process has started.
  package func end() { hasEnded.store(true, ordering: .releasing) }
}
