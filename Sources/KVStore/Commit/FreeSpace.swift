import KVCluster
import KVCore
import KVLinux
import Synchronization

/// Whether a value fits on the disk, and what gives way to it.
extension Store {
  /// Fails if the disk takes no value of so many bytes, nor will once what was replaced before is gone from it.
  package func checkRoom(for byteCount: Int, of key: Key? = nil) async throws(StoreError) {
    try checkWritable()
    if key?.mayUseReserve == true || (try? checkSpace(for: byteCount)) != nil { return }
    try await perform { () throws(StoreError) in try awaitSpace(for: byteCount) }
  }

  /// Why a value of so many bytes does not fit; nil if it does, or the disk has another fault.
  package func lackOfRoom(for byteCount: Int) async -> String? {
    do throws(StoreError) { try await checkRoom(for: byteCount) } catch {
      if case .full = error { return error.reason }
    }
    return nil
  }

  /// How many bytes of values fit above the reserve; nil if not even an empty one does, or the disk does not say.
  package func roomBytes() async -> Int? {
    await perform { (try? space()).map(room(in:)).flatMap { $0 > 0 ? $0 : nil } }
  }

  /// The space of the file system with the values. What the cache takes counts as free.
  package func space() throws(SystemError) -> Directory.Space {
    var space = try dataDirectory.values.space()
    space.freeBytes = min(space.freeBytes + cache.counts.bytes, space.totalBytes)
    return space
  }

  /// A store without tombstones and marks needs no reserve.
  func lacksInodes(_ space: Directory.Space) -> Bool {
    space.freeInodes < space.reservedInodes && (hasCopies.load(ordering: .relaxed) || mayHaveVersions)
  }

  /// Fails if a value of so many bytes would eat into the reserve.
  package func checkSpace(for byteCount: Int) throws(StoreError) {
    let space = try StoreError.reading { () throws(SystemError) in try dataDirectory.values.space() }
    if lacksInodes(space) {
      throw .full(detail: "no space: \(space.freeInodes) inodes are free, \(space.reservedInodes) are reserved")
    }
    let reserve = minimumFree.bytes(filesystemBytes: space.totalBytes)
    guard space.freeBytes - byteCount < reserve else { return }
    let wanted = byteCount == 0 ? "" : ", \(byteCount) more are needed"
    throw .full(detail: "no space: \(space.freeBytes) bytes are free\(wanted), \(reserve) are reserved (MinFree=)")
  }

  /// The same once what was replaced before takes none any more, and the cache has given way. On the disk threads.
  func awaitSpace(for byteCount: Int) throws(StoreError) {
    do throws(StoreError) { return try checkSpace(for: byteCount) } catch {
      guard case .full = error else { throw error }
    }
    closer?.finish()
    try makeSpace(for: byteCount)
  }

  /// Removes cached values until so many bytes fit. A value that would not fit without any costs none.
  func makeSpace(for byteCount: Int) throws(StoreError) {
    while true {
      do throws(StoreError) { return try checkSpace(for: byteCount) } catch {
        cacheFiles.load()
        // Under the lock no file is counted out whose space is not yet free.
        let couldFit = cache.changing.withLock { _ in (try? checkSpace(for: byteCount - cache.counts.bytes)) != nil }
        guard couldFit || byteCount == 0 || (try? space()).map(lacksInodes) == true, cacheFiles.shrink() else {
          return try checkSpace(for: byteCount)
        }
      }
    }
  }

  /// Runs a call that needs blocks or an inode. If the disk is full, it is repeated once replaced values and the cache are gone.
  func freeingSpace<Result: ~Copyable>(_ call: () throws(SystemError) -> Result) throws(StoreError) -> Result {
    try StoreError.writing { () throws(SystemError) in
      do throws(SystemError) { return try call() } catch {
        guard error.isDiskFull else { throw error }
        closer?.finish()
        while cacheFiles.shrink() {}
        return try call()
      }
    }
  }
}

extension Directory.Space {
  /// A deletion needs an inode for its tombstone, and a full owner some for its `SharedMarks`.
  var reservedInodes: Int { min(totalInodes / 16, 1 << 16) }

  /// Marks must leave a few for deletions, which free others.
  var hasInodeForMark: Bool { freeInodes >= min(reservedInodes / 4, 256) }
}

extension Key {
  /// A full cluster must be able to revoke a key, and to free room by a rule. Their record is one value of 1 MiB at most.
  var mayUseReserve: Bool { self == SettingsVersion.key }
}
