import KVCore
import Synchronization

/// Tracks the import of the values that this host stored on its own into the cluster that it has joined. These values
/// wait in `joining/`.
package final class PendingImports: Sendable {
  /// A function that imports the key's value into the cluster now, if one is waiting. Returns false if the value is
  /// still waiting afterwards.
  package typealias Importer = @Sendable (Key) async -> Bool

  /// Whether the current task is importing a value. Its own requests to this node must not wait for an import.
  @TaskLocal package static var isImporting = false

  private struct State {
    var waitingCount = 0
    var beginCount = 0
    var refusedCounts: [String: Int] = [:]
    var trouble: String?
    var importer: Importer?
    /// The number of clients that are waiting for the import of each key.
    var awaited: [Key: Int] = [:]
  }

  private let state = Mutex(State())

  package init() {}
  /// Whether any value is waiting. This is an atomic because every request reads it.
  private let hasPendingImports = Atomic<Bool>(false)

  /// The number of values that are waiting to be imported.
  package var waitingCount: Int { state.withLock { $0.waitingCount } }

  /// The number of values that the cluster has refused, by reason.
  package var refusedCounts: [String: Int] {
    get { state.withLock { $0.refusedCounts } }
    set { state.withLock { $0.refusedCounts = newValue } }
  }

  /// The total number of values that the cluster has refused.
  package var refusedCount: Int { refusedCounts.values.reduce(0, +) }

  /// The reason why the latest attempt to import a value failed, or nil if no obstacle is known.
  package var lastImportFailure: String? {
    get { state.withLock { $0.trouble } }
    set { state.withLock { $0.trouble = newValue } }
  }

  /// The number of times that values have been moved to `joining/`, that is, of calls to `recordAddedValues`.
  package var additionCount: Int { state.withLock { $0.beginCount } }

  private func change(_ change: (inout State) -> Void) {
    state.withLock { state in
      change(&state)
      hasPendingImports.store(state.waitingCount > 0, ordering: .relaxed)
    }
  }

  /// Records that values have been moved to `joining/`, and that `count` are now waiting.
  package func recordAddedValues(count: Int) {
    change { state in
      state.beginCount += 1
      state.waitingCount = count
    }
  }

  /// Updates the number of waiting values after they have been counted. The number stays at least 1 until
  /// `markAllImported` is called.
  package func updateWaitingCount(_ count: Int) { change { $0.waitingCount = max(count, 1) } }

  /// Records that one value is no longer waiting. The number stays at least 1 until `markAllImported` is called.
  package func decrementWaitingCount() { change { $0.waitingCount = max($0.waitingCount - 1, 1) } }

  /// Records that no value is waiting, unless more were added after the caller read `additionCount`.
  package func markAllImported(since beginnings: Int) {
    change { state in
      if state.beginCount == beginnings { (state.waitingCount, state.trouble) = (0, nil) }
    }
  }

  /// Sets the function that stores a requested value ahead of the others.
  package func setImporter(_ taker: Importer?) { state.withLock { $0.importer = taker } }

  /// Returns whether the requested key may have a value waiting here. If so, that value must be imported before the
  /// client is answered that the key does not exist, or stores another value.
  package func mayHavePendingImport(_ request: ValueRequest) -> Bool {
    hasPendingImports.load(ordering: .relaxed) && request.relayMark == nil && !Self.isImporting
  }

  /// Imports the key's value into the cluster now, if one is waiting. Returns false if the value is still waiting
  /// afterwards.
  package func importNow(_ key: Key) async -> Bool {
    guard let taker = state.withLock({ $0.importer }) else { return true }
    state.withLock { $0.awaited[key, default: 0] += 1 }
    let isTaken = await taker(key)
    state.withLock { state in
      let left = state.awaited[key, default: 1] - 1
      state.awaited[key] = left > 0 ? left : nil
    }
    return isTaken
  }

  /// Returns whether a client is waiting for the key's value, which is then imported as fast as possible.
  package func hasWaitingClient(_ key: Key) -> Bool { state.withLock { $0.awaited[key] != nil } }

  /// The problems that report waiting values and values that the cluster has refused.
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
