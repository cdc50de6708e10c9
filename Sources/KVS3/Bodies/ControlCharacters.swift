import KVHTTP

/// Escapes the characters that XML 1.0 forbids before a document is parsed, and restores them afterwards.
///
/// These are U+FFFE, U+FFFF and all but three control characters. Keys may contain them and clients send them
/// regardless; without escaping, one such key would invalidate a list of a thousand.
package struct ControlCharacters {
  /// The document with the forbidden characters escaped, ready for parsing.
  package private(set) var document: [UInt8]
  /// The escape character that precedes each substitute; nil if nothing was escaped.
  private var escapeCharacter: Unicode.Scalar?

  package init(_ document: [UInt8]) {
    self.document = document
    // Choose a private-use character that does not occur in the document.
    let marks = (0xF0000...0xF00FF).lazy.compactMap(Unicode.Scalar.init(_:))
    guard Self.first(in: document, from: 0) != nil,
      let mark = marks.first(where: { !document.contains(Array("\($0)".utf8)) })
    else { return }
    self.escapeCharacter = mark
    var replaced: [UInt8] = []
    var end = 0
    while let (range, character) = Self.first(in: document, from: end) {
      replaced +=
        document[end..<range.lowerBound] + "\(mark)".utf8 + [
          UInt8(truncatingIfNeeded: character & 0x3F) + Self.substituteOffset
        ]
      end = range.upperBound
    }
    self.document = replaced + document[end...]
  }

  /// Returns a text from the parsed document with its original characters restored.
  package func restored(_ text: String) -> String {
    guard let escapeCharacter else { return text }
    var restored = String.UnicodeScalarView()
    var isMarked = false
    for scalar in text.unicodeScalars {
      if isMarked, let character = Self.character(writtenAs: scalar) {
        restored.append(character)
      } else if scalar != escapeCharacter {
        restored.append(scalar)
      }
      isMarked = !isMarked && scalar == escapeCharacter
    }
    return String(restored)
  }

  /// Returns whether XML 1.0 forbids a character, even as a character reference.
  static func isAbsentFromXML(_ character: UInt32) -> Bool {
    character < 0x20 ? ![0x09, 0x0A, 0x0D].contains(character) : character == 0xFFFE || character == 0xFFFF
  }

  /// The offset that turns the low six bits of a forbidden character into its ASCII substitute.
  private static let substituteOffset: UInt8 = 0x40

  private static func character(writtenAs letter: Unicode.Scalar) -> Unicode.Scalar? {
    guard (0x40...0x7F).contains(letter.value) else { return nil }
    let bits = letter.value - UInt32(substituteOffset)
    return Unicode.Scalar(bits < 0x20 ? bits : 0xFFC0 + bits)
  }

  /// Returns the range and value of the next forbidden character, written literally or as a reference such as `&#1;` or
  /// `&#x1F;`.
  private static func first(in document: [UInt8], from start: Int) -> (Range<Int>, UInt32)? {
    for offset in start..<document.count {
      let byte = document[offset]
      if byte < HTTPByte.space, isAbsentFromXML(UInt32(byte)) { return (offset..<offset + 1, UInt32(byte)) }
      if byte == 0xEF {
        for last: UInt8 in [0xBE, 0xBF] where document[offset...].starts(with: [0xEF, 0xBF, last]) {
          return (offset..<offset + 3, 0xFF40 + UInt32(last))
        }
      }
      if byte == UInt8(ascii: "&"), let (character, end) = reference(in: document, at: offset) {
        return (offset..<end, character)
      }
    }
    return nil
  }

  private static func reference(in document: [UInt8], at start: Int) -> (UInt32, end: Int)? {
    // Twelve bytes leave space for some leading zeros.
    let text = document[start...].prefix(12)
    guard text.dropFirst().first == UInt8(ascii: "#"), let end = text.firstIndex(of: UInt8(ascii: ";")) else {
      return nil
    }
    let digits = String(decoding: text[(start + 2)..<end], as: UTF8.self)
    let isHexadecimal = digits.hasPrefix("x")
    let number = UInt32(isHexadecimal ? digits.dropFirst() : digits[...], radix: isHexadecimal ? 16 : 10)
    guard let number, isAbsentFromXML(number), digits.first != "+" else { return nil }
    return (number, end + 1)
  }
}
