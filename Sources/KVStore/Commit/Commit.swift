import KVCluster
import KVCore
import KVHTTP
import KVLinux

/// How a staged value becomes its key's, and how a value goes.
///
/// The order of the steps is the store's promise: content and attribute are on the disk before the name is, and the name
/// before anyone is told.
/// fdatasync(2) would not do, as it need not cover the attribute. After a failed fsync(2) the store takes no changes until it is opened
/// anew, since a second one would report success for pages that the kernel has dropped.
extension StagedValue {
  /// What a commit came to.
  package struct Commit: Equatable, Sendable {
    /// What was recorded of the value.
    package let attribute: ValueAttribute
    /// Whether the key had no value before; nil if the client had asked for it before, and there it was.
    package let created: Bool?
  }

  /// Makes the value the key's, if the condition holds; durable before this returns.
  package mutating func commit(
    fields: ValueFields = ValueFields(), if condition: WriteCondition = .none
  ) async throws(StoreError) -> Commit {
    try store.checkWritable()
    var attribute = try describe(fields)
    try await syncContent()
    var outbidCount = 0
    while true {
      let place = try await store.makePlace(of: key)
      let outcome: Move
      do throws(StoreError) {
        outcome = try move(to: place, as: attribute, if: condition)
      } catch {
        try await store.awaitReason(of: error, key)
        guard case .outbid = error, outbidCount < Store.outbidMax else { throw error }
        outbidCount += 1
        attribute = try describe(fields)
        try await syncContent()
        continue
      }
      let commit: Commit
      switch outcome {
      case .placeGone: continue
      case .done(let created): commit = Commit(attribute: attribute, created: created)
      case .doneBefore(let present): commit = Commit(attribute: present, created: nil)
      }
      // Also what was there: the process that put it there may have died before.
      try await store.syncName(in: place, after: change, StoreError.init(writing:))
      // Its host removes the file that it had before, which was durable.
      if storedAtNanoseconds != nil, !store.syncs.isWanted { try store.syncAll() }
      return commit
    }
  }
}

extension Store {
  /// How often a commit makes its directories anew because a DEL took them away meanwhile.
  static let placeAttemptsMax = 16
  /// How often a value is given a higher ballot because rounds of before have outbid it.
  static let outbidMax = 16

  /// The directory that a key's value lies in, open.
  struct Place: ~Copyable {
    let path: ValuePath
    let directory: Directory
  }

  /// Removes a key's value, if the condition holds, durably; false if there was none. Only as long as this node decides
  /// about the key's group alone, as it has since the epoch.
  package func delete(
    _ key: Key, if condition: WriteCondition = .none, epoch: UInt64 = 0
  ) async throws(StoreError) -> Bool {
    try await perform { () async throws(StoreError) in try await removeFile(of: key, if: condition, epoch: epoch) }
  }

  private func removeFile(of key: Key, if condition: WriteCondition, epoch: UInt64) async throws(StoreError) -> Bool {
    try checkWritable()
    guard let place = try openPlace(of: key) else {
      guard gates.isAlone(key.slot.group, since: epoch) else { throw .shared }
      try condition.check(nil)
      return false
    }
    let replaced: Replaced
    do throws(StoreError) {
      replaced = try locks.withLock(for: key) { () throws(StoreError) in
        guard gates.isAlone(place.path.shardNumber, since: epoch) else { throw .shared }
        try check(condition, in: place)
        votes.forget(group: UInt8(place.path.shardNumber))
        let replaced = try replacing(key, in: place, newBytes: nil, StoreError.failed) { () throws(SystemError) in
          _ = try place.directory.removeFile(place.path.fileName)
        }
        index.note(key.bytes, nil)
        return replaced
      }
    } catch {
      try await awaitReason(of: error, key)
      throw error
    }
    defer { if let file = replaced.file { free(file) } }
    // Also where there was nothing: the process that took it away may not have synced that yet, or have died before.
    try await syncName(in: place, after: replaced.change, StoreError.failed)
    if replaced.existed { try pruneDirectories(of: place.path) }
    return replaced.existed
  }

  /// Opens the directory that a key's value would lie in, or nil if it is not there.
  func openPlace(of key: Key) throws(StoreError) -> Place? {
    assert(threads?.isCurrent ?? true, "a call that may block is made outside the store's threads")
    let path = ValuePath(key: key, slot: key.slot)
    let opened = try StoreError.reading { () throws(SystemError) in
      try dataDirectory.directory(at: path.directories[...])
    }
    guard let directory = opened else { return nil }
    return Place(path: path, directory: directory)
  }

  /// Opens the directory that a key's value is to lie in, after making it durably where it is missing.
  nonisolated(nonsending) func makePlace(of key: Key) async throws(StoreError) -> Place {
    let path = ValuePath(key: key, slot: key.slot)
    var attempts = 0
    while true {
      attempts += 1
      do throws(SystemError) {
        return Place(path: path, directory: try await makeDirectories(path.directories))
      } catch {
        // A DEL of another key took an emptied directory away in between.
        guard error.isAbsent, attempts < Self.placeAttemptsMax else { throw StoreError(writing: error) }
      }
    }
  }

