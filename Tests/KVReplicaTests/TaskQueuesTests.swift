import KVLinux
import Testing
import TestSupport

@testable import KVReplica

@Suite(.hangLimit) struct TaskQueuesTests {
  @Test func tasksWaitInOrderUpToTheLimitOfTheirKey() async {
    let backgroundTasks = BackgroundTasks(on: [Wire.executor])
    let queues = TaskQueues<String>(runningMax: 1, waitingMax: 3, backgroundTasks)
    let (done, report) = AsyncStream.makeStream(of: Int.self)
    let taken = (0..<5).map { number in queues.add(to: "slow") { report.yield(number) } }
    let isOtherTaken = queues.add(to: "other") {}
    #expect(taken == [true, true, true, true, false] && isOtherTaken)
    let work = Task { await backgroundTasks.run() }
    defer { work.cancel() }
    var order: [Int] = []
    for await number in done.prefix(4) { order.append(number) }
    #expect(order == [0, 1, 2, 3])
  }
}
