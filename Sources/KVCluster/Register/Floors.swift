import KVCore

/// For each group, an upper bound on the ballots of the files that a disk has removed, such as purged tombstones.
///
/// Floors are kept only in memory. After a restart they start at the horizon, which covers every ballot that an earlier
/// process may have used or learned.
package struct Floors: Sendable {
  private let start: Ballot
  private var floors: [UInt8: Ballot] = [:]

  /// Creates the floors when a node starts. `horizon` is the value that is stored on the disk.
  package init(horizon: UInt64, rules: Rules = .all) {
    start = rules.contains(.floorsAtHorizon) ? .last(of: horizon) : .none
  }

  /// Returns the highest ballot that a removed file of the group may have had.
  package func floor(of group: UInt8) -> Ballot { floors[group] ?? start }

  /// Raises the group's floor before a file with a ballot of at most `ballot` is removed.
  package mutating func raiseFloor(group: UInt8, upTo ballot: Ballot) { floors[group] = max(floor(of: group), ballot) }
}
