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
    let found = Self.found(in: document)
    // One that the document does not have.
    let marks = (0xF0000...0xF00FF).lazy.compactMap(Unicode.Scalar.init(_:))
    guard !found.isEmpty, let mark = marks.first(where: { !document.contains(Array("\($0)".utf8)) }) else { return }
    self.mark = mark
    var replaced: [UInt8] = []
    var end = 0
    for (range, character) in found {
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

  /// Where they are: themselves, or references to them such as `&#1;` and `&#x1F;`.
  private static func found(in document: [UInt8]) -> [(Range<Int>, UInt8)] {
    var found: [(Range<Int>, UInt8)] = []
    var offset = 0
    while offset < document.count {
      if isRefused(document[offset]) {
        found.append((offset..<offset + 1, document[offset]))
      } else if document[offset] == UInt8(ascii: "&"), let (character, end) = reference(in: document, at: offset) {
        found.append((offset..<end, character))
        offset = end
        continue
      }
      offset += 1
    }
    return found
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
