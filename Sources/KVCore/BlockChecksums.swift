/// The checksums of a value's blocks, which all have one size but for the last. They let a range be verified without the rest.
package struct BlockChecksums: Equatable, Sendable {
  private static let blockBytesMin = 1 << 20
  private static let countMax = 8192

  /// The length of the value.
  package let byteCount: Int
  package let blockBytes: Int
  /// Those of the first blocks, in order.
  package var checksums: [ValueChecksum] = []

  /// The blocks of a value of that length, without a checksum yet.
  package init(byteCount: Int) {
    (self.byteCount, blockBytes) = (byteCount, max(Self.blockBytesMin, (byteCount - 1) / Self.countMax + 1))
  }

  /// A value as one block. Without a checksum nothing is verified.
  package init(whole checksum: ValueChecksum?, byteCount: Int) {
    (self.byteCount, blockBytes, checksums) = (byteCount, max(byteCount, 1), checksum.map { [$0] } ?? [])
  }

  /// The offsets of all blocks that a range touches.
  package func covering(_ offsets: Range<Int>) -> Range<Int> {
    offsets.lowerBound / blockBytes * blockBytes..<end(ofBlockAt: max(offsets.upperBound - 1, 0))
  }

  /// Where the block ends in which an offset lies.
  package func end(ofBlockAt offset: Int) -> Int { min((offset / blockBytes + 1) * blockBytes, byteCount) }

  /// The checksum of the block in which an offset lies, if it is known.
  package func checksum(ofBlockAt offset: Int) -> ValueChecksum? {
    offset / blockBytes < checksums.count ? checksums[offset / blockBytes] : nil
  }
}
