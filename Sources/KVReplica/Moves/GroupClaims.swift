import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Tracks which groups are being moved to this disk, and when failed moves are retried.
final class GroupClaims: Sendable {
  /// The result of an attempt to move a group to this disk.
  enum Attempt: Sendable {
    case arrived
    /// Only the values that may be last copies were requested.
    case rescued
    case staleLayout
    case obstructed
  }

  /// The delay before a group is retried after an obstacle. After a transient obstacle, the delay starts at
  /// `quickRetryPause` and doubles each time, up to this value.
  private static let retryPause = Duration.seconds(1)
  private static let quickRetryPause = Duration.milliseconds(20)

  /// The scheduled retry of a group whose move has failed.
  private struct Retry {
    let goal: SyncedGroup
    let due: Instant
    let pause: Duration
  }

  private struct State {
    var taken: Set<UInt8> = []
    var retries: [UInt8: Retry] = [:]
    /// The epoch at which the last copies of each group were fetched.
    var rescuedEpochs: [UInt8: UInt64] = [:]
    var rescuedCount = 0
  }

  private let state = Mutex(State())

  /// Claims the first of `goals` that no other task is moving and that is not backing off. The caller must call
  /// `finish` afterwards.
  package func claim(from goals: [SyncedGroup], at now: Instant) -> SyncedGroup? {
    state.withLock { state in
      let goal = goals.first { goal in
        guard !state.taken.contains(goal.group) else { return false }
        guard let retry = state.retries[goal.group], retry.goal == goal else { return true }
        return now >= retry.due
      }
      if let goal { state.taken.insert(goal.group) }
      return goal
    }
  }

  var rescuedCount: Int { state.withLock { $0.rescuedCount } }

  func hasFetchedLastCopies(_ goal: SyncedGroup) -> Bool {
    state.withLock { $0.rescuedEpochs[goal.group] == goal.epoch }
  }

  /// Returns the earliest retry that is scheduled after `time`.
  func nextRetry(after time: Instant) -> Instant? {
    state.withLock { $0.retries.values.map(\.due).filter { $0 > time }.min() }
  }

  package func finish(_ goal: SyncedGroup, _ attempt: Attempt, at now: Instant) {
    state.withLock { state in
      state.taken.remove(goal.group)
      let before = state.retries.removeValue(forKey: goal.group).flatMap { $0.goal == goal ? $0.pause : nil }
      let pause: Duration
      switch attempt {
      case .arrived: return
      case .rescued:
        state.rescuedEpochs[goal.group] = goal.epoch
        return state.rescuedCount += 1
      case .staleLayout: pause = min(before.map { $0 * 2 } ?? Self.quickRetryPause, Self.retryPause)
      case .obstructed: pause = Self.retryPause
      }
      state.retries[goal.group] = Retry(goal: goal, due: now.advanced(by: pause), pause: pause)
    }
  }
}
