import KVCore
import Synchronization

/// Thread-safe storage for the growth of this node's disk usage.
final class GrowthRecord: Sendable {
  private let growth = Mutex(DiskGrowth())

  var value: DiskGrowth {
    get { growth.withLock { $0 } }
    set { growth.withLock { $0 = newValue } }
  }
}
