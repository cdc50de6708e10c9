import CLinux
import Glibc
import KVCore

/// Delivers signals to a task that awaits them (signalfd(2)).
///
/// Create it before any other thread starts, so that every thread inherits the blocked signal mask.
package final class Signals: Sendable {
  /// A signal that the daemon acts on.
  package enum Signal: Sendable {
    /// SIGTERM or SIGINT.
    case stop
    /// SIGHUP.
    case reload
  }

  private let descriptor: FileDescriptor

  /// Blocks SIGTERM, SIGINT and SIGHUP for the process. Also ignores SIGPIPE, because splice(2) and sendfile(2) have no
  /// flag to suppress it.
  package init() throws(SystemError) {
    _ = signal(SIGPIPE, SIG_IGN)
    let signals = [SIGTERM, SIGINT, SIGHUP]
    descriptor = FileDescriptor(
      owning: try systemCall("signalfd") { clinux_signal_descriptor(signals, CInt(signals.count)) })
  }

  /// Sends SIGHUP to this process.
  package func requestReload() { kill(getpid(), SIGHUP) }

  /// Waits for the next signal. Returns nil if the task is cancelled.
  package func next() async -> Signal? {
    while true {
      switch clinux_signal_read(descriptor.number) {
      case SIGTERM, SIGINT: return .stop
      case SIGHUP: return .reload
      default: break
      }
      guard await IOExecutor.current.wait(for: .readable(descriptor), until: nil) == .ready else { return nil }
    }
  }
}

extension Process {
  /// Terminates the process with the default action of SIGINT, so that a shell also aborts the enclosing loop or
  /// script.
  package static func endByInterrupt() -> Never {
    var signals = sigset_t()
    sigemptyset(&signals)
    sigaddset(&signals, SIGINT)
    _ = signal(SIGINT, SIG_DFL)
    pthread_sigmask(SIG_UNBLOCK, &signals, nil)
    raise(SIGINT)
    exit(128 + SIGINT)
  }
}
