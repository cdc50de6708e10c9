import KVCore
import KVStore
import Logging
import Synchronization

/// The values with part lists on this host that are known to lack a part, and the keys that are suspected of lacking
/// one.
///
/// The state is kept only in memory, because `PartListCheck` finds all such values again after a restart.
final class IncompleteValues: Sendable {
  /// The details of one incomplete value.
  struct Finding: Equatable, Sendable {
    /// The checksum of the part list, if one is recorded. Every upload has a different list.
    let list: ValueChecksum?
    /// The offset of the first part that is missing or damaged.
    let offset: Int
  }

  static let suspectsMax = 1000

  /// The mutable state, protected by a mutex.
  private struct State {
    var findings: [Key: Finding] = [:]
    var suspects: Set<Key> = []
  }

  private let state = Mutex(State())
  private let logger: Logger?

  init(logger: Logger? = nil) { self.logger = logger }

  var findings: [Key: Finding] { state.withLock { $0.findings } }

  /// The number of values that are known to be incomplete.
  var count: Int { state.withLock { $0.findings.count } }

  func finding(of key: Key) -> Finding? { state.withLock { $0.findings[key] } }

  /// Records that a key's value lacks a part, unless the limit on findings has been reached.
  func add(_ finding: Finding, of key: Key) {
    let isNew = state.withLock { state in
      guard state.findings.count < PartsReport.gapsMax || state.findings[key] != nil else { return false }
      return state.findings.updateValue(finding, forKey: key) != finding
    }
    guard isNew else { return }
    logger?.error(
      "a value lacks a part: store it again, or delete it", metadata: ["key": "\(key)", "offset": "\(finding.offset)"])
  }

  /// Records that a key's value is complete, or is no longer stored on this host.
  func remove(_ key: Key) { state.withLock { $0.findings[key] = nil } }

  /// Schedules a check of the key's parts. If too many keys are already waiting, the key is left to the next full
  /// check.
  func suspect(_ key: Key) {
    state.withLock { if $0.suspects.count < Self.suspectsMax { $0.suspects.insert(key) } }
  }

  /// Removes and returns the keys that have been suspected since the last call.
  func takeSuspects() -> Set<Key> {
    state.withLock { state in
      defer { state.suspects = [] }
      return state.suspects
    }
  }

  /// Returns the given page of this host's values, with the incomplete values marked as damaged.
  func markingIncomplete(_ page: ListPage) -> ListPage {
    guard count > 0 else { return page }
    let entries = page.entries.map { entry -> ListEntry in
      // The index has no checksum for a list that arrived without attributes, even after one has been recorded.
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
