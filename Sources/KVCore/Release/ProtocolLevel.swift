/// Identifies the stored forms and the messages that a release knows. A release that adds any gets the next level.
///
/// A release runs only beside its own level and the previous one, so these two are the only levels that code may test
/// for. docs/internals/peer-protocol.md explains how a cluster moves from one to the other.
package struct ProtocolLevel: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The level of this release.
  package static let current = ProtocolLevel(16)
  /// The level of `Version.previous`.
  package static let previous = ProtocolLevel(15)
  /// Stands for a level that a host has not stated, or that a store has not recorded.
  package static let unstated = ProtocolLevel(0)

  package let number: Int

  package init(_ number: Int) { self.number = number }

  package var description: String { "\(number)" }

  package static func < (left: ProtocolLevel, right: ProtocolLevel) -> Bool { left.number < right.number }
}

/// The levels that a store has recorded durably. Neither is ever lowered.
package struct LevelRecord: Hashable, Sendable {
  /// The level that a release needs in order to open the store.
  package var store: ProtocolLevel
  /// The level that all hosts of the store's cluster have recorded as `store`.
  package var cluster: ProtocolLevel

  package init(store: ProtocolLevel = .unstated, cluster: ProtocolLevel = .unstated) {
    (self.store, self.cluster) = (store, cluster)
  }

  /// The lowest level that another host must have.
  package var requiredOfPeers: ProtocolLevel { max(cluster, .previous) }

  /// Returns the higher of each level.
  package func merged(with other: LevelRecord) -> LevelRecord {
    LevelRecord(store: max(store, other.store), cluster: max(cluster, other.cluster))
  }
}
