import CLinux
import Glibc
import KVCore

/// An executor without threads: its tasks run on the thread that asks for it, one piece of work at a time, in the order that
/// the caller chooses. A simulation drives the executors of many nodes so, and a clock of its own decides which waits end.
extension IOExecutor {
  /// The number of a descriptor that is readable while one that a task waits for is ready.
  package var readinessNumber: CInt { epoll.number }

  /// Queues the tasks whose deadlines have passed or that let others go first, and with `polling` those whose descriptors are ready.
  package func gather(at now: Instant, polling: Bool) {
    var ready = polling ? readyTasks() : []
    let overdue = state.withLock { state in
      ready += state.yielding + state.bulk
      state.yielding = []
      state.bulk = []
      return state.takeOverdue(at: now)
    }
    for continuation in ready { continuation.resume(returning: .ready) }
    for continuation in overdue { continuation.resume(returning: .timedOut) }
  }

  /// How many pieces of work have been queued.
  package var queuedCount: Int { state.withLock { $0.jobs.count } }

  /// Runs the piece of work with that number.
  package func runQueued(_ index: Int) {
    let job = state.withLock { $0.jobs.remove(at: index) }
    let context = ThreadContext(self)
    ThreadLocals.withContext(context) { job.runSynchronously(on: asUnownedTaskExecutor()) }
  }

  /// When `gather` will next queue a task whose descriptor is not ready.
  package var nextDeadline: Instant? {
    state.withLock { state in
      guard state.yielding.isEmpty, state.bulk.isEmpty else { return Instant(nanoseconds: 0) }
      return state.deadlines.earliest { state.waiters[$0] != nil }
    }
  }

  private func readyTasks() -> [UnsafeContinuation<Wakeup, Never>] {
    var tokens = CLinuxTokens()
    var ready: [UnsafeContinuation<Wakeup, Never>] = []
    while true {
      let count = Int(clinux_epoll_wait(epoll.number, &tokens, CInt(CLINUX_TOKENS_MAX), 0))
      state.withLock { state in
        for index in 0..<max(count, 0) {
          let token = withUnsafeBytes(of: &tokens) { $0.load(fromByteOffset: 8 * index, as: UInt64.self) }
          if let waiter = state.waiters.removeValue(forKey: token) { ready.append(waiter.continuation) }
        }
      }
      if count < CLINUX_TOKENS_MAX { return ready }
    }
  }
}
