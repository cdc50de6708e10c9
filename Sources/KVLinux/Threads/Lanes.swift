import Synchronization

/// Executors of one thread each, which share work between them: what has been given to one stays on its thread, and so
/// mostly with one processor and what that has in its cache.
///
/// Where several threads wait at one epoll(7), whichever the kernel wakes goes on with a transfer. That costs a large GET a
/// quarter of its speed.
package struct Lanes: Sendable {
  /// One of the executors, and how much it was given.
  package final class Lane: Sendable {
    /// The thread.
    package let executor: IOExecutor
    fileprivate let taskCount = Atomic<Int>(0)

    fileprivate init(_ executor: IOExecutor) { self.executor = executor }

    /// To be called once for each time that it was entered, when that work is done.
    package func leave() { taskCount.subtract(1, ordering: .relaxed) }
  }

  private let lanes: [Lane]

  /// Starts so many threads.
  package init(name: String, count: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    var lanes: [Lane] = []
    for index in 0..<count { lanes.append(Lane(try IOExecutor(name: "\(name)\(index)", threadCount: 1, in: group))) }
    self.lanes = lanes
  }

  /// Lanes on executors that are there already.
  package init(_ executors: [IOExecutor]) { lanes = executors.map { Lane($0) } }

  /// All of the executors.
  package var executors: [IOExecutor] { lanes.map(\.executor) }

  /// Whether this thread is one of theirs.
  package var isCurrent: Bool { lanes.contains { $0.executor.isCurrent } }

  /// Does work on the lane that has the least.
  package func run<Outcome, Failure>(
    _ work: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    let lane = enter()
    defer { lane.leave() }
    return try await withTaskExecutorPreference(lane.executor, operation: work)
  }

  /// Gives work to the lane that has the least.
  package func enter() -> Lane {
    var emptiest = lanes[0]
    for lane in lanes where lane.taskCount.load(ordering: .relaxed) < emptiest.taskCount.load(ordering: .relaxed) {
      emptiest = lane
    }
    emptiest.taskCount.add(1, ordering: .relaxed)
    return emptiest
  }
}

extension Lanes {
  /// From so many bytes on a value is large.
  private static let largeBytesMin = 256 << 10

  /// Whether so many bytes, or an unknown number, are better moved on a lane.
  package static func isForLarge(_ byteCount: Int?) -> Bool { byteCount ?? .max >= largeBytesMin }

  /// Moves so many bytes: on a lane if they are many, and else where the caller is.
  package func move<Outcome, Failure>(
    _ byteCount: Int?, _ work: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    Self.isForLarge(byteCount) ? try await run(work) : try await work()
  }
}
