import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Work that goes on after the request that began it has its answer: an owner that is slower than the others is not waited for, and
/// still hears what they have decided.
///
/// Each is done on the thread that asks for it, where that is one of these: waking another costs more than most take.
package final class BackgroundTasks: Sendable {
  package typealias Errand = @Sendable () async -> Void

  /// How many there may be about one member: each may wait for a node that hangs, and must not keep others from being asked.
  private static let countMax = 1024

  /// What one of the executors has to do.
  private struct Line: Sendable {
    let threads: IOExecutor
    let backgroundTasks: AsyncStream<Errand>
    let entry: AsyncStream<Errand>.Continuation

    init(_ threads: IOExecutor) {
      self.threads = threads
      (backgroundTasks, entry) = AsyncStream.makeStream()
    }

    func run() async {
      await withDiscardingTaskGroup { group in
        for await errand in backgroundTasks { group.addTask(executorPreference: threads) { await errand() } }
      }
    }
  }

  private let lines: [Line]
  private let counts = Mutex<[Member?: Int]>([:])

  /// Errands on those threads; the first do what others ask for.
  package init(on threads: [IOExecutor]) { lines = threads.map { Line($0) } }

  /// Has it done. False if there are too many about that member, or the node is stopping.
  package func take(about member: Member?, _ errand: @escaping Errand) -> Bool {
    let hasRoom = counts.withLock { counts in
      guard counts[member, default: 0] < Self.countMax else { return false }
      counts[member, default: 0] += 1
      return true
    }
    guard hasRoom else { return false }
    let counted: Errand = {
      await errand()
      self.end(about: member)
    }
    if spawn(counted) { return true }
    end(about: member)
    return false
  }

  /// Starts a task for a caller that limits their number itself. False if the node is stopping.
  package func spawn(_ errand: @escaping Errand) -> Bool {
    let line = lines.first { $0.threads.isCurrent } ?? lines[0]
    return if case .enqueued = line.entry.yield(errand) { true } else { false }
  }

  /// Finds the missing answers, each by an errand that gets its index. Those that take longer stay missing, and their errands go on.
  nonisolated(nonsending) func complete<Answer: Sendable>(
    _ answers: [Answer?], about member: Member?, within patience: Duration,
    by find: @escaping @Sendable (Int) async -> Answer?
  ) async -> [Answer?] {
    let (found, deadline) = (Mailbox<(Int, Answer?)>(), Instant.after(patience))
    var (answers, awaitedCount) = (answers, 0)
    for index in answers.indices where answers[index] == nil {
      if take(about: member, { found.put((index, await find(index))) }) { awaitedCount += 1 }
    }
    for _ in 0..<awaitedCount {
      guard case .message(let (index, answer)) = await found.next(until: deadline) else { break }
      answers[index] = answer
    }
    return answers
  }

  private func end(about member: Member?) {
    counts.withLock { counts in
      let left = counts[member, default: 1] - 1
      counts[member] = left > 0 ? left : nil
    }
  }

  /// Does them until the task is cancelled.
  package func run() async {
    await withDiscardingTaskGroup { group in
      for line in lines { group.addTask(executorPreference: line.threads) { await line.run() } }
    }
  }
}
