import Synchronization

/// A pool of single-threaded executors for large transfers. Work stays on the thread that it was assigned to, and
/// therefore mostly on one processor and its cache.
///
/// If several threads share one epoll(7) instance, whichever thread the kernel wakes continues a transfer. That costs a
/// large GET a quarter of its throughput.
package struct Lanes: Sendable {
  /// One single-threaded executor and the number of tasks assigned to it.
  package final class Lane: Sendable {
    package let executor: IOExecutor
    fileprivate let taskCount = Atomic<Int>(0)

    fileprivate init(_ executor: IOExecutor) { self.executor = executor }

    /// Marks one task as finished. Call it once for each `enter` that returned this lane.
    package func leave() { taskCount.subtract(1, ordering: .relaxed) }
  }

  private let lanes: [Lane]

  /// Starts `count` lanes, each with one thread.
  package init(name: String, count: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    var lanes: [Lane] = []
    for index in 0..<count { lanes.append(Lane(try IOExecutor(name: "\(name)\(index)", threadCount: 1, in: group))) }
    self.lanes = lanes
  }

  /// Creates lanes from existing executors.
  package init(_ executors: [IOExecutor]) { lanes = executors.map { Lane($0) } }

  package var executors: [IOExecutor] { lanes.map(\.executor) }

  /// Whether the current thread belongs to one of the lanes.
  package var isCurrent: Bool { lanes.contains { $0.executor.isCurrent } }

  /// Runs `work` on the least loaded lane.
  package func run<Outcome, Failure>(
    _ work: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    let lane = enter()
    defer { lane.leave() }
    return try await withTaskExecutorPreference(lane.executor, operation: work)
  }

  /// Assigns a task to the least loaded lane and returns that lane. The caller must call `leave` when the task is done.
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
  /// The minimum size of a transfer that is moved to a lane.
  private static let largeBytesMin = 256 << 10

  /// Returns whether a transfer of this size should run on a lane. An unknown size (nil) counts as large.
  package static func isLargeTransfer(_ byteCount: Int?) -> Bool { byteCount ?? .max >= largeBytesMin }

  /// Runs a transfer of `byteCount` bytes: on a lane if it is large, and otherwise on the caller's executor.
  package func runTransfer<Outcome, Failure>(
    _ byteCount: Int?, _ work: () async throws(Failure) -> Outcome
  ) async throws(Failure) -> Outcome {
    Self.isLargeTransfer(byteCount) ? try await run(work) : try await work()
  }
}
