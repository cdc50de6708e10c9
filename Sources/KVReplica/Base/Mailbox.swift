import KVCore
import KVLinux
import Synchronization

/// What others tell one task, which waits for that no longer than it wants to. They may go on when it waits no more.
///
/// Nothing bounds it but how many are asked to tell something.
package final class Mailbox<Message: Sendable>: Sendable {
  /// What came of waiting.
  package enum News {
    case message(Message)
    case timedOut
    /// The task was cancelled: the node stops.
    case cancelled
  }

  private struct State {
    var messages: [Message] = []
    /// Ends the wait of the waiting task.
    var waiter: Interrupter?
  }

  private let state = Mutex(State())

  /// Nothing was told yet.
  package init() {}

  /// Tells something.
  package func put(_ message: Message) {
    let waiter = state.withLock { state in
      state.messages.append(message)
      return state.waiter.take()
    }
    waiter?.interrupt()
  }

  /// What was told next.
  package nonisolated(nonsending) func next(until deadline: Instant) async -> News {
    while true {
      let waiter = Interrupter()
      let message = state.withLock { state in
        let message = state.messages.isEmpty ? nil : state.messages.removeFirst()
        state.waiter = message == nil ? waiter : nil
        return message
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
