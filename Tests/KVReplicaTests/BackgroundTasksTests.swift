import KVLinux
import Testing
import TestSupport

@testable import KVReplica

@Suite struct BackgroundTasksTests {
  @Test func uploadsMaySubmitJobsBeyondTheUsualLimit() {
    let backgroundTasks = BackgroundTasks(on: [Wire.executor]) { 3000 }
    let submittedCount = (0..<5000).count { _ in backgroundTasks.submit(about: nil) {} }
    #expect(submittedCount == 1024 + 3000)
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
