/// The first frame of a compressed file, which zstd decoders skip. It describes the file's contents, so that a copy
/// without extended attributes is still recognised. docs/internals/formats.md specifies the file.
package struct CompressedFileHeader: Equatable, Sendable {
  /// The length of the label.
  package static let byteCount = 48
  /// How many bytes of the value each frame but the last holds.
  package static let frameContentBytes = 1 << 20
  /// The seekable format allows 2^27 frames, of which the label is one.
  package static let valueBytesMax = (1 << 27 - 1) * frameContentBytes

  private static let magicPrefix = SeekTable.words([0x184D_2A5B, byteCount - 8]) + "kvnode\0\u{1}".utf8

  /// The length of the uncompressed value.
  package let valueBytes: Int
  /// The length of the compressed file.
  package let fileBytes: Int
  /// The checksum of the uncompressed value.
  package let checksum: ValueChecksum

  /// Creates the label of a file whose frames end at the offset `framesEnd`.
  package init(valueBytes: Int, framesEnd: Int, checksum: ValueChecksum) {
    (self.valueBytes, self.checksum) = (valueBytes, checksum)
    fileBytes = framesEnd + SeekTable(valueBytes: valueBytes).byteCount
  }

  /// Returns nil if the bytes are not a valid label.
  package init?(decoding bytes: [UInt8]) {
    guard bytes.count == Self.byteCount, bytes.starts(with: Self.magicPrefix) else { return nil }
    var reader = ByteReader(Array(bytes.dropFirst(Self.magicPrefix.count)))
    guard let valueBytes = try? Int(reader.count()), let fileBytes = try? Int(reader.count()),
      let checksum = try? reader.checksum(), valueBytes <= Self.valueBytesMax, fileBytes < valueBytes,
      fileBytes > Self.byteCount + SeekTable(valueBytes: valueBytes).byteCount
    else { return nil }
    (self.valueBytes, self.fileBytes, self.checksum) = (valueBytes, fileBytes, checksum)
  }

  /// The label as it is stored.
  package var encoded: [UInt8] {
    Self.magicPrefix + BigEndian.bytes(Int64(valueBytes)) + BigEndian.bytes(Int64(fileBytes)) + checksum.bytes
  }

  /// The table at the end of the file.
  package var table: SeekTable { SeekTable(valueBytes: valueBytes) }

  /// The offset at which the frames end and the table begins.
  package var framesEnd: Int { fileBytes - table.byteCount }
}

/// The last frame of a compressed file in zstd's seekable format: a header, the sizes of each frame, and a footer.
package struct SeekTable: Sendable {
  /// The length of a frame's entry.
  package static let entryBytes = 8
  /// The maximum length of a frame. Incompressible content grows by a few bytes per block.
  package static let frameBytesMax = CompressedFileHeader.frameContentBytes + 4096

  private let valueBytes: Int

  package init(valueBytes: Int) { self.valueBytes = valueBytes }

  /// How many frames hold the value.
  package var frameCount: Int {
    (valueBytes + CompressedFileHeader.frameContentBytes - 1) / CompressedFileHeader.frameContentBytes
  }

  /// The length of the table.
  package var byteCount: Int { 16 + frameCount * Self.entryBytes + 9 }

  /// The bytes before the entries of the data frames: the table's header and the label's entry.
  package var header: [UInt8] { Self.words([0x184D_2A5E, byteCount - 8, CompressedFileHeader.byteCount, 0]) }

  /// The bytes after the entries.
  package var footer: [UInt8] { Self.words([frameCount + 1]) + [0] + Self.words([0x8F92_EAB1]) }

  /// The offsets of the value that a frame holds.
  package func content(ofFrame number: Int) -> Range<Int> {
    number
      * CompressedFileHeader.frameContentBytes..<min((number + 1) * CompressedFileHeader.frameContentBytes, valueBytes)
  }

  /// Returns the table entry for a frame whose compressed length is `frameBytes`.
  package func entry(ofFrame number: Int, frameBytes: Int) -> [UInt8] {
    Self.words([frameBytes, content(ofFrame: number).count])
  }

  /// Returns the compressed length in `entry`, or nil if the entry is not valid for that frame.
  package func frameBytes(ofFrame number: Int, entry: ArraySlice<UInt8>) -> Int? {
    let (frameBytes, contentBytes) = (Self.word(entry.prefix(4)), Self.word(entry.suffix(4)))
    guard entry.count == Self.entryBytes, contentBytes == content(ofFrame: number).count else { return nil }
    return (1...Self.frameBytesMax).contains(frameBytes) ? frameBytes : nil
  }

  /// Numbers as zstd writes them: four bytes each, little-endian.
  fileprivate static func words(_ numbers: [Int]) -> [UInt8] {
    numbers.flatMap { number in (0..<4).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) } }
  }

  private static func word(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reversed().reduce(0) { $0 << 8 | Int($1) } }
}
