import KVCore
import Synchronization

/// The progress of storing this host's old values in the cluster that it has joined.
package final class JoiningRecord: Sendable {
  /// Has the cluster take the value of a key now, if one waits. False if it still waits afterwards.
  package typealias Taker = @Sendable (Key) async -> Bool

  /// Whether this task has the cluster take a value: what it asks this node for waits for no other.
  @TaskLocal package static var isTaking = false

  private struct State {
    var waitingCount = 0
    var beginnings = 0
    var refusedCounts: [String: Int] = [:]
    var trouble: String?
    var taker: Taker?
    /// The keys that clients wait for, and how many do.
    var awaited: [Key: Int] = [:]
  }

  private let state = Mutex(State())

  /// Nothing has happened yet.
  package init() {}
  /// Every request asks for it.
  private let hasWaiting = Atomic<Bool>(false)

  /// How many are on their way into the cluster.
  package var waitingCount: Int { state.withLock { $0.waitingCount } }

  /// How many the cluster has not taken, by the reason.
  package var refusedCounts: [String: Int] {
    get { state.withLock { $0.refusedCounts } }
    set { state.withLock { $0.refusedCounts = newValue } }
  }

  /// How many the cluster has not taken.
  package var refusedCount: Int { refusedCounts.values.reduce(0, +) }

  /// Why one of them could not be stored just now; nil if nothing is known to stand in the way.
  package var trouble: String? {
    get { state.withLock { $0.trouble } }
    set { state.withLock { $0.trouble = newValue } }
  }

  /// How often values have been put where they wait.
  package var beginnings: Int { state.withLock { $0.beginnings } }

  private func change(_ change: (inout State) -> Void) {
    state.withLock { state in
      change(&state)
      hasWaiting.store(state.waitingCount > 0, ordering: .relaxed)
    }
  }

  /// So many values wait from now on.
  package func begin(count: Int) {
    change { state in
      state.beginnings += 1
      state.waitingCount = count
    }
  }

  /// They have been counted. No count ends the waiting: `end` does.
  package func counted(_ count: Int) { change { $0.waitingCount = max(count, 1) } }

  /// One waits no more.
  package func countDone() { change { $0.waitingCount = max($0.waitingCount - 1, 1) } }

  /// No value is left, unless further ones were added after `beginnings` was read.
  package func end(since beginnings: Int) {
    change { state in
      if state.beginnings == beginnings { (state.waitingCount, state.trouble) = (0, nil) }
    }
  }

  /// Sets the function that stores a requested value ahead of the others.
  package func setTaker(_ taker: Taker?) { state.withLock { $0.taker = taker } }

  /// Whether what a client asks for may wait here. Then it is taken first, before the client is answered that there is no
  /// such key, or stores another value.
  package func mayHave(_ request: ValueRequest) -> Bool {
    hasWaiting.load(ordering: .relaxed) && request.relayed == nil && !Self.isTaking
  }

  /// Has the cluster take the value of a key now, if one waits. False if it still waits afterwards.
  package func takeFirst(_ key: Key) async -> Bool {
    guard let taker = state.withLock({ $0.taker }) else { return true }
    state.withLock { $0.awaited[key, default: 0] += 1 }
    let isTaken = await taker(key)
    state.withLock { state in
      let left = state.awaited[key, default: 1] - 1
      state.awaited[key] = left > 0 ? left : nil
    }
    return isTaken
  }

  /// Whether a client waits for a key's value, so that it is taken as fast as possible.
  package func isAwaited(_ key: Key) -> Bool { state.withLock { $0.awaited[key] != nil } }

  /// The values that still wait, and those that the cluster has not taken.
  package var problems: [Problem] {
    let state = state.withLock { $0 }
    var problems: [Problem] = []
    if state.waitingCount > 0 {
      problems.append(Problem(.joining, state.trouble ?? "", figures: ["count": state.waitingCount]))
    }
    let refusedCount = state.refusedCounts.values.reduce(0, +)
    if refusedCount > 0 {
      let reasons = state.refusedCounts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.reasonsMax)
        .map { "\($0.value): \($0.key)" }
      problems.append(Problem(.notAdopted, reasons.joined(separator: "; "), figures: ["count": refusedCount]))
    }
    return problems
  }

  private static let reasonsMax = 3
}
