import CLinux
import DequeModule
import Glibc
import KVCore
import Synchronization

/// The loop that each of the executor's threads runs.
extension IOExecutor {
  /// What a thread does next.
  private enum Step {
    case run(UnownedJob)
    case resume(UnsafeContinuation<Wakeup, Never>)
    /// Looks at the descriptors and goes on.
    case look
    /// Has nothing else to do; nor have some others.
    case sleep(isAmongOthers: Bool)
  }

  /// How many jobs a thread runs before it looks at the descriptors.
  private static let jobsPerLookMax = 16
  /// How many jobs may go ahead of a task in bulk, one after the other.
  private static let jobsPerBulkMax = 64

  func runThread() {
    let context = ThreadContext(self)
    ThreadLocals.context = context
    group?.addCurrentThread()
    var jobsSinceLook = 0
    var jobsSinceBulk = 0
    while true {
      switch nextStep(jobsSinceLook: jobsSinceLook, isBulkDue: jobsSinceBulk >= Self.jobsPerBulkMax) {
      case .run(let job):
        run(job, context)
        jobsSinceLook += 1
        jobsSinceBulk += 1
      case .resume(let continuation):
        dispatch([continuation], context)
        jobsSinceLook += 1
        jobsSinceBulk = 0
      case .look:
        jobsSinceLook = look(eventsMax: CLINUX_TOKENS_MAX, isSleep: false, context)
        jobsSinceBulk += jobsSinceLook
      case .sleep(let isAmongOthers):
        // Each event is for one of the sleepers, while there are several; the last of them takes what there is.
        jobsSinceLook = look(eventsMax: isAmongOthers ? 1 : CLINUX_TOKENS_MAX, isSleep: true, context)
        jobsSinceBulk += jobsSinceLook
      }
    }
  }

  /// Chooses the next step; counts this thread among the sleeping ones where that is it.
  private func nextStep(jobsSinceLook: Int, isBulkDue: Bool) -> Step {
    let (step, needsThread) = state.withLock { state -> (Step, Bool) in
      let step = Self.choose(&state, jobsSinceLook: jobsSinceLook, isBulkDue: isBulkDue)
      // A thread that only polls runs one of them itself. Otherwise a transfer would change its thread after each turn.
      if case .look = step, state.jobs.count + state.bulk.count <= 1 { return (step, false) }
      return (step, state.sendsForThread())
    }
    // A thread that has come sends for the next one while there is more than it can take.
    if needsThread { wakeThread() }
    return step
  }

  private static func choose(_ state: inout State, jobsSinceLook: Int, isBulkDue: Bool) -> Step {
    if isBulkDue, let continuation = state.bulk.popFirst() { return .resume(continuation) }
    if jobsSinceLook < jobsPerLookMax, let job = state.jobs.popFirst() { return .run(job) }
    // A task that has been woken meanwhile goes ahead of tasks in bulk: a thread that the kernel would wake for it may have to
    // wait for a processor.
    if jobsSinceLook > 0 && !(state.jobs.isEmpty && state.bulk.isEmpty) || !state.yielding.isEmpty { return .look }
    if let continuation = state.bulk.popFirst() { return .resume(continuation) }
    state.sleepingCount += 1
    return .sleep(isAmongOthers: state.sleepingCount > 1)
  }

  private func run(_ job: UnownedJob, _ context: ThreadContext) {
    context.turnBegan = .now
    job.runSynchronously(on: asUnownedTaskExecutor())
  }

  /// Resumes tasks whose descriptors are ready and goes on with the first of them on this very thread.
  private func dispatch(_ continuations: [UnsafeContinuation<Wakeup, Never>], _ context: ThreadContext) {
    context.isDispatching = true
    for continuation in continuations { continuation.resume(returning: .ready) }
    context.isDispatching = false
    guard let first = context.dispatched.first else { return }
    // What else there is must not wait until this one comes to a wait: it may block on a disk.
    let needsThread = state.withLock { state in
      state.jobs.append(contentsOf: context.dispatched.dropFirst())
      return state.sendsForThread()
    }
    context.dispatched.removeAll(keepingCapacity: true)
    if needsThread { wakeThread() }
    run(first, context)
  }

  /// Takes events from the kernel, queues the tasks that they are for and runs the first of the prompt ones: returns how
  /// many it has run.
  private func look(eventsMax: Int, isSleep: Bool, _ context: ThreadContext) -> Int {
    var tokens = CLinuxTokens()
    let holdsBuffer = isSleep && group != nil && ThreadLocals.hasBuffer
    let count = clinux_epoll_wait(
      epoll.number, &tokens, CInt(eventsMax), holdsBuffer ? ThreadGroup.bufferMilliseconds : isSleep ? -1 : 0)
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
