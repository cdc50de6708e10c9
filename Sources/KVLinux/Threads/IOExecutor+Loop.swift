import CLinux
import DequeModule
import Glibc
import KVCore
import Synchronization

/// The loop that each of the executor's threads runs.
extension IOExecutor {
  /// The next action of an executor thread.
  private enum Step {
    case run(UnownedJob)
    case resume(UnsafeContinuation<Wakeup, Never>)
    /// Polls the descriptors without blocking.
    case poll
    /// Blocks in epoll_wait(2), because there is no work. `isAmongOthers` is true if other threads are sleeping too.
    case sleep(isAmongOthers: Bool)
  }

  /// The maximum number of jobs that a thread runs before it polls the descriptors.
  private static let jobsPerPollMax = 16
  /// The maximum number of consecutive jobs that may run ahead of a waiting bulk task.
  private static let jobsBeforeBulkTaskMax = 64

  func runThread() {
    let context = ThreadContext(self)
    ThreadLocals.context = context
    group?.addCurrentThread()
    var jobsSinceLook = 0
    var jobsSinceBulk = 0
    while true {
      switch nextStep(jobsSinceLook: jobsSinceLook, isBulkDue: jobsSinceBulk >= Self.jobsBeforeBulkTaskMax) {
      case .run(let job):
        run(job, context)
        jobsSinceLook += 1
        jobsSinceBulk += 1
      case .resume(let continuation):
        dispatch([continuation], context)
        jobsSinceLook += 1
        jobsSinceBulk = 0
      case .poll:
        jobsSinceLook = poll(eventsMax: CLINUX_TOKENS_MAX, isSleep: false, context)
        jobsSinceBulk += jobsSinceLook
      case .sleep(let isAmongOthers):
        // While several threads sleep, each takes one event, which spreads the work. A sole sleeper takes all events.
        jobsSinceLook = poll(eventsMax: isAmongOthers ? 1 : CLINUX_TOKENS_MAX, isSleep: true, context)
        jobsSinceBulk += jobsSinceLook
      }
    }
  }

  /// Chooses the next step. If that is `.sleep`, this thread is counted as sleeping.
  private func nextStep(jobsSinceLook: Int, isBulkDue: Bool) -> Step {
    let (step, needsThread) = state.withLock { state -> (Step, Bool) in
      let step = Self.chooseStep(&state, jobsSinceLook: jobsSinceLook, isBulkDue: isBulkDue)
      // A thread that only polls will run the single queued task itself. Waking another thread would move a transfer to
      // a different thread after each time slice.
      if case .poll = step, state.jobs.count + state.bulk.count <= 1 { return (step, false) }
      return (step, state.claimWakeup())
    }
    // Each woken thread wakes the next one, for as long as there is queued work.
    if needsThread { wakeThread() }
    return step
  }

  private static func chooseStep(_ state: inout State, jobsSinceLook: Int, isBulkDue: Bool) -> Step {
    if isBulkDue, let continuation = state.bulk.popFirst() { return .resume(continuation) }
    if jobsSinceLook < jobsPerPollMax, let job = state.jobs.popFirst() { return .run(job) }
    // Poll before running a bulk task, so that a task that has become ready in the meantime goes first. Another thread
    // that the kernel woke for that task might have to wait for a processor.
    if jobsSinceLook > 0 && !(state.jobs.isEmpty && state.bulk.isEmpty) || !state.yielding.isEmpty { return .poll }
    if let continuation = state.bulk.popFirst() { return .resume(continuation) }
    state.sleepingCount += 1
    return .sleep(isAmongOthers: state.sleepingCount > 1)
  }

  private func run(_ job: UnownedJob, _ context: ThreadContext) {
    context.timeSliceStart = .now
    job.runSynchronously(on: asUnownedTaskExecutor())
  }

  /// Resumes tasks whose descriptors are ready, runs the first on the current thread, and queues the others.
  private func dispatch(_ continuations: [UnsafeContinuation<Wakeup, Never>], _ context: ThreadContext) {
    context.isDispatching = true
    for continuation in continuations { continuation.resume(returning: .ready) }
    context.isDispatching = false
    guard let first = context.dispatched.first else { return }
    // Wake another thread for the remaining jobs, because the first job may block on a disk.
    let needsThread = state.withLock { state in
      state.jobs.append(contentsOf: context.dispatched.dropFirst())
      return state.claimWakeup()
    }
    context.dispatched.removeAll(keepingCapacity: true)
    if needsThread { wakeThread() }
    run(first, context)
  }

  /// Collects events from epoll, queues the tasks that wait for them, and runs the first prompt task. Returns the
  /// number of tasks that it ran, 0 or 1.
  private func poll(eventsMax: Int, isSleep: Bool, _ context: ThreadContext) -> Int {
    var tokens = CLinuxTokens()
    let holdsBuffer = isSleep && group != nil && ThreadLocals.hasBuffer
    let count = clinux_epoll_wait(
      epoll.number, &tokens, CInt(eventsMax), holdsBuffer ? ThreadGroup.bufferIdleMilliseconds : isSleep ? -1 : 0)
    if holdsBuffer, count == 0 { ThreadLocals.freeBuffer() }
    var prompt: [UnsafeContinuation<Wakeup, Never>] = []
    var isTimerDue = false
    state.withLock { state in
      if isSleep { state.sleepingCount -= 1 }
      for index in 0..<max(Int(count), 0) {
        let token = withUnsafeBytes(of: &tokens) { $0.load(fromByteOffset: 8 * index, as: UInt64.self) }
        if token == Token.timer { isTimerDue = true }
        if token == Token.wake { state.isWakeUnderway = false }
        guard let waiter = state.waiters.removeValue(forKey: token) else { continue }
        if waiter.urgency == .bulk {
          state.bulk.append(waiter.continuation)
        } else {
          prompt.append(waiter.continuation)
        }
      }
      prompt += state.yielding
      state.yielding.removeAll(keepingCapacity: true)
    }
    if isTimerDue { endOverdueWaits() }
    if prompt.isEmpty { return 0 }
    dispatch(prompt, context)
    return 1
  }

  private func endOverdueWaits() {
    let now = Instant.now
    let overdue = state.withLock { state in
      let overdue = state.takeOverdue(at: now)
      state.timerSetFor = nil
      if let next = state.deadlines.earliest(isLive: { state.waiters[$0] != nil }) { setTimer(for: next, &state) }
      return overdue
    }
    for continuation in overdue { continuation.resume(returning: .timedOut) }
  }
}