  nonisolated(nonsending) private func makeDirectories(_ names: [String]) async throws(SystemError) -> Directory {
    var directory = try dataDirectory.values.makeAndOpen(names[0])
    for name in names.dropFirst() {
      let next = try directory.makeAndOpen(name)
      // Also where it was there already: the task that made it may not have synced it yet.
      try await syncs.sync(directory)
      directory = next
    }
    return directory
  }

  /// Makes a name in the directory durable, and resumes the readers that wait for the change.
  nonisolated(nonsending) func syncName(
    in place: borrowing Place, after change: PendingSyncs.Change?, _ failing: (SystemError) -> StoreError
  ) async throws(StoreError) {
    do throws(StoreError) {
      do throws(SystemError) { try await syncs.sync(place.directory) } catch { throw failing(error) }
      // Another's sync of the same directory may have failed meanwhile, and the kernel tells of that once.
      try checkWritable()
    } catch {
      if let change { pendingSyncs.fail(change, reason: error.reason) }
      throw error
    }
    if let change { pendingSyncs.end(change) }
  }

  /// What was recorded of a value that came with the same token, and is whole; nil if there is none.
  func repeated(_ request: RequestToken?, in place: borrowing Place) throws(StoreError) -> ValueAttribute? {
    guard let request else { return nil }
    do throws(SystemError) {
      guard let file = try place.directory.openFile(place.path.fileName),
        let attribute = try ValueAttribute.read(file), attribute.request == request, !attribute.isDeletion
      else { return nil }
      let status = try file.status()
      guard try Quarantine.markedName(file, status) == nil, try attribute.fits(file, status) else { return nil }
      return attribute
    } catch {
      throw .failed(error)
    }
  }

  /// Fails if what lies in the place is not as the condition demands.
  func check(_ condition: WriteCondition, in place: borrowing Place) throws(StoreError) {
    guard !condition.isEmpty, try repeated(condition.request, in: place) == nil else { return }
    do throws(StoreError) {
      try condition.check(try value(in: place)?.state)
    } catch {
      // What is there is not what was stored, so that no tag names it; it can still be replaced or removed.
      guard case .damaged = error else { throw error }
      try condition.check(ValueState(checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 0)))
    }
  }

  /// What a change has put something else in the place of.
  struct Replaced {
    /// Whether there was a value.
    let existed: Bool
    /// Its file, if it is large.
    let file: Handoff<File>?
    /// What readers wait for until the change is durable.
    let change: PendingSyncs.Change
  }

  /// Puts something else in the place of a key's value, and counts it.
  ///
  /// The kernel frees a file's space when its last name and its last descriptor are gone. For a large one that takes
  /// milliseconds, during which rename(2) holds up all other renames of the file system, and this the locks: so a large
  /// file is left open. Where commits are asynchronous every file is: blocks that are free may be written by others before a
  /// power cut gives the file its name back.
  func replacing(
    _ key: Key, in place: borrowing Place, newBytes: Int?, _ failing: (SystemError) -> StoreError,
    _ change: () throws(SystemError) -> Void
  ) throws(StoreError) -> Replaced {
    let (shard, name) = (place.path.shardNumber, place.path.fileName)
    var old: Handoff<File>?
    usage.beginChange(shard: shard)
    let pending = pendingSyncs.begin(key)
    do throws(StoreError) {
      let oldSize = try changing(key) { () throws(StoreError) in
        try withDirectoryLock(place, failing) { () throws(SystemError) in
          let oldSize = try place.directory.size(of: name, mayBePacked: mayHavePacked)
          if let oldSize, oldSize.valueBytes >= keptOpenBytesMin, let file = try? place.directory.openFile(name) {
            old = Handoff(file)
          }
          try change()
          return oldSize
        }
      }
      usage.endChange(shard: shard, from: oldSize?.valueBytes, saving: oldSize?.savedBytes ?? 0, to: newBytes)
      return Replaced(existed: oldSize != nil, file: old, change: pending)
    } catch {
      pendingSyncs.cancel(pending)
      usage.endChange(shard: shard, from: nil, to: nil)
      throw error
    }
  }

  /// Runs a call while no check or packer exchanges a file of the directory: it would take what the call puts there, or leave
  /// a file that says what was recorded before.
  ///
  /// A check needs a moment for that. Once one has stood still in there, none in the shard is waited for again until a
  /// lock is had, so that not every request waits its second.
  func withDirectoryLock<Result>(
    _ place: borrowing Place, _ failing: (SystemError) -> StoreError, _ call: () throws(SystemError) -> Result
  ) throws(StoreError) -> Result {
    let wasLocked = isLocked(shard: place.path.shardNumber)
    let result: Result?
    do throws(SystemError) {
      result = try place.directory.withSharedLock(waiting: !wasLocked, call)
    } catch {
      throw failing(error)
    }
    noteLock(shard: place.path.shardNumber, isHeld: result == nil)
    guard let result else {
      throw .locked(directory: "values/\(place.path.directories.joined(separator: "/"))")
    }
    return result
  }

  /// Takes away directories of a long key that are empty now, innermost first.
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
}
