import KVCore
import KVLinux

/// Reads a value's uncompressed bytes, whether or not its file is compressed. Only one task may use it, and its calls
/// may block on disk I/O.
package struct DecompressingReader {
  private let unpacker: Unpacker?

  /// Creates a reader for a compressed file with the given label, or for a plain file if `label` is nil.
  package init(_ label: CompressedFileHeader?) { unpacker = label.map(Unpacker.init) }

  /// Passes up to 1 MiB from the start of `offsets` to `use`, and returns the number of bytes. Returns 0 at the end of
  /// the value.
  package func read(
    _ file: borrowing File, _ offsets: Range<Int>, _ use: (RawSpan) throws(StoreError) -> Void
  ) throws(StoreError) -> Int {
    if let unpacker {
      let piece = try unpacker.piece(of: file, offsets)
      try piece.withBytes(use)
      return piece.count
    }
    return try ThreadBuffer.withBytes { bytes throws(StoreError) in
      let count: Int
      do throws(SystemError) {
        count = try file.read(
          into: &bytes, at: offsets.lowerBound, bytesMax: min(offsets.count, ThreadBuffer.pieceBytes))
      } catch {
        throw .failed(error)
      }
      try use(bytes.bytes.extracting(first: count))
      return count
    }
  }

  /// Reads a small range completely into memory. Throws if the file ends before the range does.
  package func bytes(_ file: borrowing File, _ offsets: Range<Int>) throws(StoreError) -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count < offsets.count {
      let count = try read(file, offsets.dropFirst(bytes.count)) { bytes.append(copying: $0) }
      guard count > 0 else { throw .damaged(detail: "the file ends at \(offsets.lowerBound + bytes.count) bytes") }
    }
    return bytes
  }

  /// Computes the checksum of the value's bytes up to `end`, and yields to other tasks regularly.
  func checksum(of file: borrowing File, upTo end: Int = .max) async throws(StoreError) -> ValueChecksum {
    let checksum = Checksum()
    var (offset, turn, readAhead) = (0, TimeSlice(), ReadAhead())
    while true {
      readAhead.advance(in: file, to: offset..<end)
      let count = try read(file, offset..<end) { checksum.update($0) }
      if count == 0 { return checksum.value }
      offset += count
      await turn.moved(count)
    }
  }
}
