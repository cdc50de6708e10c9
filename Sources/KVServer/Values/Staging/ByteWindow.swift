/// The most recent bytes of a stream, addressed by their offsets in that stream.
struct ByteWindow {
  /// A piece below this size is extended instead of being followed by another, which bounds the number of pieces.
  private static let pieceBytesMin = 4 << 10

  private var pieces: [(start: Int, bytes: [UInt8])] = []
  /// The offset of the first byte that is still held.
  private(set) var start = 0
  /// The number of bytes that have been appended.
  private(set) var end = 0

  mutating func append(_ bytes: [UInt8]) {
    if let last = pieces.indices.last, pieces[last].bytes.count < Self.pieceBytesMin {
      pieces[last].bytes += bytes
    } else {
      pieces.append((end, bytes))
    }
    end += bytes.count
  }

  /// Returns some bytes from `offset` on. The result is empty only if the window does not hold that offset.
  func bytes(from offset: Int) -> ArraySlice<UInt8> {
    guard offset >= start, let piece = pieces.last(where: { $0.start <= offset }) else { return [] }
    return piece.bytes.dropFirst(offset - piece.start)
  }

  /// All bytes of the stream, or nil if some have been released.
  var allBytes: [UInt8]? { start == 0 ? pieces.flatMap(\.bytes) : nil }

  /// Releases the bytes before `offset`.
  mutating func release(before offset: Int) {
    start = max(start, min(offset, end))
    pieces.removeFirst(pieces.prefix { [start] in $0.start + $0.bytes.count <= start }.count)
  }
}
