import KVCore
import KVLinux
import Synchronization

/// Opening the index that the previous process has left, and closing it for the next process.
extension ValueIndex {
  /// How long a reused index must work after a crash before it is trusted across another one. The reason is that a
  /// damaged map can itself crash the process.
  private static let probation = Geometry.period(seconds: 3600)

  var isOnProbation: Bool { state.withLock { $0.probationEnd.map { Instant.now < $0 } ?? false } }

  /// Reuses the index if the previous process stopped cleanly, was killed, or was idle. Otherwise starts an empty
  /// index, because the map's content is unknown after a power cut during changes.
  func open(in place: IndexLocation) throws(SystemError) {
    let remains = try ChangingKeys.recoverState(in: place)
    let clean = try cleanMark?.recoverState()
    if let changed = clean?.changedGroups ?? remains?.changedGroups, (try? resume(in: place, without: changed)) == true
    {
      if clean?.isOfStop != true { state.withLock { $0.probationEnd = .after(Self.probation) } }
      for key in remains?.keys ?? [] { note(key) }
    } else {
      try begin(in: place)
    }
  }

  /// Reuses the previous process's map, except for the `changed` groups. Returns false if the map has no other complete
  /// group.
  private func resume(in place: IndexLocation, without changed: [Int]) throws(SystemError) -> Bool {
    let map = try IndexMap(in: place, isNew: false)
    try map.set(nil, ofGroups: changed)
    var records: [Int: GroupRecord] = [:]
    try map.forEach(in: map.groups, prefix: []) { (name, record: GroupRecord) in
      records[Int(name[0])] = record
      return true
    }
    guard !records.isEmpty else { return false }
    let savedNames = Set((try? place.directory.directory(SavedListing.directoryName)?.names()) ?? [])
    state.withLock { state in
      state.condition = .open(map)
      for (number, shard) in ValuePath.shards.enumerated() {
        state.groups[number].record = records[number]
        state.groups[number].isRearranged = changed.contains(number)
        if !savedNames.contains(shard) { state.groups[number].unsavedCount = ValueIndex.unsavedCountForcingSave }
      }
    }
    return true
  }

  /// Creates an empty map.
  private func begin(in place: IndexLocation) throws(SystemError) {
    let map = try IndexMap(in: place, isNew: true)
    try? place.beginAudit()
    try? place.noteAudited()
    state.withLock { ($0.condition, $0.probationEnd) = (.open(map), .now) }
  }

  /// Replaces a failed map with an empty one. A reader that still holds the old map can continue, because its file is
  /// only unlinked.
  func replaceFailedMap() throws(SystemError) {
    try writeLock.withLock { _ throws(SystemError) in
      guard let place, failure != nil else { return }
      do throws(SystemError) { try begin(in: place) } catch {
        state.withLock { $0.condition = .failed(reason: "\(error)") }
        throw error
      }
    }
  }

  /// Closes the index and marks it clean, so that the next start can reuse it. All noted changes must already have been
  /// written.
  func close() {
    let map = state.withLock { state in
      defer { state.condition = .closed }
      return state.map
    }
    guard let map, let cleanMark else { return }
    do throws(SystemError) {
      try changingKeys?.abandon()
      // Remove any mark that was written while the store was idle, which the next start would read as a sign of a
      // crash.
      try cleanMark.beginChange()
      cleanMark.endChange()
    } catch {
      return
    }
    if let changeCount = cleanMark.unmarkedChangeCount { markClean(map, changeCount: changeCount, isStop: true) }
  }

  /// Syncs the map and writes the `CleanMark` for `changeCount` changes. If the mark cannot be written, the next start
  /// may have to rebuild the index.
  func markClean(_ map: IndexMap, changeCount: Int, isStop: Bool) {
    // Give up the map after a failed sync: the kernel has dropped the pages, and a second sync would report success.
    do throws(SystemError) { try map.map.sync() } catch { return fail(.broken(reason: "\(error)"), map) }
    try? cleanMark?.write(changeCount: changeCount, isStop: isStop)
  }
}
