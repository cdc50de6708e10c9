import KVCore
import KVLinux
import Synchronization

/// One comparison of a group's index entries with its files, in inode order. It corrects every difference, so it also
/// fills an empty index. Values may change while it runs.
struct IndexComparison {
  /// The maximum number of files that are read while holding `ValueIndex.writeLock`, which blocks other index updates.
  private static let batchFilesMax = 64
  private static let pauseMax = Duration.seconds(10)

  private typealias Found = (key: Key, place: Walk.Place, name: String)

  private let indexer: Indexer
  private let group: Int
  private let restFactor: Int
  private var savedListing = SavedListing()
  private var seen: Set<Key> = []
  private var unreadable = UnreadableFiles()
  private var misplaced = StoreUsage.Count()
  private var workBegan = Instant.now

  init(_ indexer: Indexer, group: Int, restFactor: Int) {
    (self.indexer, self.group, self.restFactor) = (indexer, group, restFactor)
  }

  private var index: ValueIndex { indexer.index }

  /// Runs the comparison. Returns the error if the group's directory cannot be read, and nil otherwise.
  mutating func run() async -> SystemError? {
    indexer.detectExternalChanges(of: [group])
    let (map, known) = index.state.withLock { ($0.map, $0.groups[group]) }
    guard let map, let place = index.place else { return nil }
    if known.record == nil { savedListing = SavedListing(group: group, in: place) }
    let (began, packedAt) = (Instant.wallNanoseconds, indexer.packedAtNanoseconds)
    var failure: SystemError?
    do throws(SystemError) {
      await compareFiles(try Walk(values: indexer.dataDirectory.values, shard: ValuePath.shards[group]))
      await dropVanished(areLost: !known.isRearranged && !place.isAudited)
      if !Task.isCancelled {
        indexer.keyLogWriter.compareKeyLog(of: group, with: seen, areLost: known.record == nil && !known.isRearranged)
      }
    } catch {
      failure = error
      unreadable.add(["values", ValuePath.shards[group]], error, hidesKeys: true)
    }
    guard !Task.isCancelled else { return nil }
    let record = GroupRecord(comparedAtNanoseconds: began, packedAtNanoseconds: packedAt, misplaced: misplaced)
    finish(record, in: map, invalidationCount: known.invalidationCount)
    // `QuarantineWatch` reports a group that cannot be counted.
    try? indexer.count(shard: group)
    await pauseForOtherWork()
    return failure
  }

  private mutating func compareFiles(_ start: Walk) async {
    var walk = start
    var batch: [Found] = []
    while !Task.isCancelled, let entry = walk.next() {
      switch entry {
      case .value(let key, let place, let name) where key.slot.group == group: batch.append((key, place, name))
      case .value(let key, let place, let name):
        if let record = indexer.readFile(of: key, name, in: place.directory).indexed.record {
          misplaced.add(record.count)
        }
      case .stray: continue
      case .unreadable(let path, let error): unreadable.add(path, error, hidesKeys: true)
      }
      guard batch.count >= Self.batchFilesMax else { continue }
      compare(batch)
      batch = []
      await pauseForOtherWork()
    }
    compare(batch)
  }

  private mutating func compare(_ batch: [Found]) {
    let indexed = index.use { map throws(SystemError) in
      try map.map.withReadTransaction { look throws(SystemError) in
        try batch.map { found throws(SystemError) in try map.indexedKey(found.key, look) }
      }
    }
    // Most files match the index, so read them first without blocking the index's writers.
    let differing = zip(batch, indexed ?? []).filter { found, indexed in
      guard indexed.record != nil else { return true }
      return indexer.readFile(of: found.key, found.name, in: found.place.directory, saved: savedListing).indexed
        != indexed
    }
    seen.formUnion(batch.map(\.key))
    for (key, reading) in correct(differing.map(\.0.key)) {
      guard let failure = reading.failure else { continue }
      let path = ValuePath(key: key, slot: key.slot)
      unreadable.add(["values"] + path.directories + [path.fileName], failure, hidesKeys: false)
    }
  }

  /// Removes the keys whose files were not found from the index. Each file is looked up again, because it may have been
  /// stored since. If `areLost` is set, the keys are also reported as vanished, as the audit would have done.
  private mutating func dropVanished(areLost: Bool) async {
    var vanished: [Key] = []
    _ = index.use { map throws(SystemError) in
      try map.forEach(in: map.keys, prefix: [UInt8(group)]) { (_, record: KeyRecord) in
        if !seen.contains(record.state.key) { vanished.append(record.state.key) }
        return true
      }
    }
    for start in stride(from: 0, to: vanished.count, by: Self.batchFilesMax) where !Task.isCancelled {
      let batch = Array(vanished[start...].prefix(Self.batchFilesMax))
      if areLost { for key in batch where indexer.hasVanished(key) { indexer.vanishedValues.add(key) } }
      _ = correct(batch)
      await pauseForOtherWork()
    }
  }

  private func correct(_ keys: [Key]) -> [(key: Key, reading: FileReadResult)] {
    guard !keys.isEmpty else { return [] }
    return index.writeLock.withLock { _ in indexer.write(keys.map { ($0, .unchanged) }, saved: savedListing) }
  }

  /// Marks the group as usable for queries, unless it became suspect or the map was replaced during the comparison.
  private func finish(_ record: GroupRecord, in map: IndexMap, invalidationCount: Int) {
    index.writeLock.withLock { _ in
      let isCurrent = index.state.withLock { state in
        guard state.map === map, state.groups[group].invalidationCount == invalidationCount else { return false }
        (state.groups[group].record, state.groups[group].isSuspect) = (record, false)
        state.groups[group].unreadable = unreadable
        return true
      }
      // Do not persist the record if a file was unreadable, so that the next start compares the group again.
      let kept = unreadable.count == 0 ? record : nil
      if isCurrent { index.change { map throws(SystemError) in try map.set(kept, ofGroups: [group]) } }
    }
  }

  /// Pauses in proportion to the preceding work, to leave the disk to other tasks. Only yields the thread while a task
  /// waits for this group or listings wait for the index.
  private mutating func pauseForOtherWork() async {
    if restFactor == 0 || index.comparisons.hasWaiters(group) || index.needsBuilding {
      if IOExecutor.isTimeSliceOver { await IOExecutor.pause() }
    } else {
      let pause = min(Instant.now.since(workBegan) * restFactor, Self.pauseMax)
      _ = await IOExecutor.current.wait(until: .after(pause))
    }
    workBegan = .now
  }
}
