/// A pattern with wildcards for what follows a prefix in a key. It is matched in one pass over the key, with a bit for each of its
/// places (Baeza-Yates and Gonnet, "A new approach to text searching", 1992).
package struct KeyPattern: Hashable, Sendable {
  package enum Element: Hashable, Sendable {
    case byte(UInt8)
    /// `?`: one character of UTF-8.
    case anyCharacter
    /// `*`: any bytes, or none.
    case anyText
  }

  /// The most elements besides `*`.
  package static let lengthMax = UInt128.bitWidth - 1
  /// Matches only the prefix itself.
  package static let nothingMore = KeyPattern(checked: [])

  package let elements: [Element]
  /// Bit `n` stands for a match of the first `n` elements besides `*`. These are the places that a byte leads on from.
  private var placesOfByte: [UInt8: UInt128] = [:]
  private var placesOfAnyCharacter: UInt128 = 0
  private var placesOfAnyText: UInt128 = 0
  private var end: UInt128 = 1

  /// Nil if it is too long.
  package init?(_ elements: [Element]) {
    guard elements.count(where: { $0 != .anyText }) <= Self.lengthMax else { return nil }
    self.init(checked: elements)
  }

  private init(checked elements: [Element]) {
    self.elements = elements
    for element in elements {
      switch element {
      case .byte(let byte): placesOfByte[byte, default: 0] |= end
      case .anyCharacter: placesOfAnyCharacter |= end
      case .anyText: placesOfAnyText |= end
      }
      if element != .anyText { end <<= 1 }
    }
  }

  package func matches(_ bytes: ArraySlice<UInt8>) -> Bool {
    var places: UInt128 = 1
    for byte in bytes {
      let continuesCharacter = byte & 0xC0 == 0x80
      let passed = places & ((placesOfByte[byte] ?? 0) | (continuesCharacter ? 0 : placesOfAnyCharacter))
      places = passed << 1 | places & (placesOfAnyText | (continuesCharacter ? placesOfAnyCharacter << 1 : 0))
      if places == 0 { return false }
    }
    return places & end != 0
  }

  /// As a policy writes it: `${*}` is an asterisk.
  package var text: String { Self.text(elements) }

  package static func text(_ elements: [Element]) -> String {
    let bytes = elements.flatMap { element -> [UInt8] in
      switch element {
      case .byte(let byte): "*?$".utf8.contains(byte) ? Array("${".utf8) + [byte, UInt8(ascii: "}")] : [byte]
      case .anyCharacter: Array("?".utf8)
      case .anyText: Array("*".utf8)
      }
    }
    return String(decoding: bytes, as: UTF8.self)
  }
}

/// How a pattern is stored: two bytes an element.
extension KeyPattern {
  private static let (anyCharacterCode, anyTextCode) = (UInt16(256), UInt16(257))

  func write(to writer: inout ByteWriter) {
    writer.write(elements) { writer, element in
      switch element {
      case .byte(let byte): writer.write(UInt16(byte))
      case .anyCharacter: writer.write(Self.anyCharacterCode)
      case .anyText: writer.write(Self.anyTextCode)
      }
    }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let elements = try reader.list(max: 2 * Self.lengthMax + 1) { reader throws(ByteReader.Malformed) -> Element in
      switch try reader.integer16() {
      case Self.anyCharacterCode: return .anyCharacter
      case Self.anyTextCode: return .anyText
      case let code:
        guard let byte = UInt8(exactly: code) else { throw ByteReader.Malformed("the wildcard \(code)") }
        return .byte(byte)
      }
    }
    guard let pattern = KeyPattern(elements) else { throw ByteReader.Malformed("a pattern that is too long") }
    self = pattern
  }
}
