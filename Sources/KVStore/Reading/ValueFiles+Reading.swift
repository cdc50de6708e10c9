import KVCore
import KVLinux
import Synchronization

/// Reading values, either from the disk or without blocking from what is cached in memory.
extension ValueFiles {
  /// How often a value was found damaged when it was opened.
  package var damagedCount: Int { damagedReadCounter.load(ordering: .relaxed) }

  /// Opens a key's value for reading. Returns nil if there is none. A value that is later overwritten or deleted stays
  /// readable for the requests that have opened it.
  package func open(_ key: Key) throws(StoreError) -> StoredValue? {
    let changeStamp = valueFileCache.changeStamp(of: key)
    guard let place = try openPlace(of: key), let value = try value(in: place) else { return nil }
    guard valueFileCache.isUnchanged(since: changeStamp) else {
      // The key has changed meanwhile, so the fields may not match the attribute that was read before them. Read again
      // under the lock.
      return try locks.withLock(for: key) { () throws(StoreError) in Handoff(try self.value(in: place)) }.take()
    }
    valueFileCache.keep(value.record, of: key, since: changeStamp)
    return value
  }

  /// Opens the value in `place`. Returns nil if there is no file, or if the file is not a value.
  func value(in place: borrowing Place) throws(StoreError) -> StoredValue? {
    try notingFailure(of: place.key) { () throws(StoreError) in try openValue(in: place) }
  }

  private func openValue(in place: borrowing Place) throws(StoreError) -> StoredValue? {
    let opened = try StoreError.reading { () throws(SystemError) in
      try place.directory.openFile(place.path.fileName)
    }
    guard let file = opened else { return nil }
    let status: File.Status
    do throws(SystemError) { status = try file.status() } catch { throw .failed(error) }
    guard status.isRegular else { return nil }
    do throws(StoreError) {
      return try StoredValue.read(file, status, of: place.key)
    } catch {
      if case .damaged = error { damagedReadCounter.add(1, ordering: .relaxed) }
      throw error
    }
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

  /// Returns the head of each key's value, with nil for a value that is absent or cannot be read.
  package func heads(of keys: [Key]) async -> [ValueHead?] {
    await perform { keys.map { key in try? open(key)?.head } }
  }

  /// Throws if a key's file cannot be opened or its metadata shows damage. Does not verify the checksum.
  package func checkReadable(_ key: Key) async throws(StoreError) {
    try await perform { () throws(StoreError) in _ = try open(key) }
  }

  /// Opens a value if that takes no disk I/O and the value is durable. Nil does not mean that there is no value.
  package func openCached(_ key: Key) -> StoredValue? {
    guard valueFileCache.contains(key) else { return nil }
    let path = ValuePath(key: key, slot: key.slot)
    guard let file = dataDirectory.values.openCachedFile(path.directories + [path.fileName]),
      let status = try? file.status(), let record = valueFileCache.record(of: key, status), !pendingSyncs.contains(key)
    else { return nil }
    return StoredValue(file, record, of: key)
  }

  /// Returns the durable head of a blob that the key's owners have just agreed on, if it is cached. The file is not
  /// looked up again, because this disk's vote has done that. Nil does not mean that there is no value.
  package func cachedHead(of key: Key, chosen blob: BlobID) -> ValueHead? {
    guard let head = valueFileCache.head(of: key, blob), !pendingSyncs.contains(key) else { return nil }
    return head
  }

  /// Returns a small value that `keepOpen` has kept open, if it is unchanged. Nil does not mean that there is no value.
  package func cachedOpenValue(_ key: Key) -> OpenValue? { valueFileCache.openValue(of: key) }

  /// Returns a whole value of at most `bytesMax` bytes, if that needs no disk I/O. Nil does not mean that there is no
  /// value.
  package func readCached(_ key: Key, bytesMax: Int) -> (head: ValueHead, bytes: [UInt8])? {
    if let kept = cachedOpenValue(key) {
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

  /// Keeps a small value open after a read, to speed up further reads.
  package func keepOpen(_ value: consuming StoredValue, of key: Key, openedAt nanoseconds: Int64) {
    valueFileCache.keepOpen(value, of: key, openedAt: nanoseconds)
  }
}
