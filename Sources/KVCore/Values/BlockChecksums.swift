/// The checksums of a value's blocks, which allow a range to be verified without reading the whole value. All blocks
/// except the last have the same size.
package struct BlockChecksums: Equatable, Sendable {
  private static let blockBytesMin = 1 << 20
  private static let countMax = 8192

  /// The length of the value.
  package let byteCount: Int
  package let blockBytes: Int
  /// The checksums of the leading blocks, in order. Later blocks may have none yet.
  package var checksums: [ValueChecksum] = []

  /// Chooses the block size for a value of the given length. The list of checksums starts empty.
  ///
  /// A block is 1 MiB (`blockBytesMin`), or 1/8192 of the value (`countMax`) if that is larger. Copying a range reads
  /// at most two extra blocks.
  package init(byteCount: Int) {
    (self.byteCount, blockBytes) = (byteCount, max(Self.blockBytesMin, (byteCount - 1) / Self.countMax + 1))
  }

  /// Treats the whole value as one block. If `checksum` is nil, nothing is verified.
  package init(whole checksum: ValueChecksum?, byteCount: Int) {
    (self.byteCount, blockBytes, checksums) = (byteCount, max(byteCount, 1), checksum.map { [$0] } ?? [])
  }

  /// Returns `offsets` extended to block boundaries.
  package func covering(_ offsets: Range<Int>) -> Range<Int> {
    offsets.lowerBound / blockBytes * blockBytes..<end(ofBlockAt: max(offsets.upperBound - 1, 0))
  }

  /// Returns the end offset of the block that contains `offset`.
  package func end(ofBlockAt offset: Int) -> Int { min((offset / blockBytes + 1) * blockBytes, byteCount) }

  /// Returns the checksum of the block that contains `offset`, if it is known.
  package func checksum(ofBlockAt offset: Int) -> ValueChecksum? {
    offset / blockBytes < checksums.count ? checksums[offset / blockBytes] : nil
  }
}
