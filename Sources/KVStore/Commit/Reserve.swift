import KVCore
import KVLinux

/// The bytes and inodes that values must leave free on a disk, and the capacity that remains above this reserve.
package final class Reserve: Sendable {
  private let dataDirectory: DataDirectory
  private let features: StoreFeatures
  private let cache: ValueCache
  package let minimumFree: DiskAmount

  init(_ dataDirectory: DataDirectory, _ features: StoreFeatures, _ cache: ValueCache, minimumFree: DiskAmount) {
    (self.dataDirectory, self.features, self.cache) = (dataDirectory, features, cache)
    self.minimumFree = minimumFree
  }

  /// Returns the space of the file system that holds the values. Space used by the cache counts as free.
  package func space() throws(SystemError) -> Directory.Space {
    var space = try dataDirectory.values.space()
    space.freeBytes = min(space.freeBytes + cache.counts.bytes, space.totalBytes)
    return space
  }

  /// Returns whether the free inodes are below the reserve. A store without copies or versions writes no tombstones or
  /// marks, so it needs no inode reserve.
  func lacksInodes(_ space: Directory.Space) -> Bool {
    space.freeInodes < space.reservedInodes && (features.isReplicated || features.mayHaveVersions)
  }

  /// Throws if a value of this size would use reserved bytes or inodes.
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

  /// Returns how many bytes can be stored before the reserve is reached.
  package func availableBytes(in space: Directory.Space) -> Int {
    lacksInodes(space) ? 0 : max(0, space.freeBytes - minimumFree.bytes(filesystemBytes: space.totalBytes))
  }
}

extension Directory.Space {
  /// The inodes that values must leave free. A deletion needs one for its tombstone, and an owner with a full disk
  /// needs some for its `SharedMarks`.
  var reservedInodes: Int { min(totalInodes / 16, 1 << 16) }

  /// Whether a mark may use an inode. Marks must leave a few inodes for deletions, which free others.
  var hasInodeForMark: Bool { freeInodes >= min(reservedInodes / 4, 256) }
}
