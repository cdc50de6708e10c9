import KVCore
import KVLinux
import Synchronization

/// The writer of a store's `KeyLog`. It also reports the losses that the log shows.
package struct KeyLogWriter: Sendable {
  let store: Store

  var keyLog: KeyLog? { store.keyLog }

  /// Other copies show a loss without it. With `Durability=relaxed`, a power cut may take values anyway.
  private var logsKeys: Bool { !store.hasCopies.load(ordering: .relaxed) && store.syncs.isWanted }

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
    guard let keyLog, logsKeys, canExtendKeyLog, !store.index.needsBuilding else { return [] }
    return keyLog.takePostponedGroups().sorted()
  }

  /// A group that cannot be read is compared once it can.
  package func completeKeyLog(of group: Int) {
    if let found = try? store.groupFiles.walkKeys(of: group, where: { _ in true }) {
      compareKeyLog(of: group, with: Set(found), areLost: false)
    }
  }

  /// Corrects a group's log by the keys whose files were found. If the others `areLost`, they are reported.
  func compareKeyLog(of group: Int, with found: Set<Key>, areLost: Bool) {
    guard let keyLog else { return }
    guard logsKeys else { return keyLog.discard(group) }
    let logged = keyLog.keys(of: group)
    log(found.subtracting(logged))
    let absent = logged.subtracting(found).filter(store.audit.isAbsent)
    guard !absent.isEmpty else { return }
    // What the node itself has removed meanwhile is no longer in the log.
    if areLost {
      keyLog.keys(of: group).intersection(absent).filter(store.audit.isAbsent).forEach(store.audit.noteVanished)
    }
    guard store.audit.recordVanishedValues() else { return keyLog.postpone(groups: [group]) }
    // That takes one sync, however many are absent.
    keyLog.discard(group)
    log(found)
  }

  /// The reserve is for deletions and votes.
  private var canExtendKeyLog: Bool { store.readOnlyReason == nil && (try? store.checkSpace(for: 0)) != nil }

  private func log(_ keys: Set<Key>) {
    guard let keyLog, logsKeys, !keys.isEmpty else { return }
    guard canExtendKeyLog else { return keyLog.postpone(groups: keys.map(\.slot.group)) }
    for key in keys {
      store.locks.withLock(for: key) {
        if store.pendingSyncs.contains(key) {
          logLater(key)
        } else if (try? hasValueFile(key)) == true {
          keyLog.add(key)
        }
      }
    }
  }

  private func hasValueFile(_ key: Key) throws(SystemError) -> Bool {
    let path = ValuePath(key: key, slot: key.slot)
    guard let directory = try store.dataDirectory.directory(at: path.directories[...]),
      let status = try directory.status(of: path.fileName)
    else { return false }
    return try !directory.isDeletion(path.fileName, status)
  }
}
