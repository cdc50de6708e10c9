import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Queries about a group that the index answers without reading the group's files. Each returns nil if the index is not
/// reliable for the group, and the caller then reads the files.
extension Indexer {
  func query<Answer>(_ group: Int, _ call: (IndexMap, GroupRecord) throws(SystemError) -> Answer) -> Answer? {
    update()
    let (map, known) = index.state.withLock { ($0.map, $0.groups[group]) }
    guard let map, let record = known.record, !known.isSuspect, known.unreadable.count == 0 else { return nil }
    do throws(SystemError) { return try call(map, record) } catch {
      index.fail(.broken(reason: "\(error)"), map)
      return nil
    }
  }

  /// Returns the digest and counts of each slot of a group that has keys.
  func indexedSlots(of group: Int) -> [(slot: Slot, sums: SlotRecord)]? {
    query(group) { map, _ throws(SystemError) in try map.slotRecords(of: group) }
  }

  func indexedCount(of group: Int) -> StoreUsage.Count? {
    query(group) { map, record throws(SystemError) in
      try map.slotRecords(of: group).reduce(into: record.misplaced) { $0.add($1.sums.count) }
    }
  }

  /// Counts the internal records of a group, skipping the entries of clients' keys and of old versions.
  func indexedInternalRecordCount(of group: Int) -> Int? {
    query(group) { map, _ throws(SystemError) in
      var (count, lastName, isDamaged) = (0, [UInt8](), false)
      try map.map.withReadTransaction { look throws(SystemError) in
        try look.forEach(in: map.keys, from: [UInt8(group)]) { name, bytes in
          guard lastName.lexicographicallyPrecedes(name), let record: KeyRecord = try? IndexMap.decode(bytes, name)
          else {
            isDamaged = true
            return .stop
          }
          lastName = name
          guard name.first == UInt8(group), let next = KeyRecord.nextInternalName(from: name) else { return .stop }
          if !record.isDeletion, record.state.key.isInternalRecord { count += 1 }
          return next == name ? .next : .seek(next)
        }
      }
      if isDamaged { throw IndexEntryChecksum.mismatchError }
      return count
    }
  }

  func indexedSummary(of group: Int) -> GroupSummary? {
    query(group) { map, _ throws(SystemError) in
      var digests = GroupDigest().slots
      for (slot, sums) in try map.slotRecords(of: group) { digests[slot.indexInGroup] = sums.digest }
      guard let digest = GroupDigest(slots: digests) else { preconditionFailure("each slot has a digest") }
      var summary = GroupSummary(digest: digest)
      try map.forEach(in: map.deletions, prefix: [UInt8(group)]) { (_, record: KeyRecord) in
        summary.deletions.append(record.state.key)
        return !summary.isFull
      }
      return summary
    }
  }

  /// Returns the keys of a group that have tombstones.
  func indexedDeletions(of group: Int) -> [Key]? {
    query(group) { map, _ throws(SystemError) in
      try map.states(in: map.deletions, prefix: [UInt8(group)]).map(\.key)
    }
  }

  /// Returns the states of the keys in the selected slots, sorted by key.
  func indexedStates(of group: Int, where isWanted: (Slot) -> Bool) -> [KeyState]? {
    query(group) { map, _ throws(SystemError) in
      var states: [KeyState] = []
      for (slot, _) in try map.slotRecords(of: group) where isWanted(slot) {
        states += try map.states(in: map.keys, prefix: slot.indexName)
      }
      return states.sorted { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }
    }
  }

  /// Returns those of another disk's key states that are missing from this index or differ from it.
  func statesDifferingFromIndex(_ others: [KeyState], of group: Int) -> [KeyState]? {
    query(group) { map, _ throws(SystemError) in
      try map.map.withReadTransaction { look throws(SystemError) in
        var differing: [KeyState] = []
        for other in others where try map.record(of: other.key, look)?.state != other { differing.append(other) }
        return differing
      }
    }
  }
}

/// Queries about single keys.
extension Indexer {
  /// Returns whether the index lists a key that has no file, and no change by this node explains the difference.
  func hasVanished(_ key: Key) -> Bool {
    guard records.isAbsent(key) else { return false }
    update()
    return isIndexed(key) && records.isAbsent(key) && !awaitsIndexing(key)
  }

  func awaitsIndexing(_ key: Key) -> Bool { index.state.withLock { $0.changes.keys[key] != nil } }

  func isIndexed(_ key: Key) -> Bool {
    index.use { map throws(SystemError) in
      try map.map.withReadTransaction { look throws(SystemError) in try map.record(of: key, look)?.isDeletion == false }
    } ?? false
  }
}

extension IndexMap {
  func slotRecords(of group: Int) throws(SystemError) -> [(slot: Slot, sums: SlotRecord)] {
    var records: [(slot: Slot, sums: SlotRecord)] = []
    try forEach(in: slots, prefix: [UInt8(group)]) { (name, sums: SlotRecord) in
      records.append((Slot(group: group, indexInGroup: Int(name[1])), sums))
      return true
    }
    return records
  }

  func states(in table: OrderedMap.Table, prefix: [UInt8]) throws(SystemError) -> [KeyState] {
    var states: [KeyState] = []
    try forEach(in: table, prefix: prefix) { (_, record: KeyRecord) in
      states.append(record.state)
      return true
    }
    return states
  }
}
