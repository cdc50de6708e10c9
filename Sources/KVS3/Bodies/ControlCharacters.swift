import KVHTTP

/// The characters in a document that XML 1.0 lacks: all but three control characters, U+FFFE and U+FFFF. Keys may have any, and clients
/// write them all the same: so that one of them does not spoil a list of a thousand, the parser is given others in their place.
package struct ControlCharacters {
  /// What can be parsed.
  package private(set) var document: [UInt8]
  /// Stands before what is in the place of one; nil if there is none.
  private var mark: Unicode.Scalar?

  package init(_ document: [UInt8]) {
    self.document = document
    // One that the document does not have.
    let marks = (0xF0000...0xF00FF).lazy.compactMap(Unicode.Scalar.init(_:))
    guard Self.first(in: document, from: 0) != nil,
      let mark = marks.first(where: { !document.contains(Array("\($0)".utf8)) })
    else { return }
    self.mark = mark
    var replaced: [UInt8] = []
    var end = 0
    while let (range, character) = Self.first(in: document, from: end) {
      replaced +=
        document[end..<range.lowerBound] + "\(mark)".utf8 + [UInt8(truncatingIfNeeded: character & 0x3F) + Self.shift]
      end = range.upperBound
    }
    self.document = replaced + document[end...]
  }

  /// A text of the parsed document as it was meant.
  package func restored(_ text: String) -> String {
    guard let mark else { return text }
    var restored = String.UnicodeScalarView()
    var isMarked = false
    for scalar in text.unicodeScalars {
      if isMarked, let character = Self.character(writtenAs: scalar) {
        restored.append(character)
      } else if scalar != mark {
        restored.append(scalar)
      }
      isMarked = !isMarked && scalar == mark
    }
    return String(restored)
  }

  /// Whether XML 1.0 cannot hold a character, not even as a reference.
  static func isAbsentFromXML(_ character: UInt32) -> Bool {
    character < 0x20 ? ![0x09, 0x0A, 0x0D].contains(character) : character == 0xFFFE || character == 0xFFFF
  }

  /// What makes a letter or the like of the last six bits of such a character.
  private static let shift: UInt8 = 0x40

  private static func character(writtenAs letter: Unicode.Scalar) -> Unicode.Scalar? {
    guard (0x40...0x7F).contains(letter.value) else { return nil }
    let bits = letter.value - UInt32(shift)
    return Unicode.Scalar(bits < 0x20 ? bits : 0xFFC0 + bits)
  }

  /// Where the next one is: itself, or a reference to it such as `&#1;` or `&#x1F;`.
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
    // The longest has some zeros.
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
