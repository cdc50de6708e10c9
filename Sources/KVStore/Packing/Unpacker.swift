import KVCore
import KVLinux

/// Reads a packed (compressed) file, and caches one decompressed frame. Only one task may use it, and its calls may
/// block on disk I/O.
package final class Unpacker {
  /// The maximum number of seek table entries that are read at a time.
  private static let entriesMax = 8192

  private let label: CompressedFileHeader
  private let decoder = ZstdDecoder()
  /// The number of the frame that the decoder holds, and the file offset at which that frame ends.
  private var current: (number: Int, end: Int)?

  package init(_ label: CompressedFileHeader) { self.label = label }

  /// Returns the value's bytes from the start of `offsets`, up to the end of the range or of the frame. Returns no
  /// bytes at the end of the value.
  package func piece(of file: borrowing File, _ offsets: Range<Int>) throws(StoreError) -> ArraySlice<UInt8> {
    guard !offsets.isEmpty, offsets.lowerBound < label.valueBytes else { return [] }
    let number = offsets.lowerBound / CompressedFileHeader.frameContentBytes
    if current?.number != number {
      let isWhole = try StoreError.reading { () throws(SystemError) in try decode(number, of: file) }
      guard isWhole else { throw .damaged(detail: "it cannot be decompressed at byte \(offsets.lowerBound)") }
    }
    return decoder.content.dropFirst(offsets.lowerBound % CompressedFileHeader.frameContentBytes).prefix(offsets.count)
  }

  private func decode(_ number: Int, of file: borrowing File) throws(SystemError) -> Bool {
    let before = current.take().flatMap { $0.number < number ? $0 : nil }
    if before == nil, try !hasTable(file) { return false }
    guard let frame = try locate(number, after: before ?? (-1, CompressedFileHeader.byteCount), in: file),
      try decoder.decode(file, frame, contentBytes: label.table.content(ofFrame: number).count)
    else { return false }
    current = (number, frame.upperBound)
    return true
  }

  private func hasTable(_ file: borrowing File) throws(SystemError) -> Bool {
    let (header, footer) = (label.table.header, label.table.footer)
    guard try file.bytes(label.framesEnd..<label.framesEnd + header.count) == header else { return false }
    return try file.bytes(label.fileBytes - footer.count..<label.fileBytes) == footer
  }

  /// Returns the range of a frame in the file, or nil if the seek table is damaged. The table has only lengths, which
  /// are summed from a known frame onwards.
  private func locate(
    _ wanted: Int, after known: (number: Int, end: Int), in file: borrowing File
  ) throws(SystemError) -> Range<Int>? {
    let (table, entryBytes) = (label.table, SeekTable.entryBytes)
    var frame = known.end..<known.end
    var entries: ArraySlice<UInt8> = []
    for number in known.number + 1...wanted {
      if entries.isEmpty {
        let start = label.framesEnd + table.header.count + number * entryBytes
        entries = try file.bytes(start..<start + min(wanted + 1 - number, Self.entriesMax) * entryBytes)[...]
      }
      guard let frameBytes = table.frameBytes(ofFrame: number, entry: entries.prefix(entryBytes)) else { return nil }
      entries = entries.dropFirst(entryBytes)
      frame = frame.upperBound..<frame.upperBound + frameBytes
    }
    return frame.upperBound <= label.framesEnd ? frame : nil
  }
}

extension CompressedFileHeader {
  /// Reads the label of a compressed file. Returns nil if the file is plain, or if its label contradicts its attribute.
  /// A file with the attribute's length is always plain, whatever it starts with, and is not read.
  package static func read(
    _ file: borrowing File, _ status: File.Status, _ attribute: ValueAttribute?
  ) throws(SystemError) -> CompressedFileHeader? {
    guard attribute?.valueBytes != status.byteCount, status.isRegular, status.byteCount >= byteCount,
      let label = CompressedFileHeader(decoding: try file.bytes(0..<byteCount))
    else { return nil }
    guard let attribute else { return label }
    return label.valueBytes == attribute.valueBytes && label.checksum == attribute.checksum ? label : nil
  }
}

extension ValueAttribute {
  /// Returns whether a file has the correct length for this value, whether plain or compressed.
  func matchesFileLength(_ file: borrowing File, _ status: File.Status) throws(SystemError) -> Bool {
    let label = try CompressedFileHeader.read(file, status, self)
    return status.byteCount == label?.fileBytes ?? valueBytes
  }
}
