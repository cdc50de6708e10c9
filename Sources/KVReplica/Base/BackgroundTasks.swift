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

  private enum Phase {
    /// `run` has not been called yet, so jobs are queued.
    case waiting
    case running
    case stopped
  }

  private struct State {
    var phase = Phase.waiting
    var queued: [(job: Job, executor: IOExecutor)] = []
    var tasks: [Int: Task<Void, Never>] = [:]
    var lastTaskID = 0
  }

  private let executors: [IOExecutor]
  private let state = Mutex(State())
  private let counts = Mutex<[Member?: Int]>([:])
  private let uploadJobsMax: @Sendable () -> Int

  /// Creates an object that runs jobs on `threads`. The first executor also runs the jobs that are submitted from any
  /// other thread.
  ///
  /// `uploadJobsMax` returns how many further jobs without a member are allowed. The completion of an upload submits one
  /// for each owner, and all clients may complete theirs at once.
  package init(on threads: [IOExecutor], uploadJobsMax: @escaping @Sendable () -> Int = { 0 }) {
    (executors, self.uploadJobsMax) = (threads, uploadJobsMax)
  }

  /// Starts a job that counts towards the limit of `member`. Returns false if that limit is reached or the node is
  /// stopping.
  package func submit(about member: Member?, _ job: @escaping Job) -> Bool {
    let hasRoom = counts.withLock { counts in
      let count = counts[member, default: 0]
      guard count < Self.countMax || member == nil && count < Self.countMax + uploadJobsMax() else { return false }
      counts[member, default: 0] += 1
      return true
    }
    guard hasRoom else { return false }
    let counted: Job = {
      await job()
      self.end(about: member)
    }
    if spawn(counted) { return true }
    end(about: member)
    return false
  }

  /// Starts a job for a caller that limits the number of its jobs itself. Returns false if the node is stopping.
  package func spawn(_ job: @escaping Job) -> Bool {
    let executor = executors.first(where: \.isCurrent) ?? executors[0]
    return state.withLock { state in
      switch state.phase {
      case .waiting: state.queued.append((job, executor))
      case .running: start(job, on: executor, &state)
      case .stopped: return false
      }
      return true
    }
  }

  /// Starts a job as a task of its own, which `run` cancels and awaits. Only a task group's owner can add to the group,
  /// so a child task would cost a switch to that owner first.
  private func start(_ job: @escaping Job, on executor: IOExecutor, _ state: inout State) {
    state.lastTaskID += 1
    state.tasks[state.lastTaskID] = Task.detached(executorPreference: executor) { [id = state.lastTaskID] in
      await job()
      _ = self.state.withLock { $0.tasks.removeValue(forKey: id) }
    }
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

  /// Runs the submitted jobs until the task is cancelled. Then cancels them, and returns when all have ended.
  package func run() async {
    state.withLock { state in
      state.phase = .running
      for (job, executor) in exchange(&state.queued, with: []) { start(job, on: executor, &state) }
    }
    _ = await executors[0].wait(until: nil)
    let tasks = state.withLock { state in
      state.phase = .stopped
      return state.tasks.sorted { $0.key < $1.key }.map(\.value)
    }
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }
}
