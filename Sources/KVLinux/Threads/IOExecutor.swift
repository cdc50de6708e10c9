import CLinux
import DequeModule
import Glibc
import KVCore
import Synchronization

/// A `TaskExecutor` whose threads run Swift tasks and wait for descriptors on one shared epoll(7) instance.
///
/// A task makes its system calls itself. If a call would block, the task awaits `wait`, and the thread runs another
/// task. So a slow client costs descriptors but never a thread, a call that blocks on a disk delays only its own
/// thread, and the thread that the kernel wakes for a descriptor also runs the waiting task.
///
/// Prompt tasks, such as one that reads a request's head, run before bulk tasks, which are transfers and tasks that
/// have used up their time slice. So a small request waits only for the running time slices, not for the queued ones.
///
/// Executors live as long as the process.
package final class IOExecutor: TaskExecutor {
  /// A task that is suspended in `wait`.
  struct Waiter {
    let continuation: UnsafeContinuation<Wakeup, Never>
    let urgency: Urgency
    let isInterruptible: Bool
  }

  /// The queues and waits that the executor's threads share under one lock.
  struct State {
    /// Runnable jobs, in order of arrival.
    var jobs = Deque<UnownedJob>()
    /// Bulk tasks that are ready to continue.
    var bulk = Deque<UnsafeContinuation<Wakeup, Never>>()
    /// Tasks that have yielded. They continue after the prompt tasks that the next poll finds.
    var yielding: [UnsafeContinuation<Wakeup, Never>] = []
    var waiters: [UInt64: Waiter] = [:]
    var deadlines = Deadlines()
    /// When the timer fires, or nil if it is not armed.
    var timerSetFor: Instant?
    /// The number of threads blocked in epoll_wait, which learn of a new job only through the wake descriptor.
    var sleepingCount = 0
    /// Whether a sleeping thread has been signalled but has not woken yet. That thread will wake the next one if
    /// needed.
    var isWakeUnderway = false
    var isInterrupted = false

    /// Returns whether a sleeping thread must be woken now. If so, the caller must call `wakeThread`.
    mutating func claimWakeup() -> Bool {
      guard sleepingCount > 0, !isWakeUnderway, !(jobs.isEmpty && bulk.isEmpty) else { return false }
      isWakeUnderway = true
      return true
    }
  }

  /// The epoll tokens of the executor's own descriptors. All other tokens identify waiters.
  enum Token {
    static let wake: UInt64 = 0
    static let timer: UInt64 = 1
    static let firstWaiter: UInt64 = 2
  }

  /// Deadlines are rounded up to a multiple of this, so that one timer event serves many of them.
  private static let timerGrainNanoseconds: Int64 = 10_000_000
  /// The length of a time slice, after which a task should let the executor's other tasks run.
  private static let timeSliceMax = Duration.microseconds(500)

  /// Whether the executor has at most one thread, so that a blocking call delays all of its tasks.
  package let isSingleThreaded: Bool
  /// Whether the executor has no threads. A simulation then runs its tasks through `enqueueReadyTasks` and `runQueued`.
  private let isManuallyDriven: Bool
  package let group: ThreadGroup?

  let state = Mutex(State())
  private let lastToken = Atomic<UInt64>(Token.firstWaiter)
  let epoll: FileDescriptor
  private let wake: FileDescriptor
  private let timer: FileDescriptor

  /// Starts the threads. With a `threadCount` of 0, a simulation must run the tasks.
  package init(name: String, threadCount: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    self.group = group
    isSingleThreaded = threadCount <= 1
    isManuallyDriven = threadCount == 0
    epoll = FileDescriptor(owning: try systemCall("epoll_create1") { clinux_epoll_create() })
    wake = FileDescriptor(owning: try systemCall("eventfd") { clinux_event_descriptor() })
    timer = FileDescriptor(owning: try systemCall("timerfd_create") { clinux_timer_descriptor() })
    try watch(wake.number, token: Token.wake, clinux_epoll_watch)
    try watch(timer.number, token: Token.timer, clinux_epoll_watch)
    for index in 0..<threadCount {
      try Thread.start(named: "\(name)-\(index)") { [self] in runThread() }
    }
  }

  /// The executor that owns the current thread. Traps on any other thread, because waiting is possible only on an
  /// executor.
  package static var current: IOExecutor {
    guard let context = ThreadLocals.context else { preconditionFailure("not on a thread of an IOExecutor") }
    return context.executor
  }

  /// Whether the current thread belongs to this executor.
  package var isCurrent: Bool { ThreadLocals.context?.executor === self }

  /// Whether the current task has used up its time slice and should call `pause`.
  package static var isTimeSliceOver: Bool {
    guard let context = ThreadLocals.context else { return false }
    return Instant.now.since(context.timeSliceStart) >= timeSliceMax
  }

  /// Lets the prompt tasks that are ready now run first, but not those that become ready later.
  nonisolated(nonsending) package static func yield() async {
    let executor = current
    _ = await withUnsafeContinuation { continuation in
      executor.state.withLock { $0.yielding.append(continuation) }
    }
  }

  /// Moves the current task to the end of the bulk queue, so that prompt tasks and earlier bulk tasks run first.
  nonisolated(nonsending) package static func pause() async {
    let executor = current
    _ = await withUnsafeContinuation { executor.queue(inBulk: $0) }
  }

  /// Runs `work` on the executor, and blocks the calling thread until it is done. The caller must not be one of the
  /// executor's threads.
  ///
  /// This allows a synchronous `main`. The main thread of an asynchronous `main` ends up in sigsuspend(2) with no
  /// signal blocked, so the signals that `Signals` waits for would kill the process.
  package func runToEnd(_ work: @escaping @Sendable () async -> Void) {
    let done = Semaphore()
    Task(executorPreference: self) {
      await work()
      done.signal()
    }
    done.wait()
  }

  /// Suspends the task until one of the descriptors may be ready, the deadline has passed or the task is cancelled.
  /// Without a descriptor, this is a sleep. Only one task at a time may wait for a given descriptor on an executor.
  nonisolated(nonsending) package func wait(
    for first: Interest? = nil, or second: Interest? = nil, until deadline: Instant?, urgency: Urgency = .prompt,
    interruptible: Bool = false, by interrupter: Interrupter? = nil
  ) async -> Wakeup {
    let token = lastToken.add(1, ordering: .relaxed).newValue
    return await withTaskCancellationHandler {
      await withUnsafeContinuation { continuation in
        let waiter = Waiter(continuation: continuation, urgency: urgency, isInterruptible: interruptible)
        guard register(waiter, token: token, until: deadline) else {
          return continuation.resume(returning: .interrupted)
        }
        for interest in [first, second] {
          guard let interest else { continue }
          do throws(SystemError) {
            try watch(interest.number, token: token) { clinux_epoll_arm($0, $1, interest.events, $2) }
          } catch {
            finish(token, .failed(error))
          }
        }
        if let interrupter, !interrupter.attach(self, token: token) { finish(token, .interrupted) }
        if Task.isCancelled { finish(token, .cancelled) }
      }
    } onCancel: {
      finish(token, .cancelled)
    }
  }

  /// Ends all current and future waits that are marked `interruptible`.
  package func interruptWaits() {
    let waiters = state.withLock { state in
      state.isInterrupted = true
      let interruptible = state.waiters.filter { $0.value.isInterruptible }
      for token in interruptible.keys { state.waiters[token] = nil }
      return interruptible.values.map(\.continuation)
    }
    for waiter in waiters { waiter.resume(returning: .interrupted) }
  }

  /// Schedules a job of a task that prefers this executor.
  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if let context = ThreadLocals.context, context.isDispatching, context.executor === self {
      context.dispatched.append(job)
      return
    }
    let needsThread = state.withLock { state in
      state.jobs.append(job)
      return state.claimWakeup()
    }
    if needsThread { wakeThread() }
  }

  /// Ends the wait that `token` identifies, unless it has already ended.
  func finish(_ token: UInt64, _ wakeup: Wakeup) {
    let waiter = state.withLock { $0.waiters.removeValue(forKey: token) }
    waiter?.continuation.resume(returning: wakeup)
  }

  /// Appends a task to the bulk queue. If it is the only one, the current thread will run it; otherwise a sleeping
  /// thread is woken.
  private func queue(inBulk continuation: UnsafeContinuation<Wakeup, Never>) {
    let needsThread = state.withLock { state in
      state.bulk.append(continuation)
      return state.bulk.count > 1 && state.claimWakeup()
    }
    if needsThread { wakeThread() }
  }

  private func register(_ waiter: Waiter, token: UInt64, until deadline: Instant?) -> Bool {
    state.withLock { state in
      if waiter.isInterruptible && state.isInterrupted { return false }
      state.waiters[token] = waiter
      guard let deadline else { return true }
      state.deadlines.insert(deadline, token: token)
      state.deadlines.compact(liveCount: state.waiters.count) { state.waiters[$0] != nil }
      if !isManuallyDriven, state.timerSetFor.map({ deadline < $0 }) ?? true { setTimer(for: deadline, &state) }
      return true
    }
  }

  private func watch(
    _ number: CInt, token: UInt64, _ control: (CInt, CInt, UInt64) -> CInt
  ) throws(SystemError) {
    _ = try systemCall("epoll_ctl") { control(epoll.number, number, token) }
  }

  func wakeThread() {
    var one: UInt64 = 1
    // The counter is never read: the descriptor is edge-triggered, and 2^64 wake-ups cannot be reached.
    _ = write(wake.number, &one, MemoryLayout<UInt64>.size)
  }

  /// Arms the timer. The caller must hold the state's lock, so that concurrent settings cannot be reordered.
  func setTimer(for deadline: Instant, _ state: inout State) {
    let grain = Self.timerGrainNanoseconds
    let late = Instant(nanoseconds: (deadline.nanoseconds / grain + 1) * grain)
    state.timerSetFor = late
    // The call fails only for an invalid descriptor or time, which would be a programming error.
    let result = clinux_timer_set(timer.number, late.nanoseconds)
    precondition(result == 0, "timerfd_settime failed")
  }
}
