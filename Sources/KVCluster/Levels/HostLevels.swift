import KVCore
import KVHTTP

/// The levels that a host states in its heartbeats.
package struct HostLevels: Hashable, Sendable {
  /// The level of the host's release.
  package var supported: ProtocolLevel
  /// The levels that the host's data directory has recorded.
  package var record: LevelRecord

  package init(supported: ProtocolLevel = .current, record: LevelRecord = LevelRecord()) {
    (self.supported, self.record) = (supported, record)
  }

  /// The levels as words of a heartbeat, such as `level-16`.
  var words: [String] {
    [("level", supported), ("store", record.store), ("cluster", record.cluster)]
      .filter { $1 != .unstated }.map { "\($0)-\($1)" }
  }

  init(words: [String]) {
    func level(_ prefix: String) -> ProtocolLevel {
      let number = words.first { $0.hasPrefix(prefix) }.flatMap { Int(decimalDigits: $0.dropFirst(prefix.count)) }
      return number.map(ProtocolLevel.init) ?? .unstated
    }
    self.init(supported: level("level-"), record: LevelRecord(store: level("store-"), cluster: level("cluster-")))
  }
}
