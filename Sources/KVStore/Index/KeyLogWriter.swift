import KVCore
import KVLinux
import Synchronization

/// Maintains a store's `KeyLog`, and reports the lost values that the log reveals.
package final class KeyLogWriter: Sendable {
  /// Nil if the store is read-only or the log's directory cannot be created.
  let keyLog: KeyLog?
  private let records: KeyRecords
  private let features: StoreFeatures
  private let index: ValueIndex
  private let reserve: Reserve
  private let vanishedValues: VanishedValues

  init(
    _ keyLog: KeyLog?, _ records: KeyRecords, _ features: StoreFeatures, _ index: ValueIndex, _ reserve: Reserve,
    _ vanishedValues: VanishedValues
  ) {
    (self.keyLog, self.records, self.features) = (keyLog, records, features)
    (self.index, self.reserve, self.vanishedValues) = (index, reserve, vanishedValues)
  }

  private var files: ValueFiles { records.files }

  /// Whether keys are logged. With several copies, the other copies reveal a loss. With `Durability=relaxed`, a power
  /// cut may lose values anyway.
  private var logsKeys: Bool { !features.isReplicated && files.syncs.isEnabled }

  /// Queues a key that has just received a value, so that the write does not wait for the log.
  func logLater(_ key: Key) {
    if logsKeys { keyLog?.postpone(key) }
  }

  /// Removes a key from the log. Call this under the key's lock, before the value is removed.
  func logRemoval(of key: Key) {
    if logsKeys { keyLog?.remove(key) } else { keyLog?.discard(key.slot.group) }
  }

  /// Writes the queued keys to the log, and compacts the logs that are due.
  package func logNewKeys() {
    let keys = keyLog?.takePostponedKeys() ?? []
    log(keys)
    for group in Set(keys.map(\.slot.group)) { keyLog?.compactIfDue(group) }
  }

  /// Returns the groups whose logs have failed or were not maintained while values had copies. Each group is returned
  /// once, as soon as its log can be filled.
  package func takeGroupsWithIncompleteKeyLogs() -> [Int] {
    if !logsKeys { keyLog?.postpone(groups: Array(ValuePath.shards.indices)) }
    // Wait for a rebuild of the index, which uses the logs to report lost values.
    guard let keyLog, logsKeys, canExtendKeyLog, !index.needsBuilding else { return [] }
    return keyLog.takePostponedGroups().sorted()
  }

  /// Fills a group's log from the names of its files. An unreadable group is skipped; it is compared once it becomes
  /// readable.
  package func completeKeyLog(of group: Int) {
    if let found = try? files.walkKeys(of: group, where: { _ in true }) {
      compareKeyLog(of: group, with: Set(found), areLost: false)
    }
  }

  /// Makes a group's log match the keys whose files were found. If `areLost` is set, logged keys without a file are
  /// reported as vanished.
  func compareKeyLog(of group: Int, with found: Set<Key>, areLost: Bool) {
    guard let keyLog else { return }
    guard logsKeys else { return keyLog.discard(group) }
    let logged = keyLog.keys(of: group)
    log(found.subtracting(logged))
    let absent = logged.subtracting(found).filter(records.isAbsent)
    guard !absent.isEmpty else { return }
    // Read the log again, to exclude keys that the node itself has removed in the meantime.
    if areLost {
      keyLog.keys(of: group).intersection(absent).filter(records.isAbsent).forEach(vanishedValues.add)
    }
    guard vanishedValues.record() else { return keyLog.postpone(groups: [group]) }
    // Rewriting the log takes one sync, however many keys are absent.
    keyLog.discard(group)
    log(found)
  }

  /// Whether the log may grow. It must not use the reserve, which is for deletions and votes.
  private var canExtendKeyLog: Bool { files.syncs.failedReason == nil && (try? reserve.checkSpace(for: 0)) != nil }

  private func log(_ keys: Set<Key>) {
    guard let keyLog, logsKeys, !keys.isEmpty else { return }
    guard canExtendKeyLog else { return keyLog.postpone(groups: keys.map(\.slot.group)) }
    for key in keys {
      files.locks.withLock(for: key) {
        if files.pendingSyncs.contains(key) {
          logLater(key)
        } else if (try? hasValueFile(key)) == true {
          keyLog.add(key)
        }
      }
    }
  }

  private func hasValueFile(_ key: Key) throws(SystemError) -> Bool {
    let path = ValuePath(key: key, slot: key.slot)
    guard let directory = try files.dataDirectory.directory(at: path.directories[...]),
      let status = try directory.status(of: path.fileName)
    else { return false }
    return try !directory.isDeletion(path.fileName, status)
  }
}
