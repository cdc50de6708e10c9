import CLinux
import Glibc
import KVCore

/// Support for an executor without threads, whose jobs the caller runs one at a time and in an order of its choice. A
/// simulation drives the executors of many nodes this way, and its own clock decides which waits time out.
extension IOExecutor {
  /// The epoll descriptor, which is readable whenever a descriptor that a task waits for is ready.
  package var epollDescriptor: CInt { epoll.number }

  /// Queues the tasks that have timed out, yielded or paused. With `polling`, also queues the tasks whose descriptors
  /// are ready.
  package func enqueueReadyTasks(at now: Instant, polling: Bool) {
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

  /// The number of queued jobs.
  package var queuedCount: Int { state.withLock { $0.jobs.count } }

  /// Runs the queued job at `index` on the calling thread.
  package func runQueued(_ index: Int) {
    let job = state.withLock { $0.jobs.remove(at: index) }
    let context = ThreadContext(self)
    ThreadLocals.withContext(context) { job.runSynchronously(on: asUnownedTaskExecutor()) }
  }

  /// The earliest time at which `enqueueReadyTasks` will queue a task without a descriptor becoming ready.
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
