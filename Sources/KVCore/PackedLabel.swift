/// The first frame of a packed file, which decoders of zstd skip. It says what the file holds, so that a copy without extended
/// attributes is still recognised. docs/internals/formats.md specifies the file.
package struct PackedLabel: Equatable, Sendable {
  /// The length of the label.
  package static let byteCount = 48
  /// How many bytes of the value each frame but the last holds.
  package static let frameContentBytes = 1 << 20
  /// The seekable format allows 2^27 frames, of which the label is one.
  package static let valueBytesMax = (1 << 27 - 1) * frameContentBytes

  private static let start = SeekTable.words([0x184D_2A5B, byteCount - 8]) + "kvnode\0\u{1}".utf8

  /// The length of the plain value.
  package let valueBytes: Int
  /// The length of the packed file.
  package let fileBytes: Int
  /// The checksum of the plain value.
  package let checksum: ValueChecksum

  /// The label of a file whose frames end at that offset.
  package init(valueBytes: Int, framesEnd: Int, checksum: ValueChecksum) {
    (self.valueBytes, self.checksum) = (valueBytes, checksum)
    fileBytes = framesEnd + SeekTable(valueBytes: valueBytes).byteCount
  }

  /// Nil if the bytes are no label.
  package init?(decoding bytes: [UInt8]) {
    guard bytes.count == Self.byteCount, bytes.starts(with: Self.start) else { return nil }
    var reader = ByteReader(Array(bytes.dropFirst(Self.start.count)))
    guard let valueBytes = try? Int(reader.count()), let fileBytes = try? Int(reader.count()),
      let checksum = try? reader.checksum(), valueBytes <= Self.valueBytesMax, fileBytes < valueBytes,
      fileBytes > Self.byteCount + SeekTable(valueBytes: valueBytes).byteCount
    else { return nil }
    (self.valueBytes, self.fileBytes, self.checksum) = (valueBytes, fileBytes, checksum)
  }

  /// The label as it is written.
  package var encoded: [UInt8] {
    Self.start + BigEndian.bytes(Int64(valueBytes)) + BigEndian.bytes(Int64(fileBytes)) + checksum.bytes
  }

  /// The table at the end of the file.
  package var table: SeekTable { SeekTable(valueBytes: valueBytes) }

  /// The offset at which the frames end and the table begins.
  package var framesEnd: Int { fileBytes - table.byteCount }
}

/// The last frame of a packed file: a header, the sizes of each frame, and a footer, as zstd's seekable format has them.
package struct SeekTable: Sendable {
  /// The length of a frame's entry.
  package static let entryBytes = 8
  /// The longest frame: a few bytes a block are added to content that cannot be compressed.
  package static let frameBytesMax = PackedLabel.frameContentBytes + 4096

  private let valueBytes: Int

  /// The table for a value of that length.
  package init(valueBytes: Int) { self.valueBytes = valueBytes }

  /// How many frames hold the value.
  package var frameCount: Int { (valueBytes + PackedLabel.frameContentBytes - 1) / PackedLabel.frameContentBytes }

  /// The length of the table.
  package var byteCount: Int { 16 + frameCount * Self.entryBytes + 9 }

  /// What stands before the entries of those frames, the label's entry included.
  package var header: [UInt8] { Self.words([0x184D_2A5E, byteCount - 8, PackedLabel.byteCount, 0]) }

  /// What stands behind them.
  package var footer: [UInt8] { Self.words([frameCount + 1]) + [0] + Self.words([0x8F92_EAB1]) }

  /// The offsets of the value that a frame holds.
  package func content(ofFrame number: Int) -> Range<Int> {
    number * PackedLabel.frameContentBytes..<min((number + 1) * PackedLabel.frameContentBytes, valueBytes)
  }

  /// The entry of a frame of that length.
  package func entry(ofFrame number: Int, frameBytes: Int) -> [UInt8] {
    Self.words([frameBytes, content(ofFrame: number).count])
  }

  /// The length of a frame; nil if the entry cannot be that frame's.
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
