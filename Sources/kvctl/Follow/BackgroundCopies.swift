import KVCore
import KVFollow
import KVLinux
import Synchronization

/// Copies large values for a follower in tasks that outlast a pass, so that later changes need not wait for them.
final class BackgroundCopies: Sendable {
  /// The state of the copies, and of the running pass.
  private struct State {
    var backlog = CopyBacklog()
    /// The last failure of each key that is not complete yet.
    var failures: [[UInt8]: CommandError] = [:]
    /// Whether the pass has left out a key because no task became free.
    var hasLeftOutKeys = false
  }

  private static let largeBytesMax = 8 << 20
  private static let failuresMax = 1000
  /// How long a pass waits for a free task. After that it copies only small values, and a later pass tries again.
  private static let patience = Duration.seconds(30)

  /// A key with more bytes than this to copy is copied in the background.
  let largeBytes: Int
  private let countMax: Int
  private let state = Mutex(State())
  private let copyEnded = Event()

  init(taskCount: Int, bytesPerSecond: Int?) {
    (countMax, largeBytes) = (max(taskCount, 2), min(bytesPerSecond ?? .max, Self.largeBytesMax))
  }

  func isCopying(_ key: [UInt8]) -> Bool { state.withLock { $0.backlog.isRunning(key) } }

  func isBehind(_ key: [UInt8]) -> Bool { state.withLock { $0.backlog.isBehind(key) } }

  var behindCount: Int { state.withLock { $0.backlog.behindCount } }

  var hasLeftOutKeys: Bool { state.withLock { $0.hasLeftOutKeys } }

  /// The failure of a copy that has not succeeded since, if any.
  var failure: CommandError? {
    state.withLock { state in
      state.failures = state.failures.filter { state.backlog.isBehind($0.key) }
      return state.failures.min { $0.key.lexicographicallyPrecedes($1.key) }?.value
    }
  }

  func beginPass(at start: Moment) {
    state.withLock { state in
      state.backlog.beginPass(at: start.milliseconds)
      state.hasLeftOutKeys = false
    }
  }

  /// Returns the time up to which the site is complete after a pass without failures; nil if that pass proves nothing.
  func endSuccessfulPass() -> Moment? {
    state.withLock { $0.hasLeftOutKeys ? nil : $0.backlog.endSuccessfulPass() }.map(Moment.init(milliseconds:))
  }

  /// Starts `copy` as soon as a task is free. `copy` must list the key itself, and return whether it is complete.
  func start(_ key: [UInt8], _ copy: @escaping @Sendable () async -> Result<Bool, CommandError>) async {
    let deadline = Instant.after(Self.patience)
    while !state.withLock({ claimTask(for: key, &$0) }) {
      let mayTryAgain = { self.state.withLock { $0.backlog.runningCount < self.countMax } }
      if !hasLeftOutKeys, await copyEnded.wait(until: deadline, for: mayTryAgain), !isCopying(key) { continue }
      return state.withLock { $0.hasLeftOutKeys = true }
    }
    Task(executorPreference: IOExecutor.current) { self.finish(key, await copy()) }
  }

  private func claimTask(for key: [UInt8], _ state: inout State) -> Bool {
    guard state.backlog.runningCount < countMax, !state.backlog.isRunning(key) else { return false }
    state.backlog.beginCopy(of: key, at: Moment.now.milliseconds)
    return true
  }

  private func finish(_ key: [UInt8], _ result: Result<Bool, CommandError>) {
    state.withLock { state in
      state.backlog.endCopy(of: key, isComplete: result == .success(true))
      state.failures[key] = nil
      if case .failure(let error) = result, state.failures.count < Self.failuresMax { state.failures[key] = error }
    }
    copyEnded.signal()
  }
}
