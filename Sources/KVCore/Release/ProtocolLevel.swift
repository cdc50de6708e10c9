/// A number that states which peer features a host supports. Hosts send it in heartbeats and in their status. It
/// increases whenever a release adds a `Feature`.
package struct ProtocolLevel: Hashable, Sendable {
  package static let current = ProtocolLevel(15)

  /// A capability that not all releases have. docs/internals/peer-protocol.md has the same table.
  package enum Feature: Sendable {
    case layouts
    case parts
    case disks, settings, versions, voteBatches, stagingQuestions, slownessNotes
    case expiryPause
    case unreadableKeys
    case newGoals
    case hostBatches, chains
    case publicPatterns, pendingRules
    case following
    case secondSites
    case sizes
    case longTransfers
    case temporaryKeep, followerDetails
    case foreignKeyIDs, removalKeepingACL

    /// The first level that has the feature.
    package var level: ProtocolLevel {
      switch self {
      case .layouts: ProtocolLevel(2)
      case .parts: ProtocolLevel(3)
      case .disks, .settings, .versions, .voteBatches, .stagingQuestions, .slownessNotes: ProtocolLevel(4)
      case .expiryPause: ProtocolLevel(5)
      case .unreadableKeys: ProtocolLevel(6)
      case .newGoals: ProtocolLevel(7)
      case .hostBatches, .chains: ProtocolLevel(8)
      case .publicPatterns, .pendingRules: ProtocolLevel(9)
      case .following: ProtocolLevel(10)
      case .secondSites: ProtocolLevel(11)
      case .sizes: ProtocolLevel(12)
      case .longTransfers: ProtocolLevel(13)
      case .temporaryKeep, .followerDetails: ProtocolLevel(14)
      case .foreignKeyIDs, .removalKeepingACL: ProtocolLevel(15)
      }
    }
  }

  package let number: Int

  package init(_ number: Int) { self.number = number }

  package func has(_ feature: Feature) -> Bool { number >= feature.level.number }
}
