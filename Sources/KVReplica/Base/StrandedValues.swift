import KVStore
import Synchronization

/// Holds the latest count of stranded values, which are stored here but belong to other nodes.
package final class StrandedValues: Sendable {
  private let found = Mutex<StrandedValueCounts?>(nil)
  private let invalidationCount = Atomic(0)

  package init() {}

  /// Marks the last count as stale, because values have been removed since.
  func invalidateCount() { invalidationCount.add(1, ordering: .relaxed) }

  /// A counter that increases with each call to `invalidateCount`.
  package var generation: Int { invalidationCount.load(ordering: .relaxed) }

  /// The latest count. Nil before the first count, and for a standalone node.
  package var last: StrandedValueCounts? {
    get { found.withLock { $0 } }
    set { found.withLock { $0 = newValue } }
  }
}
