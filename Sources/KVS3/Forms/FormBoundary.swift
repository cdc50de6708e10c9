import KVHTTP

/// An incremental scanner for the boundary between the parts of a form (RFC 2046 section 5.1.1). A boundary may span
/// several pieces of input.
struct FormBoundary: Sendable {
  static let bytesMax = 70

  /// CRLF, two hyphens and the sender's boundary text. The only CR in the delimiter is its first byte.
  private let delimiter: [UInt8]
  /// The number of delimiter bytes matched so far. Starts at 2, because the first boundary needs no preceding CRLF.
  private var matchedByteCount = 2

  /// Returns nil if `text` is not a valid boundary.
  init?(_ text: [UInt8]) {
    guard (1...Self.bytesMax).contains(text.count), text.allSatisfy(HTTPByte.isFieldValue) else { return nil }
    delimiter = Array("\r\n--".utf8) + text
  }

  /// Whether a complete delimiter has been matched. Call `begin` to search for the next one.
  var isReached: Bool { matchedByteCount == delimiter.count }

  mutating func begin() { matchedByteCount = 0 }

  /// Appends the bytes before the next delimiter to `content`. Returns the index after the delimiter, or the end of
  /// `piece`.
  mutating func scan(_ piece: [UInt8], from start: Int, to content: inout [UInt8]) -> Int {
    var index = start
    while index < piece.count, !isReached {
      if matchedByteCount == 0 {
        let next = piece[index...].firstIndex(of: HTTPByte.carriageReturn) ?? piece.count
        content += piece[index..<next]
        index = next
        if index == piece.count { break }
      }
      if piece[index] == delimiter[matchedByteCount] {
        matchedByteCount += 1
        index += 1
      } else {
        // The partial match was content, and no delimiter can start inside it. The current byte is examined again.
        content += delimiter[..<matchedByteCount]
        matchedByteCount = 0
      }
    }
    return index
  }
}
