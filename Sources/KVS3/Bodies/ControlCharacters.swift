import KVHTTP

/// Control characters in a document, of which XML 1.0 has but three. Keys may have any, and clients write them all the same: so
/// that one of them does not spoil a list of a thousand, the parser is given others in their place.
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
      replaced += document[end..<range.lowerBound] + "\(mark)".utf8 + [character + Self.shift]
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
      if isMarked, scalar.value >= Self.shift, let character = Unicode.Scalar(scalar.value - UInt32(Self.shift)) {
        restored.append(character)
      } else if scalar != mark {
        restored.append(scalar)
      }
      isMarked = !isMarked && scalar == mark
    }
    return String(restored)
  }

  /// What makes a letter or the like of a control character.
  private static let shift: UInt8 = 0x40

  /// Where the next one is: itself, or a reference to it such as `&#1;` or `&#x1F;`.
  private static func first(in document: [UInt8], from start: Int) -> (Range<Int>, UInt8)? {
    for offset in start..<document.count {
      if isRefused(document[offset]) { return (offset..<offset + 1, document[offset]) }
      if document[offset] == UInt8(ascii: "&"), let (character, end) = reference(in: document, at: offset) {
        return (offset..<end, character)
      }
    }
    return nil
  }

  private static func isRefused(_ byte: UInt8) -> Bool {
    byte < HTTPByte.space && ![0x09, HTTPByte.lineFeed, HTTPByte.carriageReturn].contains(byte)
  }

  private static func reference(in document: [UInt8], at start: Int) -> (UInt8, end: Int)? {
    // The longest has some zeros.
    let text = document[start...].prefix(12)
    guard text.dropFirst().first == UInt8(ascii: "#"), let end = text.firstIndex(of: UInt8(ascii: ";")) else {
      return nil
    }
    let digits = String(decoding: text[(start + 2)..<end], as: UTF8.self)
    let isHexadecimal = digits.hasPrefix("x")
    let number = UInt8(isHexadecimal ? digits.dropFirst() : digits[...], radix: isHexadecimal ? 16 : 10)
    guard let number, isRefused(number), digits.first != "+" else { return nil }
    return (number, end + 1)
  }
}
