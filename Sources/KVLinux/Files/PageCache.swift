import CLinux
import Glibc

/// Reads that take no disk, and advice to the kernel about a file's pages.
extension File {
  /// The same if the page cache has all of them, else nil (preadv2(2), RWF_NOWAIT).
  package func cachedBytes(_ offsets: Range<Int>) -> [UInt8]? {
    if offsets.isEmpty { return [] }
    // To look for what is not there begins a read, and that waits if the disk has too much to do.
    if hasAllCached(offsets) == false { return nil }
    return ThreadBuffer.withBytes { bytes in
      let count = bytes.withUnsafeMutableBytes { buffer in
        clinux_read_cached(
          descriptor.number, buffer.baseAddress, min(buffer.count, offsets.count), off_t(offsets.lowerBound))
      }
      return count == offsets.count ? [UInt8](copying: bytes.bytes.extracting(first: count)) : nil
    }
  }

  /// Whether it lies in a file system that has no disk: then all of it is in memory at all times.
  package var isInMemory: Bool { clinux_is_in_memory(descriptor.number) }

  /// Whether the page cache has all the bytes at the offsets (cachestat(2)). Nil if the kernel does not tell, as before
  /// Linux 6.5.
  func hasAllCached(_ offsets: Range<Int>) -> Bool? {
    let pageBytes = Self.pageBytes
    let pageCount = (offsets.upperBound - 1) / pageBytes - offsets.lowerBound / pageBytes + 1
    let cachedCount = clinux_cached_pages(descriptor.number, off_t(offsets.lowerBound), off_t(offsets.count))
    return cachedCount < 0 ? nil : cachedCount >= pageCount
  }

  private static let pageBytes = Int(getpagesize())

  /// Whether the page cache has the bytes at the offsets, or seems to, where the kernel does not tell: then it has them here
  /// and there, and at the end. To look at every page (mincore(2)) would cost as much as to send it.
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

  /// Drops what the kernel holds of the file in memory, so that the next read is of the disk (posix_fadvise(2)).
  ///
  /// What is not written back yet stays; the call is advice, so nothing is reported.
  package func dropCached() { _ = posix_fadvise(descriptor.number, 0, 0, POSIX_FADV_DONTNEED) }

  /// `dropCached` of a part of the file.
  package func dropCached(_ offsets: Range<Int>) {
    _ = posix_fadvise(descriptor.number, off_t(offsets.lowerBound), off_t(offsets.count), POSIX_FADV_DONTNEED)
  }

  /// Has the kernel read further ahead, for a file that is read from front to back (posix_fadvise(2)).
  package func expectSequentialReading() { _ = posix_fadvise(descriptor.number, 0, 0, POSIX_FADV_SEQUENTIAL) }
}
