import KVCore
import KVLinux
import SimulatedSystem
import SimulationSupport
import Synchronization

/// Runs the tasks of all hosts on one thread, in an order and by a clock that follow from a seed.
final class Driver: Sendable {
  /// An executor of a host's process, or of the world around the hosts.
  struct Lane: Sendable {
    let executor: IOExecutor
    let fuse: Fuse
    /// By how much its host's wall clock is ahead.
    var skewNanoseconds: @Sendable () -> Int64 = { 0 }
    /// How long a piece of work waits before it runs.
    var delaySeconds: @Sendable (inout Randomness) -> Double = { _ in 0 }
  }

  /// What the driver knows of a lane. It asks again only after something has happened in the lane's process.
  private struct Outlook {
    let number: Int
    let process: Int
    var queuedCount = 0
    /// When its next piece of work may run, and when its next wait ends, in nanoseconds.
    var runsAt = Int64.max
    var wakesAt = Int64.max
  }

  private struct State {
    /// All that there ever were, by their numbers. The tasks of a killed process are never freed.
    var lanes: [Lane] = []
    var outlooks: [Outlook] = []
    var random: Randomness
  }

  /// How long a piece of work takes at most.
  private static let workNanosecondsMax = 40_000

  private let state: Mutex<State>
  private let counted = Mutex<[String: Int]>([:])
  private let began = Instant.now
  let tellsStory: Bool

  init(seed: UInt64, tellsStory: Bool) {
    state = Mutex(State(random: Randomness(seed: seed)))
    self.tellsStory = tellsStory
  }

  /// Seconds since the beginning.
  var seconds: Double { Instant.now.seconds(since: began) }
  /// How many events of each kind were noted.
  var counts: [String: Int] { counted.withLock { $0 } }

  /// Counts an event, and tells it.
  func note(_ kind: String, _ event: @autoclosure () -> String) {
    counted.withLock { $0[kind, default: 0] += 1 }
    tell(event())
  }

  /// Adds a line to the story, if that is wanted.
  func tell(_ event: @autoclosure () -> String) {
    if tellsStory { Process.writeOutput("\((seconds * 1e4).rounded() / 1e4): \(event())\n") }
  }

  /// Draws something.
  func draw<Result: Sendable>(_ body: (inout Randomness) -> Result) -> Result { state.withLock { body(&$0.random) } }

  /// Has the tasks of a process run from now on, and returns its number.
  func add(_ lanes: [Lane]) -> Int {
    state.withLock { state in
      let process = state.lanes.count
      for lane in lanes {
        simulated_system_watch(lane.executor.epollDescriptor, CInt(state.lanes.count))
        state.outlooks.append(Outlook(number: state.lanes.count, process: process))
        state.lanes.append(lane)
      }
      return process
    }
  }

  /// Starts a task on the first lane of a process.
  @discardableResult
  func start(in process: Int, _ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
    defer { refresh(process) }
    return Task(executorPreference: state.withLock { $0.lanes[process].executor }) { await work() }
  }

  /// Has none of the tasks of a process go on, as after SIGKILL.
  func dismiss(_ process: Int) {
    state.withLock { state in
      for outlook in state.outlooks where outlook.process == process {
        simulated_system_watch(state.lanes[outlook.number].executor.epollDescriptor, -1)
      }
      state.outlooks.removeAll { $0.process == process }
    }
  }

  /// Has to follow if tasks of a process were resumed or cancelled from outside.
  func refresh(_ process: Int) {
    state.withLock { state in
      for index in state.outlooks.indices where state.outlooks[index].process == process { Self.refresh(index, &state) }
    }
  }

  /// Runs all tasks until that is so. False if nothing would ever happen again.
  func run(until isOver: () -> Bool) -> Bool {
    while !isOver() {
      guard state.withLock({ Self.gather(&$0) }) else { return false }
      while let (lane, index, process) = state.withLock({ Self.choose(&$0) }) {
        simulated_system_set_skew(lane.skewNanoseconds())
        lane.fuse.run { lane.executor.runQueued(index) }
        simulated_system_set_skew(0)
        refresh(process)
      }
    }
    return true
  }

  private static func refresh(_ index: Int, _ state: inout State) {
    var outlook = state.outlooks[index]
    let executor = state.lanes[outlook.number].executor
    (outlook.queuedCount, outlook.wakesAt) = (executor.queuedCount, executor.nextDeadline?.nanoseconds ?? .max)
    if outlook.queuedCount > 0, outlook.runsAt == .max {
      outlook.runsAt = Instant.now.nanoseconds + Int64(state.lanes[outlook.number].delaySeconds(&state.random) * 1e9)
    }
    state.outlooks[index] = outlook
  }

  /// Queues the tasks that are ready. If there are none, the clock first leaps to the next event; false if there is none.
  private static func gather(_ state: inout State) -> Bool {
    var ready: UInt64 = 0
    while case let number = Int(simulated_system_next_ready()), number >= 0 {
      if let index = state.outlooks.firstIndex(where: { $0.number == number }) { ready |= 1 << index }
    }
    if ready == 0 {
      let next = state.outlooks.reduce(Int64.max) { min($0, $1.runsAt, $1.wakesAt) }
      guard next < .max else { return false }
      simulated_system_set_time(max(next, Instant.now.nanoseconds))
    }
    let now = Instant.now
    for index in state.outlooks.indices
    where ready >> index & 1 == 1 || state.outlooks[index].wakesAt <= now.nanoseconds {
      state.lanes[state.outlooks[index].number].executor.enqueueReadyTasks(at: now, polling: ready >> index & 1 == 1)
      refresh(index, &state)
    }
    return true
  }

  /// One of the pieces of work that may run now. Its time passes.
  private static func choose(_ state: inout State) -> (Lane, index: Int, process: Int)? {
    let now = Instant.now.nanoseconds
    var (chosen, count) = (0, 0)
    for index in state.outlooks.indices where state.outlooks[index].runsAt <= now {
      count += 1
      if state.random.below(count) == 0 { chosen = index }
    }
    guard count > 0 else { return nil }
    state.outlooks[chosen].runsAt = .max
    simulated_system_set_time(now + 1 + Int64(state.random.below(workNanosecondsMax)))
    let outlook = state.outlooks[chosen]
    return (state.lanes[outlook.number], state.random.below(outlook.queuedCount), outlook.process)
  }
}

/// Pauses the task for so many seconds. False if it was cancelled.
@discardableResult
nonisolated(nonsending) func pause(_ seconds: Double) async -> Bool {
  await IOExecutor.current.wait(until: .after(.nanoseconds(Int64(seconds * 1e9)))) == .timedOut
}
