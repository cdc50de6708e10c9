import KVStore
import Synchronization

/// What was found of values that belong to other nodes.
package final class StrandedValues: Sendable {
  private let found = Mutex<Stranded?>(nil)

  /// Nothing has happened yet.
  package init() {}

  /// The last count; nil before the first, and for a node on its own.
  package var last: Stranded? {
    get { found.withLock { $0 } }
    set { found.withLock { $0 = newValue } }
  }
}
