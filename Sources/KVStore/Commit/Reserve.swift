import KVCore
import KVLinux

/// The bytes and inodes that values must leave free on a disk, and the room above them.
package final class Reserve: Sendable {
  private let dataDirectory: DataDirectory
  private let features: StoreFeatures
  private let cache: ValueCache
  package let minimumFree: DiskAmount

  init(_ dataDirectory: DataDirectory, _ features: StoreFeatures, _ cache: ValueCache, minimumFree: DiskAmount) {
    (self.dataDirectory, self.features, self.cache) = (dataDirectory, features, cache)
    self.minimumFree = minimumFree
  }

  /// The space of the file system with the values. What the cache takes counts as free.
  package func space() throws(SystemError) -> Directory.Space {
    var space = try dataDirectory.values.space()
    space.freeBytes = min(space.freeBytes + cache.counts.bytes, space.totalBytes)
    return space
  }

  /// A store without tombstones and marks needs no reserve.
  func lacksInodes(_ space: Directory.Space) -> Bool {
    space.freeInodes < space.reservedInodes && (features.hasCopies || features.mayHaveVersions)
  }

  /// Fails if a value of so many bytes would eat into the reserve.
  func checkSpace(for byteCount: Int) throws(StoreError) {
    let space = try StoreError.reading { () throws(SystemError) in try dataDirectory.values.space() }
    if lacksInodes(space) {
      throw .full(detail: "no space: \(space.freeInodes) inodes are free, \(space.reservedInodes) are reserved")
    }
    let reserve = minimumFree.bytes(filesystemBytes: space.totalBytes)
    guard space.freeBytes - byteCount < reserve else { return }
    let wanted = byteCount == 0 ? "" : ", \(byteCount) more are needed"
    throw .full(detail: "no space: \(space.freeBytes) bytes are free\(wanted), \(reserve) are reserved (MinFree=)")
  }

  /// How many bytes can be stored before the reserve is reached.
  package func room(in space: Directory.Space) -> Int {
    lacksInodes(space) ? 0 : max(0, space.freeBytes - minimumFree.bytes(filesystemBytes: space.totalBytes))
  }
}

extension Directory.Space {
  /// A deletion needs an inode for its tombstone, and a full owner some for its `SharedMarks`.
  var reservedInodes: Int { min(totalInodes / 16, 1 << 16) }

  /// Marks must leave a few for deletions, which free others.
  var hasInodeForMark: Bool { freeInodes >= min(reservedInodes / 4, 256) }
}
