import CLinux

/// The types that describe a wait and its result.
extension IOExecutor {
  /// Why a wait ended.
  package enum Wakeup: Sendable, Equatable {
    /// A descriptor may be ready. The caller must retry its system call to find out.
    case ready
    /// The deadline passed first.
    case timedOut
    /// The process is stopping and the wait was `interruptible`, or the wait's `Interrupter` was triggered.
    case interrupted
    /// The task was cancelled.
    case cancelled
    /// The descriptor cannot be waited for: the kernel has no memory or no watches left (epoll_ctl(2)).
    case failed(SystemError)
  }

  /// The scheduling priority of a task after it is woken.
  package enum Urgency: Sendable {
    /// The next step is short and a client is waiting for it, so the task runs before bulk tasks.
    case prompt
    /// The task transfers a lot of data, and runs after prompt tasks.
    case bulk
  }

  /// A descriptor and the events to wait for.
  package struct Interest: Sendable {
    let number: CInt
    let events: UInt32

    /// Waits until bytes, the end of the stream or an error can be read.
    package static func readable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_READABLE))
    }

    /// Waits until the descriptor is readable or writable.
    package static func readableOrWritable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_READABLE) | UInt32(CLINUX_WRITABLE))
    }

    /// Waits until bytes can be written or an error can be read.
    package static func writable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_WRITABLE))
    }
  }
}
