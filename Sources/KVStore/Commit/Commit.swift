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
    var attempts = 0
    while true {
      attempts += 1
      let place = try await store.makePlace(of: key)
      let commit: Commit
      let change: KeyChange
      do throws(StoreError) {
        (commit, change) = try move(to: place, as: attribute, if: condition)
      } catch {
        // A DEL of another key took the emptied directory away.
        if case .failed(let failure) = error, failure.isAbsent, attempts < Store.placeAttemptsMax { continue }
        try await store.awaitReason(of: error, key)
        guard case .outbid = error, outbidCount < Store.outbidMax else { throw error }
        outbidCount += 1
        attribute = try describe(fields)
        try await syncContent()
        continue
      }
      try await store.makeDurable(change, in: place)
      // Its host removes the file that it had before, which was durable.
      if storedAtNanoseconds != nil, !store.syncs.isWanted { try store.syncAll() }
      return commit
    }
  }

  /// Gives the file its name in the place, if the condition holds and the client has not stored it before.
  private mutating func move(
    to place: borrowing Store.Place, as attribute: ValueAttribute, if condition: WriteCondition
  ) throws(StoreError) -> (Commit, KeyChange) {
    var earlier: ValueAttribute?
    let made = try store.change(key, in: place, for: .client(epoch: epoch, ballot: attribute.ballot)) {
      () throws(StoreError) in
      earlier = try store.repeated(attribute.request, in: place)
      guard earlier == nil else { return nil }
      try store.check(condition, in: place)
      return .replace(staged: name, listed: listed)
    }
    if var change = made {
      leave(replacing: change.oldFile.take())
      return (Commit(attribute: attribute, created: !change.existed), change)
    }
    guard let earlier, earlier.checksum == attribute.checksum, earlier.valueBytes == attribute.valueBytes else {
      throw .repeatedOtherwise
    }
    // Its name is synced all the same: the process that put it there may have died before.
    return (Commit(attribute: earlier, created: nil), KeyChange())
  }
}

extension Store {
  /// How often a commit makes its directories anew because a DEL took them away meanwhile.
  static let placeAttemptsMax = 16
  /// How often a value is given a higher ballot because rounds of before have outbid it.
  static let outbidMax = 16

  /// The directory that a key's value lies in, open.
  struct Place: ~Copyable {
    let key: Key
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
    let removal: KeyChange?
    do throws(StoreError) {
      removal = try change(key, in: place, for: .client(epoch: epoch, ballot: nil)) { () throws(StoreError) in
        try check(condition, in: place)
        return .remove
      }
    } catch {
      try await awaitReason(of: error, key)
      throw error
    }
    guard let removal else { preconditionFailure("a removal is made whatever lies there") }
    // Also where there was nothing: the process that took it away may not have synced that yet, or have died before.
    try await makeDurable(removal, in: place)
    if removal.existed { try pruneDirectories(of: place.path) }
    return removal.existed
  }

  /// Opens the directory that a key's value would lie in, or nil if it is not there.
  func openPlace(of key: Key) throws(StoreError) -> Place? {
    assert(threads?.isCurrent ?? true, "a call that may block is made outside the store's threads")
    let path = ValuePath(key: key, slot: key.slot)
    let opened = try StoreError.reading { () throws(SystemError) in
      try dataDirectory.directory(at: path.directories[...])
    }
    guard let directory = opened else { return nil }
    return Place(key: key, path: path, directory: directory)
  }

  /// Opens the directory that a key's value is to lie in, after making it durably where it is missing.
  nonisolated(nonsending) func makePlace(of key: Key) async throws(StoreError) -> Place {
    let path = ValuePath(key: key, slot: key.slot)
    var attempts = 0
    while true {
      attempts += 1
      do throws(SystemError) {
        return Place(key: key, path: path, directory: try await makeDirectories(path.directories))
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
