import KVCore
import KVLinux

/// Reading values: from the disk, or at once from what is in memory.
extension Store {
  /// Opens a key's value for reading, or nil if there is none. An overwritten or deleted value stays
  /// readable for the requests that have opened it.
  package func open(_ key: Key) throws(StoreError) -> StoredValue? {
    let changeStamp = knownValues.changeStamp(of: key)
    guard let place = try openPlace(of: key), let value = try value(in: place) else { return nil }
    guard knownValues.isUnchanged(since: changeStamp) else {
      // Fields that have changed meanwhile may not go with the time that was read before them.
      return try locks.withLock(for: key) { () throws(StoreError) in Handoff(try self.value(in: place)) }.take()
    }
    knownValues.keep(value.record, of: key, since: changeStamp)
    return value
  }

  /// Runs a call that reads a key's file, and records its error in `readFailures`.
  package func notingFailure<Result: ~Copyable>(of key: Key?, _ read: () throws(StoreError) -> Result)
    throws(StoreError) -> Result
  {
    do throws(StoreError) { return try read() } catch {
      readFailures.note(error, of: key)
      throw error
    }
  }

  /// What is known of the keys' values; nil for one that is absent or cannot be read.
  package func heads(of keys: [Key]) async -> [ValueHead?] {
    await perform { keys.map { key in try? open(key)?.head } }
  }

  /// Fails if a key's file is damaged or cannot be read.
  package func checkReadable(_ key: Key) async throws(StoreError) {
    try await perform { () throws(StoreError) in _ = try open(key) }
  }

  /// A page of the values of the keys that `isOwn` lets through.
  package func page(_ request: ListRequest, isOwn: (Key) -> Bool) async throws(ValueIndex.Unusable) -> ListPage {
    try await perform { () throws(ValueIndex.Unusable) in try indexPage(request, isOwn: isOwn) }
  }

  /// The same on this thread.
  func indexPage(_ request: ListRequest, isOwn: (Key) -> Bool) throws(ValueIndex.Unusable) -> ListPage {
    indexer.update()
    return try index.page(request, isOwn: isOwn)
  }

  /// `open` that waits until what it finds is durable. Inside a transfer.
  package func openDurable(_ key: Key) async throws(StoreError) -> StoredValue? {
    let value = try open(key)
    if value == nil { audit.noteAbsence(of: key) }
    try await pendingSyncs.wait(for: key)
    return value
  }

  /// Opens a value if that takes no disk I/O and the value is durable. Nil does not mean that there is no value.
  package func openCached(_ key: Key) -> StoredValue? {
    guard knownValues.contains(key) else { return nil }
    let path = ValuePath(key: key, slot: key.slot)
    guard let file = dataDirectory.values.openCachedFile(path.directories + [path.fileName]),
      let status = try? file.status(), let record = knownValues.record(of: key, status), !pendingSyncs.contains(key)
    else { return nil }
    return StoredValue(file, record, of: key)
  }

  /// A small value that was read before, as `keepOpen` has it, and is still the same. Nil says nothing.
  package func openAgain(_ key: Key) -> OpenValue? { knownValues.openValue(of: key) }

  /// All of a value that has so many bytes at most, where that takes no disk. Nil says nothing.
  package func readCached(_ key: Key, bytesMax: Int) -> (head: ValueHead, bytes: [UInt8])? {
    if let kept = openAgain(key) {
      let (head, offsets) = (kept.prepared.head, 0..<kept.prepared.head.byteCount)
      guard offsets.count <= bytesMax else { return nil }
      return (kept.prepared.bytes(offsets) ?? kept.value.cachedBytes(offsets)).map { (head, $0) }
    }
    let openedAtNanoseconds = Instant.wallNanoseconds
    guard let opened = openCached(key), opened.head.byteCount <= bytesMax,
      let bytes = opened.cachedBytes(0..<opened.head.byteCount)
    else { return nil }
    let head = opened.head
    keepOpen(opened, of: key, openedAt: openedAtNanoseconds)
    return (head, bytes)
  }

  /// Keeps what was read for the client that asks for it again, if it is small.
  package func keepOpen(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    knownValues.keepOpen(value, of: key, openedAt: nanoseconds)
  }
}
