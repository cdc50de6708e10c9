import KVCore
import KVLinux
import SimulatedSystem
import SimulationSupport
import Synchronization

/// Runs the tasks of all hosts on one thread, in an order and by a clock that follow from a seed.
final class Driver: Sendable {
  /// What a host's process, or the world around the hosts, runs on.
  struct Crew: Sendable {
    let executors: [IOExecutor]
    /// By how much its host's wall clock is ahead.
    let skewNanoseconds: Int64
  }

  private struct State {
    var crews: [Int: Crew] = [:]
    var lastNumber = 0
    var random: Randomness
    var notes: [String] = []
  }

  /// How long a piece of work takes at most.
  private static let workNanosecondsMax = 40_000

  private let state: Mutex<State>
  private let began = Instant.now

  init(seed: UInt64) { state = Mutex(State(random: Randomness(seed: seed))) }

  /// Seconds since the beginning.
  var seconds: Double { Instant.now.seconds(since: began) }

  /// What has been noted, for people.
  var notes: [String] { state.withLock { $0.notes } }

  /// Notes an event with its time.
  func note(_ event: String) {
    let time = seconds
    state.withLock { $0.notes.append("\(time): \(event)") }
  }

  /// Draws something.
  func draw<Result: Sendable>(_ body: (inout Randomness) -> Result) -> Result { state.withLock { body(&$0.random) } }

  /// Has the tasks of a crew run from now on. Returns the number by which it is dismissed.
  func add(_ crew: Crew) -> Int {
    state.withLock { state in
      state.lastNumber += 1
      state.crews[state.lastNumber] = crew
      return state.lastNumber
    }
  }

  /// Has none of the crew's tasks go on, as after SIGKILL.
  func dismiss(_ number: Int) { state.withLock { $0.crews[number] = nil } }

  /// Runs all tasks until that is so. False if nothing would ever happen again.
  func run(until isOver: () -> Bool) -> Bool {
    while !isOver() {
      if runSome() { continue }
      guard let next = crews.flatMap(\.executors).compactMap(\.nextDeadline).min() else { return false }
      simulated_system_set_time(max(next, .now).nanoseconds)
    }
    return true
  }

  private var crews: [Crew] { state.withLock { state in state.crews.sorted { $0.key < $1.key }.map(\.value) } }

  /// Runs one piece of work, of those that are queued or else of those that are ready. False if there is none.
  private func runSome() -> Bool {
    var queued = find(\.queuedCount)
    if queued.isEmpty {
      let now = Instant.now
      queued = find { $0.gather(at: now) }
    }
    guard !queued.isEmpty else { return false }
    let (place, index, duration) = draw { random in
      let place = random.below(queued.count)
      return (place, random.below(queued[place].count), random.below(Self.workNanosecondsMax))
    }
    simulated_system_set_skew(queued[place].skew)
    queued[place].executor.runQueued(index)
    simulated_system_set_skew(0)
    simulated_system_set_time(Instant.now.nanoseconds + Int64(duration))
    return true
  }

  private func find(_ count: (IOExecutor) -> Int) -> [(executor: IOExecutor, skew: Int64, count: Int)] {
    crews.flatMap { crew in
      crew.executors.compactMap { executor in
        let found = count(executor)
        return found > 0 ? (executor, crew.skewNanoseconds, found) : nil
      }
    }
  }
}

/// Pauses the task for so many seconds. False if it was cancelled.
@discardableResult
func pause(_ seconds: Double) async -> Bool {
  await IOExecutor.current.wait(until: .after(.nanoseconds(Int64(seconds * 1e9)))) == .timedOut
}
