import KVHTTP

/// Finds what separates the parts of a form, however it is cut into pieces (RFC 2046 section 5.1.1).
struct FormBoundary: Sendable {
  static let bytesMax = 70

  /// A line's end, two hyphens and the text that the sender has chosen. The only CR in it is its first byte.
  private let delimiter: [UInt8]
  /// How many bytes of it have come last. The first boundary needs no line before it.
  private var matched = 2

  /// Nil for a text that is no boundary.
  init?(_ text: [UInt8]) {
    guard (1...Self.bytesMax).contains(text.count), text.allSatisfy(HTTPByte.isFieldValue) else { return nil }
    delimiter = Array("\r\n--".utf8) + text
  }

  /// Whether all of it has come. It has to be told then when to look for the next one.
  var isReached: Bool { matched == delimiter.count }

  mutating func begin() { matched = 0 }

  /// Adds to `content` what comes before the next one. Returns where that ends, or the piece.
  mutating func pass(_ piece: [UInt8], from start: Int, to content: inout [UInt8]) -> Int {
    var index = start
    while index < piece.count, !isReached {
      if matched == 0 {
        let next = piece[index...].firstIndex(of: HTTPByte.carriageReturn) ?? piece.count
        content += piece[index..<next]
        index = next
        if index == piece.count { break }
      }
      if piece[index] == delimiter[matched] {
        matched += 1
        index += 1
      } else {
        // It was none, and none can begin within it. The byte is looked at again.
        content += delimiter[..<matched]
        matched = 0
      }
    }
    return index
  }
}
