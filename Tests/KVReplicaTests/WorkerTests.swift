import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVReplica

/// A worker that reports each step, and signals its own event during the first ones.
private struct Reporter: Worker {
  var pace = Duration.seconds(86400)
  var delay = Duration.zero
  var signallingSteps = 0
  let events = [Event(), Event()]
  let steps = Mailbox<Int>()
  var count = 0

  func begin() async { steps.put(0) }

  mutating func step() async {
    count += 1
    if count <= signallingSteps { events[0].signal() }
    steps.put(count)
  }

  /// Runs the worker during a test, which gets the number of each step; 0 is the beginning.
  func during(_ test: @Sendable (_ next: @Sendable () async -> Int?) async -> Void) async {
    await withTaskExecutorPreference(TestExecutor.shared) {
      await withDiscardingTaskGroup { group in
        group.addTask {
          var worker = self
          await worker.run()
        }
        await test {
          guard case .message(let count) = await steps.next(until: .after(.seconds(600))) else { return nil }
          return count
        }
        group.cancelAll()
      }
    }
  }
}

@Suite struct WorkerTests {
  @Test func stepsAtItsPaceWithoutEvents() async {
    await Reporter(pace: .milliseconds(1)).during { next in
      for count in 0...3 { #expect(await next() == count) }
    }
  }

  @Test(arguments: [Duration.zero, .milliseconds(1)])
  func eachOfItsEventsEndsThePause(delay: Duration) async {
    let worker = Reporter(delay: delay)
    await worker.during { next in
      #expect(await next() == 0)
      for count in 1...4 {
        worker.events[count % 2].signal()
        #expect(await next() == count)
      }
    }
  }

  @Test func anEventDuringAStepCausesAnother() async {
    let worker = Reporter(signallingSteps: 2)
    await worker.during { next in
      #expect(await next() == 0)
      worker.events[1].signal()
      for count in 1...3 { #expect(await next() == count) }
    }
  }

  @Test func theDelayEndsWithThePause() async {
    let worker = Reporter(pace: .milliseconds(1), delay: .seconds(86400), signallingSteps: 3)
    await worker.during { next in
      for count in 0...3 { #expect(await next() == count) }
    }
  }

  @Test func aWorkerThatIsAlwaysWokenCanBeCancelled() async {
    let worker = Reporter(signallingSteps: .max)
    await worker.during { next in
      #expect(await next() == 0)
      worker.events[0].signal()
      #expect(await next() == 1)
    }
  }

  @Test func anEventWakesAllThatHaveSubscribedBeforeIt() async {
    let event = Event()
    await withTaskExecutorPreference(TestExecutor.shared) {
      let early = [Event.Subscription(to: [event]), Event.Subscription(to: [event])]
      event.signal()
      let late = Event.Subscription(to: [event])
      for subscription in early { #expect(await subscription.wait(until: .after(.seconds(600))) == .ready) }
      #expect(await late.wait(until: .now) == .timedOut)
    }
  }
}
