import Synchronization

/// Lets one task interrupt the waits of another. After `interrupt`, the current wait and all later waits that use this
/// interrupter end with `.interrupted`.
package final class Interrupter: Sendable {
  private struct State {
    var isAsked = false
    var executor: IOExecutor?
    var token: UInt64 = 0
  }

  private let state = Mutex(State())

  package init() {}

  /// Ends the attached wait, if any, and all later ones.
  package func interrupt() {
    let (executor, token) = state.withLock { state in
      state.isAsked = true
      return (state.executor, state.token)
    }
    executor?.finish(token, .interrupted)
  }

  /// Registers a wait. Returns false if `interrupt` was already called, in which case the wait must end immediately.
  func attach(_ executor: IOExecutor, token: UInt64) -> Bool {
    state.withLock { state in
      (state.executor, state.token) = (executor, token)
      return !state.isAsked
    }
  }
}
