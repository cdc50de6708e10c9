import KVCore
import Synchronization

/// A notification that tasks can wait for. An event carries no data: a woken task checks the state itself.
package final class Event: Sendable {
  /// One interrupter for each subscription that has not been woken yet.
  private let waiters = Mutex<[Interrupter]>([])

  package init() {}

  /// Wakes all subscribers. Call it after the change is visible.
  package func signal() {
    for waiter in waiters.withLock({ exchange(&$0, with: []) }) { waiter.interrupt() }
  }

  /// Waits until `holds` returns true, checking it again after each signal. Returns false if the deadline passes or the
  /// task is cancelled.
  nonisolated(nonsending) package func wait(until deadline: Instant, for holds: () -> Bool) async -> Bool {
    while !holds() {
      let subscription = Subscription(to: [self])
      if holds() {
        subscription.cancel()
        break
      }
      guard await subscription.wait(until: deadline) == .ready else { return false }
    }
    return true
  }

  /// A single wait for any of several events. A task subscribes before it checks the state, so that it cannot miss a
  /// change between the check and the wait.
  package struct Subscription {
    private let events: [Event]
    private let waiter = Interrupter()

    /// Subscribes to the events. The caller must then call `wait` or `cancel`.
    package init(to events: [Event]) {
      self.events = events
      for event in events { event.waiters.withLock { $0.append(waiter) } }
    }

    /// Waits, and returns `.ready` if one of the events has been signalled since the subscription began.
    /// `interruptible` has the same meaning as in `IOExecutor.wait`.
    nonisolated(nonsending) package func wait(until deadline: Instant, interruptible: Bool = false) async
      -> IOExecutor.Wakeup
    {
      let wakeup = await IOExecutor.current.wait(until: deadline, interruptible: interruptible, by: waiter)
      let wasSignalled = cancel()
      if Task.isCancelled { return .cancelled }
      return wakeup == .interrupted && wasSignalled ? .ready : wakeup
    }

    /// Ends the subscription, and returns whether one of the events has been signalled.
    @discardableResult
    package func cancel() -> Bool {
      var wasSignalled = false
      for event in events {
        event.waiters.withLock { waiters in
          guard let index = waiters.firstIndex(where: { $0 === waiter }) else { return wasSignalled = true }
          waiters.remove(at: index)
        }
      }
      return wasSignalled
    }
  }
}
