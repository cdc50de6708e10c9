import KVCluster
import KVCore
import KVLinux
import Synchronization

/// The audit of the index against the names of the files, and against itself. It finds what no time of change shows: files that fsck has
/// removed, and entries that a flipped bit hides. Unlike an `IndexComparison` it opens no file that the index knows.
package struct IndexAudit: Sendable {
  let store: Store

  var index: ValueIndex { store.index }

  /// Whether the file system was mounted again since the last audit, or a check has asked for one.
  package var isDue: Bool { index.place?.isAudited == false && !index.needsBuilding }

  package func begin() throws(SystemError) { try index.place?.beginAudit() }

  /// Records that all groups were audited, unless another audit was requested meanwhile.
  package func end() throws(SystemError) { try index.place?.noteAudited() }

  /// Corrects a group, or fails the map if that contradicts itself. Returns the keys whose files have vanished.
  package func run(of group: Int) throws(SystemError) -> [Key] {
    guard
      let indexed = store.indexer.query(group, { map, _ throws(SystemError) in try auditedKeys(of: group, in: map) })
    else {
      return []
    }
    let found = Set(try store.groupFiles.walkKeys(of: group) { _ in true })
    let differing = indexed.symmetricDifference(found)
    let vanished = differing.filter { indexed.contains($0) && hasVanished($0) }
    for key in vanished { noteVanished(key) }
    // Before the index forgets them.
    recordVanishedValues()
    store.keyLogWriter.compareKeyLog(of: group, with: found, areLost: false)
    for key in differing { store.indexer.noteChange(of: key) }
    if !differing.isEmpty { try store.count(shard: group) }
    return Array(vanished)
  }

  /// Corrects the index if it lists a key for which a reader has found no value.
  func noteAbsence(of key: Key) {
    guard isIndexed(key), !awaitsIndexing(key) else { return }
    // At other times, the administrator has removed the file.
    if isDue, hasVanished(key) { noteVanished(key) }
    store.indexer.noteChange(of: key)
    store.usage.noteGuess(shard: key.slot.group)
  }

  /// Whether the index lists a key without a file, and no change by the node itself explains that.
  func hasVanished(_ key: Key) -> Bool {
    guard isAbsent(key) else { return false }
    store.indexer.update()
    return isIndexed(key) && isAbsent(key) && !awaitsIndexing(key)
  }

  func isAbsent(_ key: Key) -> Bool {
    store.locks.withLock(for: key) { if case .held(nil)? = try? store.records.recorded(key) { true } else { false } }
  }

  func noteVanished(_ key: Key) { if !store.hasCopies.load(ordering: .relaxed) { store.vanishedValues.add(key) } }

  private func awaitsIndexing(_ key: Key) -> Bool { index.state.withLock { $0.changes.keys[key] != nil } }

  private func isIndexed(_ key: Key) -> Bool {
    index.use { map throws(SystemError) in
      try map.map.look { look throws(SystemError) in try map.record(of: key, look)?.isDeletion == false }
    } ?? false
  }

  private func auditedKeys(of group: Int, in map: IndexMap) throws(SystemError) -> Set<Key> {
    let (states, slots) = try index.writing.withLock { _ throws(SystemError) in
      (try map.states(in: map.keys, prefix: [UInt8(group)]), try map.slotRecords(of: group))
    }
    guard states.reduce(0, { $0 ^ GroupDigest.hash($1) }) == slots.reduce(0, { $0 ^ $1.sums.digest }) else {
      throw IndexSeal.damage
    }
    for state in states {
      let indexed = try map.map.look { look throws(SystemError) in try map.indexed(state.key, look) }
      guard let record = indexed.record, !record.isTombstone, record.state.ballot != .none else { continue }
      guard indexed.listed ?? indexed.marker != nil else { throw IndexSeal.damage }
    }
    return Set(states.map(\.key))
  }
}
