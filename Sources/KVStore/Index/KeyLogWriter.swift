import KVCore
import KVLinux
import Synchronization

/// The writer of a store's `KeyLog`. It also reports the losses that the log shows.
package final class KeyLogWriter: Sendable {
  /// Nil if there is no place for it.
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

  /// Other copies show a loss without it. With `Durability=relaxed`, a power cut may take values anyway.
  private var logsKeys: Bool { !features.hasCopies && files.syncs.isWanted }

  /// Notes a key that has got a value. Its writer does not wait for the log.
  func logLater(_ key: Key) {
    if logsKeys { keyLog?.postpone(key) }
  }

  /// To be called under a key's lock, before it loses its value.
  func logRemoval(of key: Key) {
    if logsKeys { keyLog?.remove(key) } else { keyLog?.discard(key.slot.group) }
  }

  /// Writes the noted keys to the log.
  package func logNewKeys() {
    let keys = keyLog?.takePostponedKeys() ?? []
    log(keys)
    for group in Set(keys.map(\.slot.group)) { keyLog?.compactIfDue(group) }
  }

  /// The groups whose logs have failed, or were not kept while values had copies. Each is returned once, when it can be filled.
  package func takeGroupsWithIncompleteKeyLogs() -> [Int] {
    if !logsKeys { keyLog?.postpone(groups: Array(ValuePath.shards.indices)) }
    // The rebuild of the index comes first, and reports what is lost.
    guard let keyLog, logsKeys, canExtendKeyLog, !index.needsBuilding else { return [] }
    return keyLog.takePostponedGroups().sorted()
  }

  /// A group that cannot be read is compared once it can.
  package func completeKeyLog(of group: Int) {
    if let found = try? files.walkKeys(of: group, where: { _ in true }) {
      compareKeyLog(of: group, with: Set(found), areLost: false)
    }
  }

  /// Corrects a group's log by the keys whose files were found. If the others `areLost`, they are reported.
  func compareKeyLog(of group: Int, with found: Set<Key>, areLost: Bool) {
    guard let keyLog else { return }
    guard logsKeys else { return keyLog.discard(group) }
    let logged = keyLog.keys(of: group)
    log(found.subtracting(logged))
    let absent = logged.subtracting(found).filter(records.isAbsent)
    guard !absent.isEmpty else { return }
    // What the node itself has removed meanwhile is no longer in the log.
    if areLost {
      keyLog.keys(of: group).intersection(absent).filter(records.isAbsent).forEach(vanishedValues.add)
    }
    guard vanishedValues.record() else { return keyLog.postpone(groups: [group]) }
    // That takes one sync, however many are absent.
    keyLog.discard(group)
    log(found)
  }

  /// The reserve is for deletions and votes.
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
