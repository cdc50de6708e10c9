import KVCore
import KVHTTP
import Synchronization

/// A queue of a store's changed keys, for a single reader that would otherwise have to list all keys.
package final class ChangeFeed: Sendable {
  /// One change of one key.
  package struct Change: Sendable {
    package let key: Key
    package let kind: Kind
  }

  /// The effect of a change on the key's value. `unknown` means that the reader must look the key up.
  package enum Kind: Sendable {
    case stored(at: HTTPDate)
    case removed
    case unknown
  }

  /// The maximum number of queued changes. The reader is expected to collect them every few seconds.
  private static let countMax = 16_384

  /// The queued changes; nil while there is no reader, or once the reader has fallen behind.
  private let changes = Mutex<[Change]?>(nil)

  func note(_ key: Key, _ listing: IndexChanges.Listing) {
    let kind: Kind =
      switch listing {
      case .set(let listed): listed.map { .stored(at: $0.modifiedAt) } ?? .removed
      case .deleteMarker: .removed
      case .unchanged: .unknown
      }
    changes.withLock { changes in
      if changes?.count == Self.countMax { changes = nil }
      changes?.append(Change(key: key, kind: kind))
    }
  }

  /// Returns and clears the changes since the last call. Returns nil if some are unknown, as at the first call or after
  /// an overflow.
  package func drain() -> [Change]? { changes.withLock { exchange(&$0, with: []) } }

  /// Stops collecting changes until the next call of `drain`.
  package func close() { changes.withLock { $0 = nil } }
}
