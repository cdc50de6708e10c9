import KVCore
import KVLinux
import Synchronization

/// The keys whose files have changed since the index was last written.
struct IndexChanges {
  /// After so many changes the writer of the last one writes the batch.
  static let countMax = 256

  /// What an edit says of a key's listing. It counts only if the file cannot be read.
  enum Listing {
    case unchanged
    case set(ListedValue?)
  }

  private(set) var keys: [Key: Listing] = [:]
  private(set) var count = 0
  /// Their entries in `ChangingKeys`.
  private(set) var entries: [Int] = []

  mutating func add(_ key: Key, _ listing: Listing, entry: Int?) {
    if let entry { entries.append(entry) }
    count += 1
    if case .unchanged = listing, keys[key] != nil { return }
    keys[key] = listing
  }
}

extension ValueIndex {
  /// Takes note that a key's file may have changed. To be called after the change.
  func note(_ key: Key, _ listing: IndexChanges.Listing = .unchanged, entry: Int? = nil) {
    state.withLock { $0.changes.add(key, listing, entry: entry) }
    feed.note(key, listing)
  }

  /// Lets the start after a kill use the map, unless that is on probation. The caller holds `writing`, and has written a batch.
  fileprivate func vouch(after changes: IndexChanges) {
    guard let changing else { return }
    let isDue = state.withLock { state in
      guard state.map != nil, state.probationEnd.map({ Instant.now >= $0 }) ?? (changes.count > 0) else { return false }
      state.probationEnd = nil
      return true
    }
    if isDue { changing.vouch() }
    // The map may have failed just now, and then lacks this batch or the next.
    if changes.count > 0 || isDue, failure != nil { changing.withdraw() }
    changing.release(changes.entries)
  }

  /// Whether a whole batch of changes waits.
  var isBehind: Bool { state.withLock { $0.changes.count >= IndexChanges.countMax } }
}

/// The link between a store's files and its index: it reads changed files in, and says when the index can answer for them.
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

  /// Takes note that another process has changed a key's file.
  package func noteChange(of key: Key) {
    usage.noteChange(shard: key.slot.group)
    index.note(key)
    if index.isBehind { update() }
  }

  /// Reads the files of the changed keys into the index. When this returns, it has all changes that were noted before.
  package func update() {
    // After a failed sync the disk may not have what the files seem to say.
    if files.syncs.failedReason != nil { try? index.changing?.abandon() }
    let changed = index.writing.withLock { _ in
      let changes = index.state.withLock { state in
        defer { state.changes = IndexChanges() }
        return state.changes
      }
      let unreadable = write(changes.keys.map { ($0.key, $0.value) }).filter { $0.reading.failure != nil }
      index.suspectWhileWriting(unreadable.map(\.key.slot.group))
      index.vouch(after: changes)
      return Set(changes.keys.keys.map(\.slot.group))
    }
    lookAtDirectories(of: changed.sorted())
  }

  /// Reads files and writes what they say in one transaction. The caller holds `index.writing`.
  func write(_ keys: [(Key, IndexChanges.Listing)], saved: SavedListing = SavedListing()) -> [(
    key: Key, reading: FileReading
  )] {
    guard !keys.isEmpty, index.state.withLock({ $0.map != nil }) else { return [] }
    let readings = keys.map { (key: $0.0, reading: reading(of: $0.0, saved: saved)) }
    let groups = keys.map(\.0.slot.group)
    index.state.withLock { state in for group in groups { state.groups[group].unsavedCount += 1 } }
    index.change { map throws(SystemError) in
      try map.map.change { change throws(SystemError) in
        for ((key, reading), (_, listing)) in zip(readings, keys) {
          guard reading.failure != nil, !reading.isNoFile else {
            try map.set(reading.indexed, of: key, change)
            continue
          }
          // What was known of the key stays. Without any record, no comparison would notice if the file goes.
          if try !map.contains(key, change) {
            try map.set(IndexedKey(record: KeyRecord(unreadable: key), listed: reading.indexed.listed), of: key, change)
          }
          if case .set(let listed) = listing { try map.list(listed, of: key, change) }
        }
        for (key, _) in keys where key.namedSlot != nil && map.hasSums {
          try map.recharge(upload: key, to: files.charge(ofUpload: key), change)
        }
      }
    }
    return readings
  }

  /// Suspects the groups whose directories have changed since the last look, although this node has changed nothing in them.
  package func lookAtDirectories(of groups: [Int] = Array(ValuePath.shards.indices)) {
    index.suspect(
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

  /// Lets the index outlive a power cut, if nothing has changed since the last call. Under writes that would cost each of them a sync.
  package func syncAtRest() {
    // Before the update, which then has all of these changes.
    let changeCount = index.cleanMark?.unmarkedChangeCount
    let map = index.state.withLock { state in
      let isAtRest = exchange(&state.restingChangeCount, with: changeCount) == changeCount
      return isAtRest ? state.map : nil
    }
    guard let map, let changeCount, !index.isOnProbation, files.syncs.failedReason == nil else { return }
    update()
    lookAtDirectories()
    if !files.syncs.isWanted {
      do throws(StoreError) { try files.syncs.all(of: dataDirectory.values) } catch { return }
    }
    index.markClean(map, changeCount: changeCount, isStop: false)
  }

  /// Leaves the index to the next start. Nothing is stored after this.
  func closeIndex() {
    keyLogWriter.logNewKeys()
    update()
    guard files.syncs.failedReason == nil else { return }
    lookAtDirectories()
    index.close()
  }
}
