import KVCore
import KVLinux
import Synchronization

/// Access to the files below `values/`. It locates and opens a key's file, and holds this process's per-key state:
/// locks, pending syncs, cached metadata and read failures.
package final class ValueFiles: Sendable {
  /// The maximum number of attempts to create a key's directories, which a concurrent DELETE may remove.
  static let placeAttemptsMax = 16

  /// The open directory that holds, or would hold, a key's file.
  struct Place: ~Copyable {
    let key: Key
    let path: ValuePath
    let directory: Directory
  }

  let dataDirectory: DataDirectory
  let syncs: Syncs
  /// The cache of the metadata that readers have read from files.
  let valueFileCache: ValueFileCache
  let threads: StoreThreads?
  package let readFailures = ReadFailures()
  /// The changes that are visible to readers but may not be durable yet.
  let pendingSyncs = PendingSyncs()
  let locks = CommitLocks()
  let damagedReadCounter = Atomic(0)

  init(_ dataDirectory: DataDirectory, _ syncs: Syncs, _ knownValues: ValueFileCache, threads: StoreThreads?) {
    (self.dataDirectory, self.syncs, self.valueFileCache) = (dataDirectory, syncs, knownValues)
    self.threads = threads
  }

  /// Runs work that may block on the disk, on the store's threads.
  func perform<Outcome, Failure>(_ work: () async throws(Failure) -> Outcome) async throws(Failure) -> Outcome {
    try await threads.perform(work)
  }

  /// Opens the directory that would hold a key's file. Returns nil if the directory does not exist.
  func openPlace(of key: Key) throws(StoreError) -> Place? {
    assert(threads?.isCurrent ?? true, "a call that may block is made outside the store's threads")
    let path = ValuePath(key: key, slot: key.slot)
    let opened = try StoreError.reading { () throws(SystemError) in
      try dataDirectory.directory(at: path.directories[...])
    }
    guard let directory = opened else { return nil }
    return Place(key: key, path: path, directory: directory)
  }

  /// Opens the directory for a key's file, and durably creates it if it is missing.
  nonisolated(nonsending) func makePlace(of key: Key) async throws(StoreError) -> Place {
    let path = ValuePath(key: key, slot: key.slot)
    var attempts = 0
    while true {
      attempts += 1
      do throws(SystemError) {
        return Place(key: key, path: path, directory: try await makeDirectories(path.directories))
      } catch {
        // A DELETE of another key removed an empty directory in the meantime.
        guard error.isAbsent, attempts < Self.placeAttemptsMax else { throw StoreError(writing: error) }
      }
    }
  }

  nonisolated(nonsending) private func makeDirectories(_ names: [String]) async throws(SystemError) -> Directory {
    var directory = try dataDirectory.values.makeAndOpen(names[0])
    for name in names.dropFirst() {
      let next = try directory.makeAndOpen(name)
      // Sync even if the directory already existed, because the task that created it may not have synced it yet.
      try await syncs.sync(directory)
      directory = next
    }
    return directory
  }

  /// Removes the directories of a long key that are now empty, innermost first.
  func pruneDirectories(of path: ValuePath) throws(StoreError) {
    do throws(SystemError) {
      for depth in stride(from: path.directories.count - 1, to: 0, by: -1) {
        guard let parent = try dataDirectory.directory(at: path.directories[..<depth]) else { return }
        guard try parent.removeDirectory(path.directories[depth]) else { return }
      }
    } catch {
      throw .failed(error)
    }
  }

  func walkKeys(of group: Int, where isWanted: (Slot) -> Bool) throws(SystemError) -> [Key] {
    var keys: [Key] = []
    var walk = try Walk(values: dataDirectory.values, shard: ValuePath.shards[group])
    while let entry = walk.next() {
      switch entry {
      case .value(let key, _, _):
        let slot = key.slot
        if slot.group == group, isWanted(slot) { keys.append(key) }
      case .stray: continue
      // Skipping the entry would silently omit keys of the group.
      case .unreadable(let path, let error): throw error.addingPath(path)
      }
    }
    return keys.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
  }
}
