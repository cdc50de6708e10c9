import KVCore
import KVLinux

/// Background work of a node, done in steps. A step runs after one of the worker's events, or when its pause ends.
package protocol Worker: Sendable {
  /// The longest pause before the next step. It is read after each step.
  var pace: Duration { get }

  /// The events that end the pause early. An event during a step causes another step.
  var events: [Event] { get }

  /// The delay between an event and the step, which lets one step handle a burst of events.
  var delay: Duration { get }

  /// Runs once, before the first pause.
  mutating func begin() async

  /// Does the work that is due. The worker must derive that from the state, because it is not told which event woke it.
  mutating func step() async
}

/// A worker, and the threads on which it runs.
package typealias PlacedWorker = (threads: IOExecutor, worker: any Worker)

extension Worker {
  /// The pause of a worker that only waits for events. If a signal is ever missed, the work is delayed but still done.
  package static var idlePace: Duration { .seconds(10) }

  package var events: [Event] { [] }
  package var delay: Duration { .zero }
  package mutating func begin() async {}

  /// Runs steps until the task is cancelled.
  package mutating func run() async {
    var subscription = Event.Subscription(to: events)
    await begin()
    while await pause(subscription) {
      subscription = Event.Subscription(to: events)
      await step()
    }
  }

  /// Waits until the next step is due. Returns false if the task was cancelled.
  private func pause(_ subscription: Event.Subscription) async -> Bool {
    let due = Instant.after(pace)
    let wakeup = await subscription.wait(until: due)
    guard wakeup == .ready else { return wakeup == .timedOut }
    guard delay > .zero else { return true }
    return await IOExecutor.current.wait(until: min(due, .after(delay))) == .timedOut
  }
}
