import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Checks the index against the names of the files, and its tables against each other. The audit finds problems that
/// change no timestamp: files that fsck has removed, and entries that a flipped bit hides. Unlike an `IndexComparison`,
/// it opens no file that is already in the index.
package struct IndexAudit: Sendable {
  let indexer: Indexer

  private var index: ValueIndex { indexer.index }

  /// Whether an audit is needed, because the file system was mounted again since the last audit or `kvctl check` has
  /// requested one.
  package var isDue: Bool { index.place?.isAudited == false && !index.needsBuilding }

  package func begin() throws(SystemError) { try index.place?.beginAudit() }

  /// Records that all groups were audited, unless another audit was requested meanwhile.
  package func end() throws(SystemError) { try index.place?.noteAudited() }

  /// Audits and corrects one group, and returns the keys whose files have vanished. Marks the map as broken if its
  /// tables contradict each other.
  package func run(of group: Int) throws(SystemError) -> [Key] {
    guard
      let indexed = indexer.query(group, { map, _ throws(SystemError) in try auditedKeys(of: group, in: map) })
    else {
      return []
    }
    let found = Set(try indexer.files.walkKeys(of: group) { _ in true })
    let differing = indexed.symmetricDifference(found)
    let vanished = differing.filter { indexed.contains($0) && indexer.hasVanished($0) }
    for key in vanished { indexer.vanishedValues.add(key) }
    // Record the vanished keys before the index forgets them.
    indexer.vanishedValues.record()
    indexer.keyLogWriter.compareKeyLog(of: group, with: found, areLost: false)
    for key in differing { indexer.noteChange(of: key) }
    if !differing.isEmpty { try indexer.count(shard: group) }
    return Array(vanished)
  }

  /// Corrects the index if it lists a key for which a reader has found no value.
  func noteAbsence(of key: Key) {
    guard indexer.isIndexed(key), !indexer.awaitsIndexing(key) else { return }
    // A missing file counts as lost only while an audit is due. At other times, the administrator has removed it.
    if isDue, indexer.hasVanished(key) { indexer.vanishedValues.add(key) }
    indexer.noteChange(of: key)
    indexer.usage.markInexact(shard: key.slot.group)
  }

  private func auditedKeys(of group: Int, in map: IndexMap) throws(SystemError) -> Set<Key> {
    let (states, slots) = try index.writeLock.withLock { _ throws(SystemError) in
      (try map.states(in: map.keys, prefix: [UInt8(group)]), try map.slotRecords(of: group))
    }
    guard states.reduce(0, { $0 ^ GroupDigest.hash($1) }) == slots.reduce(0, { $0 ^ $1.sums.digest }) else {
      throw IndexEntryChecksum.mismatchError
    }
    for state in states {
      let indexed = try map.map.withReadTransaction { look throws(SystemError) in try map.indexedKey(state.key, look) }
      guard let record = indexed.record, !record.isTombstone, record.state.ballot != .none else { continue }
      guard indexed.listingEntry ?? indexed.deleteMarkerEntry != nil else { throw IndexEntryChecksum.mismatchError }
    }
    return Set(states.map(\.key))
  }
}
