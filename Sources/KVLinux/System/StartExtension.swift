import Glibc
import Synchronization

/// Asks the service manager for more time while the process starts, for as long as its first thread gets on
/// (`EXTEND_TIMEOUT_USEC`, sd_notify(3)). A start that hangs is ended when the time of the unit is over.
package final class StartExtension: Sendable {
  /// Within which time the service manager hears of the start again.
  private static let extensionMicroseconds = 30_000_000
  private static let paceSeconds: UInt32 = 1

  private let hasEnded = Atomic(false)

  /// Begins. To be called on the first thread.
  package init() throws(SystemError) {
    let progress = "/proc/self/task/\(getpid())/schedstat"
    try Thread.start(named: "start") { [self] in
      var seen: [UInt8] = []
      while !hasEnded.load(ordering: .acquiring) {
        // How long the thread has run: a disk that hangs leaves it as it is.
        let now = (try? File(path: progress).contents(bytesMax: 256)) ?? seen
        if now != seen { ServiceManager.notify("EXTEND_TIMEOUT_USEC=\(Self.extensionMicroseconds)") }
        seen = now
        sleep(Self.paceSeconds)
      }
    }
  }

  /// The process has started.
  package func end() { hasEnded.store(true, ordering: .releasing) }
}
