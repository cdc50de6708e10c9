import KVCore
import Synchronization

/// The keys whose only copies have vanished from this disk, until they are stored again.
package final class VanishedValues: Sendable {
  private static let countMax = 4096

  private let state = Mutex<(keys: Set<Key>, furtherCount: Int)>(([], 0))

  package var problem: Problem? {
    let (keys, furtherCount) = state.withLock { $0 }
    guard case let count = keys.count + furtherCount, count > 0 else { return nil }
    let example = keys.min { $0.bytes.lexicographicallyPrecedes($1.bytes) }.map { ", such as '\($0)'" }
    let values = Counted(count, "value has lost its file", "values have lost their files")
    return Problem(.valuesVanished, "\(values)\(example ?? "")", figures: ["count": count])
  }

  func add(_ key: Key) {
    state.withLock { if $0.keys.count < Self.countMax { $0.keys.insert(key) } else { $0.furtherCount += 1 } }
  }

  func forget(_ key: Key) { state.withLock { _ = $0.keys.remove(key) } }
}
