import CLinux
import Glibc

/// Reads that are served from the page cache alone, and caching advice to the kernel.
extension File {
  /// Returns the bytes at the offsets if all of them are in the page cache, and nil otherwise (preadv2(2), RWF_NOWAIT).
  package func cachedBytes(_ offsets: Range<Int>) -> [UInt8]? {
    if offsets.isEmpty { return [] }
    // Even with RWF_NOWAIT, a cache miss starts a disk read, which blocks if the disk's queue is full.
    if hasAllCached(offsets) == false { return nil }
    return ThreadBuffer.withBytes { bytes in
      let count = bytes.withUnsafeMutableBytes { buffer in
        clinux_read_cached(
          descriptor.number, buffer.baseAddress, min(buffer.count, offsets.count), off_t(offsets.lowerBound))
      }
      return count == offsets.count ? [UInt8](copying: bytes.bytes.extracting(first: count)) : nil
    }
  }

  /// Whether the file is on a file system without a disk, such as tmpfs, so that all of it is always in memory.
  package var isInMemory: Bool { clinux_is_in_memory(descriptor.number) }

  /// Returns whether all bytes at the offsets are in the page cache (cachestat(2)), or nil if the kernel cannot report
  /// this, as before Linux 6.5.
  func hasAllCached(_ offsets: Range<Int>) -> Bool? {
    let pageBytes = Self.pageBytes
    let pageCount = (offsets.upperBound - 1) / pageBytes - offsets.lowerBound / pageBytes + 1
    let cachedCount = clinux_cached_pages(descriptor.number, off_t(offsets.lowerBound), off_t(offsets.count))
    return cachedCount < 0 ? nil : cachedCount >= pageCount
  }

  private static let pageBytes = Int(getpagesize())

  /// Returns whether the bytes at the offsets are in the page cache. Without cachestat(2), this is an estimate from
  /// samples at regular intervals and at the end, because checking every page (mincore(2)) would cost as much as
  /// sending it.
  package func isMostlyCached(_ offsets: Range<Int>) -> Bool {
    if hasAllCached(offsets) == false { return false }
    for offset in stride(from: offsets.lowerBound, to: offsets.upperBound, by: Self.cachedSampleBytes) {
      guard isCached(offset) else { return false }
    }
    return isCached(offsets.upperBound - 1)
  }

  private static let cachedSampleBytes = 512 << 10

  private func isCached(_ offset: Int) -> Bool {
    var byte: UInt8 = 0
    return clinux_read_cached(descriptor.number, &byte, 1, off_t(offset)) == 1
  }

  /// Evicts the file from the page cache, so that the next read comes from the disk (posix_fadvise(2)).
  ///
  /// Dirty pages stay cached. The call is only advice, so errors are ignored.
  package func dropCached() { _ = posix_fadvise(descriptor.number, 0, 0, POSIX_FADV_DONTNEED) }

  /// Evicts a range of the file from the page cache.
  package func dropCached(_ offsets: Range<Int>) {
    _ = posix_fadvise(descriptor.number, off_t(offsets.lowerBound), off_t(offsets.count), POSIX_FADV_DONTNEED)
  }

  /// Advises the kernel that the file will be read sequentially, which increases its read-ahead (posix_fadvise(2)).
  package func expectSequentialReading() { _ = posix_fadvise(descriptor.number, 0, 0, POSIX_FADV_SEQUENTIAL) }
}
