import CLinux

/// What a task waits for, and how its wait ends.
extension IOExecutor {
  /// Why a wait ended.
  package enum Wakeup: Sendable, Equatable {
    /// A descriptor may be ready; the system call will tell.
    case ready
    /// The deadline passed first.
    case timedOut
    /// The process is stopping, and this wait said that it need not be finished; or its interrupter was asked to end it.
    case interrupted
    /// The task was cancelled.
    case cancelled
    /// The descriptor cannot be waited for: the kernel has no memory or no watches left (epoll_ctl(2)).
    case failed(SystemError)
  }

  /// Whether a task that has been woken goes ahead of others.
  package enum Urgency: Sendable {
    /// What it does next is little, and a client waits for it.
    case prompt
    /// It moves much, and may take its turn.
    case bulk
  }

  /// A descriptor and what it is waited for.
  package struct Interest: Sendable {
    let number: CInt
    let events: UInt32

    /// Waits until bytes, the end of the stream or an error can be read.
    package static func readable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_READABLE))
    }

    /// Waits for either.
    package static func readableOrWritable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_READABLE) | UInt32(CLINUX_WRITABLE))
    }

    /// Waits until bytes can be written or an error can be read.
    package static func writable(_ descriptor: borrowing FileDescriptor) -> Interest {
      Interest(number: descriptor.number, events: UInt32(CLINUX_WRITABLE))
    }
  }
}
