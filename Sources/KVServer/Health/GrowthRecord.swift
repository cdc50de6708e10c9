import KVCore
import Synchronization

/// How the use of this node's disk grows.
final class GrowthRecord: Sendable {
  private let growth = Mutex(DiskGrowth())

  var value: DiskGrowth {
    get { growth.withLock { $0 } }
    set { growth.withLock { $0 = newValue } }
  }
}
