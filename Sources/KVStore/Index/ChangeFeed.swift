import KVCore
import KVHTTP
import Synchronization

/// The keys of a store that have changed, for one reader that would otherwise have to list them all.
package final class ChangeFeed: Sendable {
  package struct Change: Sendable {
    package let key: Key
    package let kind: Kind
  }

  package enum Kind: Sendable {
    case stored(at: HTTPDate)
    case removed
    case unknown
  }

  /// The reader is to come every few seconds.
  private static let countMax = 16_384

  /// Nil while there is no reader, or once it has fallen behind.
  private let changes = Mutex<[Change]?>(nil)

  func note(_ key: Key, _ listing: IndexChanges.Listing) {
    let kind: Kind =
      switch listing {
      case .set(let listed): listed.map { .stored(at: $0.modifiedAt) } ?? .removed
      case .unchanged: .unknown
      }
    changes.withLock { changes in
      if changes?.count == Self.countMax { changes = nil }
      changes?.append(Change(key: key, kind: kind))
    }
  }

  /// The changes since the last call. Nil if they are not all known, as at the first call.
  package func take() -> [Change]? { changes.withLock { exchange(&$0, with: []) } }

  /// Keeps no changes until the next `take`.
  package func close() { changes.withLock { $0 = nil } }
}
