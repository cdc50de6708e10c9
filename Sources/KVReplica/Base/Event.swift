import KVCore
import KVLinux
import Synchronization

/// A kind of change that tasks can wait for. It carries no data: a task that is woken looks at the state itself.
package final class Event: Sendable {
  /// One for each subscription that has not been woken yet.
  private let waiters = Mutex<[Interrupter]>([])

  package init() {}

  /// Wakes all subscribers. Call it after the change is visible.
  package func signal() {
    for waiter in waiters.withLock({ exchange(&$0, with: []) }) { waiter.interrupt() }
  }

  /// Waits until a condition holds that this event is about. False if it does not in time.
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

  /// One wait for any of several events. It begins before the task looks at the state, so a change in between is not lost.
  struct Subscription {
    private let events: [Event]
    private let waiter = Interrupter()

    /// `wait` or `cancel` must follow.
    init(to events: [Event]) {
      self.events = events
      for event in events { event.waiters.withLock { $0.append(waiter) } }
    }

    /// Returns `.ready` if one of the events has been signalled since the subscription began. `interruptible` is as for any wait.
    nonisolated(nonsending) func wait(until deadline: Instant, interruptible: Bool = false) async -> IOExecutor.Wakeup {
      let wakeup = await IOExecutor.current.wait(until: deadline, interruptible: interruptible, by: waiter)
      let wasSignalled = cancel()
      if Task.isCancelled { return .cancelled }
      return wakeup == .interrupted && wasSignalled ? .ready : wakeup
    }

    /// Returns whether one of the events has been signalled.
    @discardableResult
    func cancel() -> Bool {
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
