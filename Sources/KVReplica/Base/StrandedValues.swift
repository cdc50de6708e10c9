import KVStore
import Synchronization

/// What was found of values that belong to other nodes.
package final class StrandedValues: Sendable {
  private let found = Mutex<Stranded?>(nil)
  private let outdatings = Atomic(0)

  /// Nothing has happened yet.
  package init() {}

  /// Says that values were removed since they were counted.
  func countAgain() { outdatings.add(1, ordering: .relaxed) }

  /// Changes whenever the last count is outdated so.
  package var generation: Int { outdatings.load(ordering: .relaxed) }

  /// The last count; nil before the first, and for a node on its own.
  package var last: Stranded? {
    get { found.withLock { $0 } }
    set { found.withLock { $0 = newValue } }
  }
}
