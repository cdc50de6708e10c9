import KVCore
import KVLinux
import Synchronization

/// What a process takes over from the last one, and leaves to the next.
extension ValueIndex {
  /// A damaged map can end the process. So after a kill, the index is only trusted again once it has worked for so long.
  private static let probation = Geometry.period(seconds: 3600)

  var isOnProbation: Bool { state.withLock { $0.probationEnd.map { Instant.now < $0 } ?? false } }

  /// Goes on with the index of a process that was stopped, killed or at rest. After a power cut amid changes there is no telling what
  /// is in its map.
  func open(in place: IndexPlace) throws(SystemError) {
    let remains = try ChangingKeys.takeRemains(in: place)
    let clean = try cleanMark?.takeRemains()
    if let changed = clean?.changedGroups ?? remains?.changedGroups, (try? resume(in: place, without: changed)) == true
    {
      if clean?.isOfStop != true { state.withLock { $0.probationEnd = .after(Self.probation) } }
      for key in remains?.keys ?? [] { note(key) }
    } else {
      try begin(in: place)
    }
  }

  /// Goes on with the map of the last process, except for some groups. False if it has no other group.
  private func resume(in place: IndexPlace, without changed: [Int]) throws(SystemError) -> Bool {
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
        if !savedNames.contains(shard) { state.groups[number].unsavedCount = ValueIndex.allUnsaved }
      }
    }
    return true
  }

  /// Begins with an empty map.
  private func begin(in place: IndexPlace) throws(SystemError) {
    let map = try IndexMap(in: place, isNew: true)
    try? place.beginAudit()
    try? place.noteAudited()
    state.withLock { ($0.condition, $0.probationEnd) = (.open(map), .now) }
  }

  /// Replaces a map that has failed. A reader that still has that one goes on with it: its file has no name any more.
  func mend() throws(SystemError) {
    try writing.withLock { _ throws(SystemError) in
      guard let place, failure != nil else { return }
      do throws(SystemError) { try begin(in: place) } catch {
        state.withLock { $0.condition = .failed(reason: "\(error)") }
        throw error
      }
    }
  }

  /// Lets the next start use the index. No change may be noted and unwritten.
  func close() {
    let map = state.withLock { state in
      defer { state.condition = .closed }
      return state.map
    }
    guard let map, let cleanMark else { return }
    do throws(SystemError) {
      try changing?.abandon()
      // A mark from a time of rest would pass for a crash.
      try cleanMark.beginChange()
      cleanMark.endChange()
    } catch {
      return
    }
    if let changeCount = cleanMark.unmarkedChangeCount { markClean(map, changeCount: changeCount, isStop: true) }
  }

  /// Syncs a map that has so many changes. If the mark cannot be written, the next start may have to rebuild the index.
  func markClean(_ map: IndexMap, changeCount: Int, isStop: Bool) {
    // After a failure the kernel has dropped the pages, and a second sync would report success.
    do throws(SystemError) { try map.map.sync() } catch { return fail(.broken(reason: "\(error)"), map) }
    try? cleanMark?.write(changeCount: changeCount, isStop: isStop)
  }
}
