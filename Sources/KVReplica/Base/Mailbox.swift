import KVCore
import KVLinux
import Synchronization

/// A queue of messages for one receiving task, which waits with a deadline. Senders may continue after the receiver has
/// stopped waiting.
///
/// The queue is unbounded, so callers must limit the number of senders.
package final class Mailbox<Message: Sendable>: Sendable {
  /// The result of waiting for a message.
  package enum WaitResult {
    case message(Message)
    case timedOut
    /// The task was cancelled because the node is stopping.
    case cancelled
  }

  /// The queued messages and the waiting receiver.
  private struct State {
    var messages: [Message] = []
    /// Ends the wait of the waiting task.
    var waiter: Interrupter?
  }

  private let state = Mutex(State())

  package init() {}

  /// Appends a message and wakes the receiver.
  package func put(_ message: Message) {
    let waiter = state.withLock { state in
      state.messages.append(message)
      return state.waiter.take()
    }
    waiter?.interrupt()
  }

  /// Returns the next message, waiting for one until the deadline.
  package nonisolated(nonsending) func next(until deadline: Instant) async -> WaitResult {
    while true {
      let (message, waiter) = state.withLock { state in
        state.waiter = state.messages.isEmpty ? Interrupter() : nil
        return (state.messages.isEmpty ? nil : state.messages.remove(at: 0), state.waiter)
      }
      if let message { return .message(message) }
      switch await IOExecutor.current.wait(until: deadline, by: waiter) {
      case .interrupted, .ready: continue
      case .timedOut, .failed: return .timedOut
      case .cancelled: return .cancelled
      }
    }
  }
}
