import KVCore
import KVLinux

/// A reader of a value's plain bytes, whether its file is packed or not. It belongs to one task, and may block on the disk.
package struct PlainReader {
  private let unpacker: Unpacker?

  /// A reader of a file with that label, or of a plain one.
  package init(_ label: PackedLabel?) { unpacker = label.map(Unpacker.init) }

  /// Lends the first of those bytes to `use`, at most 1 MiB, and returns how many they are: 0 at the end.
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

  /// All of those bytes, which are few.
  package func bytes(_ file: borrowing File, _ offsets: Range<Int>) throws(StoreError) -> [UInt8] {
    var bytes: [UInt8] = []
    while bytes.count < offsets.count {
      let count = try read(file, offsets.dropFirst(bytes.count)) { bytes.append(copying: $0) }
      guard count > 0 else { throw .damaged(detail: "the file ends at \(offsets.lowerBound + bytes.count) bytes") }
    }
    return bytes
  }

  /// The checksum of all bytes. Other tasks get their turns meanwhile.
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
