import KVCore
import KVLinux

/// Background work of a node, done in steps. A step follows an event, or the end of the pause that the worker asks for.
package protocol Worker: Sendable {
  /// The longest pause before the next step. It is read after each step.
  var pace: Duration { get }

  /// What ends the pause early. An event during a step causes another step.
  var events: [Event] { get }

  /// How long after an event the step follows, so that one step serves a burst of them.
  var delay: Duration { get }

  /// What is done at the start.
  mutating func begin() async

  /// Does what is due. It must find that out from the state: it is not told why it runs.
  mutating func step() async
}

/// A worker, and the threads on which it runs.
package typealias PlacedWorker = (threads: IOExecutor, worker: any Worker)

extension Worker {
  /// The pace of a worker that only waits for events. If an event is ever missing, the work is late and still done.
  package static var idlePace: Duration { .seconds(10) }

  package var events: [Event] { [] }
  package var delay: Duration { .zero }
  package mutating func begin() async {}

  /// Works until the task is cancelled.
  package mutating func run() async {
    var subscription = Event.Subscription(to: events)
    await begin()
    while await pause(subscription) {
      subscription = Event.Subscription(to: events)
      await step()
    }
  }

  /// False if the task was cancelled.
  private func pause(_ subscription: Event.Subscription) async -> Bool {
    let due = Instant.after(pace)
    let wakeup = await subscription.wait(until: due)
    guard wakeup == .ready else { return wakeup == .timedOut }
    guard delay > .zero else { return true }
    return await IOExecutor.current.wait(until: min(due, .after(delay))) == .timedOut
  }
}
