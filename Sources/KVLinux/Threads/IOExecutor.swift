import CLinux
import DequeModule
import Glibc
import KVCore
import Synchronization

/// Threads that run Swift tasks and wait for descriptors: a `TaskExecutor` whose threads share one epoll(7).
///
/// A task on such an executor does its system calls itself and, where one would block, awaits `wait`; the
/// thread then runs another task. So a slow client costs descriptors and never a thread, a call that blocks
/// on a disk holds up one thread and no other task, and the thread that the kernel wakes for a descriptor is
/// the one that goes on with its task.
///
/// Tasks that were woken for something prompt, such as a request's head, go ahead of those in bulk: transfers, and
/// a task that pauses because its turn is over. So a small request waits for the turns that run, not for those that queue.
///
/// Executors live as long as the process.
package final class IOExecutor: TaskExecutor {
  struct Waiter {
    let continuation: UnsafeContinuation<Wakeup, Never>
    let urgency: Urgency
    let isInterruptible: Bool
  }

  struct State {
    /// Jobs to be run at once, in order of arrival.
    var jobs = Deque<UnownedJob>()
    /// Tasks in bulk that could go on.
    var bulk = Deque<UnsafeContinuation<Wakeup, Never>>()
    /// Tasks that go on behind those that the next look at the descriptors finds.
    var yielding: [UnsafeContinuation<Wakeup, Never>] = []
    var waiters: [UInt64: Waiter] = [:]
    var deadlines = Deadlines()
    /// When the timer goes off, or nil if it does not.
    var timerSetFor: Instant?
    /// Threads inside epoll_wait, which need the wake descriptor to learn of a job.
    var sleepingCount = 0
    /// Whether a sleeping thread has been sent for and none has come yet. The one that comes sends for the next one.
    var isWakeUnderway = false
    var isInterrupted = false

    /// Whether to send for a sleeping thread now; the caller must then do so.
    mutating func sendsForThread() -> Bool {
      guard sleepingCount > 0, !isWakeUnderway, !(jobs.isEmpty && bulk.isEmpty) else { return false }
      isWakeUnderway = true
      return true
    }
  }

  enum Token {
    static let wake: UInt64 = 0
    static let timer: UInt64 = 1
    static let firstWaiter: UInt64 = 2
  }

  /// Deadlines are met up to so much late, many with one timer.
  private static let timerGrainNanoseconds: Int64 = 10_000_000
  /// How long a task runs on before others of its threads must have had a turn.
  private static let turnMax = Duration.microseconds(500)

  /// Whether it has one thread at most: a call that blocks holds up all its tasks then.
  package let isSingle: Bool
  /// Whether it has none: then `DrivenExecutor.swift` has what runs its tasks.
  private let isDriven: Bool
  package let group: ThreadGroup?

  let state = Mutex(State())
  private let lastToken = Atomic<UInt64>(Token.firstWaiter)
  let epoll: FileDescriptor
  private let wake: FileDescriptor
  private let timer: FileDescriptor

  /// Starts the threads. Without any, a simulation runs the tasks.
  package init(name: String, threadCount: Int, in group: ThreadGroup? = nil) throws(SystemError) {
    self.group = group
    isSingle = threadCount <= 1
    isDriven = threadCount == 0
    epoll = FileDescriptor(owning: try systemCall("epoll_create1") { clinux_epoll_create() })
    wake = FileDescriptor(owning: try systemCall("eventfd") { clinux_event_descriptor() })
    timer = FileDescriptor(owning: try systemCall("timerfd_create") { clinux_timer_descriptor() })
    try watch(wake.number, token: Token.wake, clinux_epoll_watch)
    try watch(timer.number, token: Token.timer, clinux_epoll_watch)
    for index in 0..<threadCount {
      try Thread.start(named: "\(name)-\(index)") { [self] in runThread() }
    }
  }

  /// The executor whose thread this is. Code that waits runs on such a thread, or it is our mistake.
  package static var current: IOExecutor {
    guard let context = ThreadLocals.context else { preconditionFailure("not on a thread of an IOExecutor") }
    return context.executor
  }

  /// Whether this thread is one of the executor's.
  package var isCurrent: Bool { ThreadLocals.context?.executor === self }

  /// Whether the task has run for so long that it should `pause`.
  package static var turnIsOver: Bool {
    guard let context = ThreadLocals.context else { return false }
    return Instant.now.since(context.turnBegan) >= turnMax
  }

  /// Lets all others go first that are ready by now, and none that come later.
  nonisolated(nonsending) package static func yield() async {
    let executor = current
    _ = await withUnsafeContinuation { continuation in
      executor.state.withLock { $0.yielding.append(continuation) }
    }
  }

  /// Lets the other tasks of these threads go first: those that are woken, and those in bulk that have waited longer.
  nonisolated(nonsending) package static func pause() async {
    let executor = current
    _ = await withUnsafeContinuation { executor.queue(inBulk: $0) }
  }

  /// Runs work on the executor's threads and holds this thread, which is none of them, until it is done.
  ///
  /// A synchronous main does so: the main thread of an asynchronous one ends in sigsuspend(2) with no signal
  /// blocked, and would be killed by what `Signals` is waiting for.
  package func runToEnd(_ work: @escaping @Sendable () async -> Void) {
    let done = Semaphore()
    Task(executorPreference: self) {
      await work()
      done.signal()
    }
    done.wait()
  }

  /// Suspends the task until one of the descriptors may be ready, the deadline has passed or the task is
  /// cancelled. At most one task waits for a descriptor on an executor at a time. Without a descriptor, it sleeps.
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

  /// Ends the waits that said they need not be finished, and every later one of them.
  package func interruptWaits() {
    let waiters = state.withLock { state in
      state.isInterrupted = true
      let interruptible = state.waiters.filter { $0.value.isInterruptible }
      for token in interruptible.keys { state.waiters[token] = nil }
      return interruptible.values.map(\.continuation)
    }
    for waiter in waiters { waiter.resume(returning: .interrupted) }
  }

  /// Takes a job of a task that prefers this executor.
  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if let context = ThreadLocals.context, context.isDispatching, context.executor === self {
      context.dispatched.append(job)
      return
    }
    let needsThread = state.withLock { state in
      state.jobs.append(job)
      return state.sendsForThread()
    }
    if needsThread { wakeThread() }
  }

  /// Ends a wait, unless it has ended.
  func finish(_ token: UInt64, _ wakeup: Wakeup) {
    let waiter = state.withLock { $0.waiters.removeValue(forKey: token) }
    waiter?.continuation.resume(returning: wakeup)
  }

  /// This thread goes on with it, unless it is one of several: then a sleeping one may as well.
  private func queue(inBulk continuation: UnsafeContinuation<Wakeup, Never>) {
    let needsThread = state.withLock { state in
      state.bulk.append(continuation)
      return state.bulk.count > 1 && state.sendsForThread()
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
      if !isDriven, state.timerSetFor.map({ deadline < $0 }) ?? true { setTimer(for: deadline, &state) }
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
    // Nothing reads the counter: the descriptor is watched for edges, and 2^64 wakes are out of reach.
    _ = write(wake.number, &one, MemoryLayout<UInt64>.size)
  }

  /// Under the lock, so that no later setting can come before an earlier one.
  func setTimer(for deadline: Instant, _ state: inout State) {
    let grain = Self.timerGrainNanoseconds
    let late = Instant(nanoseconds: (deadline.nanoseconds / grain + 1) * grain)
    state.timerSetFor = late
    // Fails only for a bad descriptor or time, and both are ours.
    let result = clinux_timer_set(timer.number, late.nanoseconds)
    precondition(result == 0, "timerfd_settime failed")
  }
}
