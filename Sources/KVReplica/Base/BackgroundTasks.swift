import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Runs work that continues after the request that started it has been answered. For example, a client does not wait
/// for an owner that is slower than the quorum, but that owner is still sent the decision.
///
/// A job runs on the submitting thread's executor if that is one of this object's, because waking another thread costs
/// more than most jobs do.
package final class BackgroundTasks: Sendable {
  package typealias Job = @Sendable () async -> Void

  /// The maximum number of jobs for one member. Jobs may be waiting for a node that hangs, and must not block requests
  /// to other nodes.
  private static let countMax = 1024

  /// The job queue of one executor.
  private struct JobQueue: Sendable {
    let threads: IOExecutor
    let backgroundTasks: AsyncStream<Job>
    let entry: AsyncStream<Job>.Continuation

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

  private let jobQueues: [JobQueue]
  private let counts = Mutex<[Member?: Int]>([:])
  private let uploadJobsMax: @Sendable () -> Int

  /// Creates a queue for each executor. The first executor also runs the jobs that are submitted from any other thread.
  ///
  /// `uploadJobsMax` returns how many further jobs without a member are allowed. The completion of an upload submits one
  /// for each owner, and all clients may complete theirs at once.
  package init(on threads: [IOExecutor], uploadJobsMax: @escaping @Sendable () -> Int = { 0 }) {
    (jobQueues, self.uploadJobsMax) = (threads.map { JobQueue($0) }, uploadJobsMax)
  }

  /// Starts a job that counts towards the limit of `member`. Returns false if that limit is reached or the node is
  /// stopping.
  package func submit(about member: Member?, _ errand: @escaping Job) -> Bool {
    let hasRoom = counts.withLock { counts in
      let count = counts[member, default: 0]
      guard count < Self.countMax || member == nil && count < Self.countMax + uploadJobsMax() else { return false }
      counts[member, default: 0] += 1
      return true
    }
    guard hasRoom else { return false }
    let counted: Job = {
      await errand()
      self.end(about: member)
    }
    if spawn(counted) { return true }
    end(about: member)
    return false
  }

  /// Starts a job for a caller that limits the number of its jobs itself. Returns false if the node is stopping.
  package func spawn(_ errand: @escaping Job) -> Bool {
    let line = jobQueues.first { $0.threads.isCurrent } ?? jobQueues[0]
    return if case .enqueued = line.entry.yield(errand) { true } else { false }
  }

  /// Fills in the nil elements of `answers` by running `find` concurrently for their indices. An element that is not
  /// found within `patience` stays nil, and its job keeps running.
  nonisolated(nonsending) func complete<Answer: Sendable>(
    _ answers: [Answer?], about member: Member?, within patience: Duration,
    by find: @escaping @Sendable (Int) async -> Answer?
  ) async -> [Answer?] {
    let (found, deadline) = (Mailbox<(Int, Answer?)>(), Instant.after(patience))
    var (answers, awaitedCount) = (answers, 0)
    for index in answers.indices where answers[index] == nil {
      if submit(about: member, { found.put((index, await find(index))) }) { awaitedCount += 1 }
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

  /// Runs the submitted jobs until the task is cancelled.
  package func run() async {
    await withDiscardingTaskGroup { group in
      for line in jobQueues { group.addTask(executorPreference: line.threads) { await line.run() } }
    }
  }
}
