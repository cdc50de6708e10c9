import KVCore
import KVLinux
import Synchronization
import Testing
import TestSupport

@testable import KVReplica

@Suite struct BackgroundTasksTests {
  @Test func uploadsMaySubmitJobsBeyondTheUsualLimit() {
    let backgroundTasks = BackgroundTasks(on: [Wire.executor]) { 3000 }
    let submittedCount = (0..<5000).count { _ in backgroundTasks.submit(about: nil) {} }
    #expect(submittedCount == 1024 + 3000)
  }

  @Test func stoppingCancelsAndAwaitsTheJobsAndRefusesFurtherOnes() async {
    let (backgroundTasks, started) = (BackgroundTasks(on: [Wire.executor]), Mailbox<Bool>())
    let wakeup = Mutex<IOExecutor.Wakeup?>(nil)
    let isQueued = backgroundTasks.spawn {
      started.put(true)
      let end = await IOExecutor.current.wait(until: nil)
      wakeup.withLock { $0 = end }
    }
    #expect(isQueued)
    let work = Task { await backgroundTasks.run() }
    await withTaskExecutorPreference(Wire.executor) { _ = await started.next(until: .after(.seconds(3600))) }
    work.cancel()
    await work.value
    #expect(wakeup.withLock { $0 } == .cancelled)
    let isAccepted = backgroundTasks.spawn {}
    #expect(!isAccepted)
  }

  @Test func anAnswerThatHangsHoldsUpNoOther() async {
    let backgroundTasks = BackgroundTasks(on: [Wire.executor])
    let work = Task { await backgroundTasks.run() }
    defer { work.cancel() }
    await withTaskExecutorPreference(Wire.executor) {
      // Not inside `#expect`: Swift 6.3 would give this closure and the next one the same symbol, and call this one for both.
      let prompt = await backgroundTasks.complete([nil, 7, nil], about: nil, within: .seconds(3600)) { $0 }
      #expect(prompt == [0, 7, 2])
      let answers = await backgroundTasks.complete([nil, 7], about: nil, within: .milliseconds(1)) { index in
        _ = await IOExecutor.current.wait(until: nil)
        return index
      }
      #expect(answers == [nil, 7])
    }
  }
}
