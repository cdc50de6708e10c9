import KVCore
import KVLinux
import Synchronization

/// The keys whose files have changed since the index was last written.
struct IndexChanges {
  /// The batch size. The task that makes the change that fills a batch writes the batch to the index.
  static let countMax = 256

  /// The effect of an edit on a key's listing entries. The index uses it only if the file cannot be read.
  enum Listing {
    case unchanged
    /// The key has this value or none, and no delete marker.
    case set(ListedValue?)
    case deleteMarker(VersionRecord)
  }

  private(set) var keys: [Key: Listing] = [:]
  private(set) var count = 0
  /// The numbers of these changes' entries in `ChangingKeys`.
  private(set) var entries: [Int] = []

  mutating func add(_ key: Key, _ listing: Listing, entry: Int?) {
    if let entry { entries.append(entry) }
    count += 1
    if case .unchanged = listing, keys[key] != nil { return }
    keys[key] = listing
  }
}

extension ValueIndex {
  /// Records that a key's file may have changed. Call this after the change.
  func note(_ key: Key, _ listing: IndexChanges.Listing = .unchanged, entry: Int? = nil) {
    state.withLock { $0.changes.add(key, listing, entry: entry) }
    feed.note(key, listing)
  }

  /// Updates `ChangingKeys` after a batch was written, so that a start after a kill can reuse the map unless the map is
  /// on probation. The caller must hold `writeLock`.
  fileprivate func updateChangingKeys(after changes: IndexChanges) {
    guard let changingKeys else { return }
    let isDue = state.withLock { state in
      guard state.map != nil, state.probationEnd.map({ Instant.now >= $0 }) ?? (changes.count > 0) else { return false }
      state.probationEnd = nil
      return true
    }
    if isDue { changingKeys.markValid() }
    // The map may have failed just now, in which case it lacks this batch or the next.
    if changes.count > 0 || isDue, failure != nil { changingKeys.markInvalid() }
    changingKeys.release(changes.entries)
  }

  /// Whether a full batch of changes is waiting to be written.
  var isBehind: Bool { state.withLock { $0.changes.count >= IndexChanges.countMax } }
}

/// Keeps a store's index consistent with its files. It reads changed files into the index, and decides when the index
/// can answer queries in their place.
package final class Indexer: Sendable {
  let index: ValueIndex
  let records: KeyRecords
  let features: StoreFeatures
  let usage: StoreUsage
  let reserve: Reserve
  let keyLogWriter: KeyLogWriter
  let vanishedValues: VanishedValues

  init(
    _ index: ValueIndex, _ records: KeyRecords, _ features: StoreFeatures, _ usage: StoreUsage, _ reserve: Reserve,
    _ keyLogWriter: KeyLogWriter, _ vanishedValues: VanishedValues
  ) {
    (self.index, self.records, self.features) = (index, records, features)
    (self.usage, self.reserve, self.keyLogWriter) = (usage, reserve, keyLogWriter)
    self.vanishedValues = vanishedValues
  }

  var files: ValueFiles { records.files }
  var dataDirectory: DataDirectory { files.dataDirectory }

  /// Records that another process has changed a key's file.
  package func noteChange(of key: Key) {
    usage.noteChange(shard: key.slot.group)
    index.note(key)
    if index.isBehind { update() }
  }

  /// Reads the files of the changed keys into the index. When this returns, the index has all changes that were noted
  /// before the call.
  package func update() {
    // After a failed sync, the files as the kernel shows them may differ from what is on the disk.
    if files.syncs.failedReason != nil { try? index.changingKeys?.abandon() }
    let changed = index.writeLock.withLock { _ in
      let changes = index.state.withLock { state in
        defer { state.changes = IndexChanges() }
        return state.changes
      }
      let unreadable = write(changes.keys.map { ($0.key, $0.value) }).filter { $0.reading.failure != nil }
      index.markForComparisonLocked(unreadable.map(\.key.slot.group))
      index.updateChangingKeys(after: changes)
      return Set(changes.keys.keys.map(\.slot.group))
    }
    detectExternalChanges(of: changed.sorted())
  }

  /// Reads the files of the keys and updates their entries in one transaction. The caller must hold `index.writing`.
  func write(_ keys: [(Key, IndexChanges.Listing)], saved: SavedListing = SavedListing()) -> [(
    key: Key, reading: FileReadResult
  )] {
    guard !keys.isEmpty, index.state.withLock({ $0.map != nil }) else { return [] }
    let readings = keys.map { (key: $0.0, reading: readFile(of: $0.0, saved: saved)) }
    let groups = keys.map(\.0.slot.group)
    index.state.withLock { state in for group in groups { state.groups[group].unsavedCount += 1 } }
    index.change { map throws(SystemError) in
      try map.map.withWriteTransaction { change throws(SystemError) in
        for ((key, reading), (_, listing)) in zip(readings, keys) {
          guard reading.failure != nil, !reading.isNotRegularFile else {
            try map.set(reading.indexed, of: key, change)
            continue
          }
          // Keep the existing entries of an unreadable file. Add a record if there is none, or no comparison would
          // notice if the file disappeared.
          if try !map.contains(key, change) {
            try map.set(
              IndexedKey(record: KeyRecord(unreadable: key), listingEntry: reading.indexed.listingEntry), of: key,
              change)
          }
          try map.apply(listing, toUnreadable: key, change)
        }
        for (key, _) in keys where key.explicitSlot != nil && map.hasSums {
          try map.updateQuotaCharge(upload: key, to: files.charge(ofUpload: key), change)
        }
      }
    }
    return readings
  }

  /// Marks as suspect each group whose directory has changed since the last call although this node changed nothing in
  /// it.
  package func detectExternalChanges(of groups: [Int] = Array(ValuePath.shards.indices)) {
    index.markForComparison(
      groups.filter { group in
        let stamp = usage.changeStamp(shard: group)
        let changedAt = (try? dataDirectory.values.status(of: ValuePath.shards[group]))?.changedAtNanoseconds ?? 0
        let last = index.state.withLock { state in
          defer { state.groups[group].directory = (changedAt, stamp) }
          return state.groups[group].directory
        }
        guard let last, last.changedAtNanoseconds != changedAt else { return false }
        return usage.isUnchanged(shard: group, since: last.stamp)
      })
  }

  /// Syncs the index and marks it clean, so that it survives a power cut, if nothing has changed since the last call.
  /// Doing this during writes would cost each write a sync.
  package func syncAtRest() {
    // Read the count before `update`, so that the update covers all counted changes.
    let changeCount = index.cleanMark?.unmarkedChangeCount
    let map = index.state.withLock { state in
      let isAtRest = exchange(&state.restingChangeCount, with: changeCount) == changeCount
      return isAtRest ? state.map : nil
    }
    guard let map, let changeCount, !index.isOnProbation, files.syncs.failedReason == nil else { return }
    update()
    detectExternalChanges()
    if !files.syncs.isEnabled {
      do throws(StoreError) { try files.syncs.syncFileSystem(of: dataDirectory.values) } catch { return }
    }
    index.markClean(map, changeCount: changeCount, isStop: false)
  }

  /// Writes all pending changes and closes the index for reuse at the next start. Nothing may be stored after this.
  func closeIndex() {
    keyLogWriter.logNewKeys()
    update()
    guard files.syncs.failedReason == nil else { return }
    detectExternalChanges()
    index.close()
  }
}
