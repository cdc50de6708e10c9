import KVCore
import KVLinux
import Synchronization

/// Rebuilding the index from the files.
extension ValueIndex {
  private static let batchEntries = 256

  /// What a file says of a key.
  typealias Reading = (key: Key, value: ListedValue)

  /// Fills the other table from the files and then looks at that one. `read` gives what the files of a directory say, some
  /// at a time, and adds what cannot be read. On the disk threads.
  func build(
    _ read: (
      _ shard: Int, _ unreadable: inout UnreadableFiles, _ take: ([Reading]) throws(SystemError) -> Void
    ) throws(SystemError) -> Void
  ) async throws(SystemError) {
    guard let place else { return }
    let opened = try openedMap(in: place)
    do throws(SystemError) {
      let table = try opened.map.change { change throws(SystemError) in
        let table = try opened.other(change)
        try change.empty(table)
        try change.empty(opened.touched)
        state.withLock { state in
          (state.isBuilding, state.isStale, state.shardCount) = (true, false, 0)
        }
        return table
      }
      var unreadable = UnreadableFiles()
      for shard in ValuePath.shards.indices {
        if Task.isCancelled { return state.withLock { ($0.isBuilding, $0.isStale) = (false, true) } }
        try read(shard, &unreadable) { readings throws(SystemError) in
          for start in stride(from: 0, to: readings.count, by: Self.batchEntries) {
            try take(readings[start..<min(start + Self.batchEntries, readings.count)], into: table, opened)
          }
        }
        state.withLock { $0.shardCount = shard + 1 }
        await IOExecutor.pause()
      }
      // No page of the new table may look whole that is not.
      if unreadable.hidesKeys { state.withLock { $0.unreadable = unreadable } }
      try finish(opened)
      state.withLock { $0.unreadable = unreadable }
    } catch {
      fail(.failed(reason: "\(error)"), opened)
      throw error
    }
  }

  /// The map, or a new one in the place of one that has failed. A reader that still has that one goes on with it: its files have
  /// no names any more. A change that goes into it meanwhile is not lost, for its file is looked at later.
  private func openedMap(in place: IndexPlace) throws(SystemError) -> IndexMap {
    let (map, isSound) = state.withLock { state in
      switch state.condition {
      case .missing, .usable: (state.map, true)
      case .broken, .failed: (state.map, false)
      }
    }
    if let map, isSound { return map }
    do throws(SystemError) {
      let new = try IndexMap(in: place, isNew: true)
      state.withLock { state in (state.map, state.condition, state.shardCount) = (new, .missing, 0) }
      return new
    } catch {
      fail(.failed(reason: "\(error)"), map)
      throw error
    }
  }

  private func take(
    _ readings: ArraySlice<Reading>, into table: OrderedMap.Table, _ opened: IndexMap
  ) throws(SystemError) {
    try opened.map.change { change throws(SystemError) in
      for (key, value) in readings
      where try change.value(of: IndexEntry.name(key.bytes), in: opened.touched) == nil {
        try Self.set(key.bytes, value, in: table, change)
      }
    }
  }

  private func finish(_ opened: IndexMap) throws(SystemError) {
    let failureCount = state.withLock { $0.failureCount }
    let isWhole = try opened.map.change { change throws(SystemError) in
      try change.empty(opened.touched)
      // A change that could not be written meanwhile has ended this.
      guard state.withLock({ $0.isBuilding }) else { return false }
      try opened.setCurrent(try opened.other(change), change)
      state.withLock { $0.isBuilding = false }
      return true
    }
    guard isWhole else { return }
    state.withLock { if $0.failureCount == failureCount { $0.condition = .usable } }
    // What the old one holds is given back.
    try opened.map.change { change throws(SystemError) in try change.empty(try opened.other(change)) }
  }
}
