import KVCore
import KVStore
import Logging
import Synchronization

/// The values that are known to lack a part, of those whose lists are on this host; and the keys that are suspected of it.
///
/// It is in memory: `PartListCheck` finds all of them again after a start.
final class IncompleteValues: Sendable {
  /// What is known of one.
  struct Finding: Equatable, Sendable {
    /// The checksum of the list, if one is recorded. Every upload has another list.
    let list: ValueChecksum?
    /// Where the first part begins that is missing or damaged.
    let offset: Int
  }

  static let suspectsMax = 1000

  private struct State {
    var findings: [Key: Finding] = [:]
    var suspects: Set<Key> = []
  }

  private let state = Mutex(State())
  private let logger: Logger?

  init(logger: Logger? = nil) { self.logger = logger }

  /// All that are known.
  var findings: [Key: Finding] { state.withLock { $0.findings } }

  /// How many are known.
  var count: Int { state.withLock { $0.findings.count } }

  /// What is known of a key.
  func finding(of key: Key) -> Finding? { state.withLock { $0.findings[key] } }

  /// Notes that a key's value lacks a part, if there is room for another one.
  func add(_ finding: Finding, of key: Key) {
    let isNew = state.withLock { state in
      guard state.findings.count < PartsReport.gapsMax || state.findings[key] != nil else { return false }
      return state.findings.updateValue(finding, forKey: key) != finding
    }
    guard isNew else { return }
    logger?.error(
      "a value lacks a part: store it again, or delete it", metadata: ["key": "\(key)", "offset": "\(finding.offset)"])
  }

  /// Notes that a key's value is whole, or no longer here.
  func remove(_ key: Key) { state.withLock { $0.findings[key] = nil } }

  /// Has a key's parts looked for soon. If too many wait, it is left to the next check.
  func suspect(_ key: Key) {
    state.withLock { if $0.suspects.count < Self.suspectsMax { $0.suspects.insert(key) } }
  }

  /// The keys that have been suspected since the last call.
  func takeSuspects() -> Set<Key> {
    state.withLock { state in
      defer { state.suspects = [] }
      return state.suspects
    }
  }

  /// A page of this host's own values, with those marked that lack a part.
  func marking(_ page: ListPage) -> ListPage {
    guard count > 0 else { return page }
    let entries = page.entries.map { entry -> ListEntry in
      // The index has no checksum of a list that came without attributes, even once one is recorded.
      guard case .value(let value) = entry, let key = try? Key(value.key), let finding = finding(of: key),
        value.checksum == nil || value.checksum == finding.list
      else { return entry }
      var damaged = ListedValue(damaged: value.key, byteCount: 0, modifiedAt: value.modifiedAt)
      damaged.versionRecord = value.versionRecord
      return .value(damaged)
    }
    return ListPage(entries: entries, next: page.next)
  }
}
