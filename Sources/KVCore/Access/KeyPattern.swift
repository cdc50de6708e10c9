/// A wildcard pattern for the part of a key that follows a prefix. Matching takes one pass over the key and uses one
/// bit per pattern position (Baeza-Yates and Gonnet, "A new approach to text searching", 1992).
package struct KeyPattern: Hashable, Sendable {
  package enum Element: Hashable, Sendable {
    case byte(UInt8)
    /// `?`: one character of UTF-8.
    case anyCharacter
    /// `*`: any bytes, or none.
    case anyText
  }

  /// The maximum number of elements, not counting `*`.
  package static let lengthMax = UInt128.bitWidth - 1
  /// Matches only the prefix itself.
  package static let emptySuffix = KeyPattern(checked: [])

  package let elements: [Element]
  /// The positions from which a byte advances the match: 16 entries for its low four bits, and 16 for its high four
  /// bits. Both entries must have the position. Bit `n` means that the first `n` elements other than `*` have matched.
  private var positionsByHalfByte = [UInt128](repeating: 0, count: 32)
  private var anyCharacterPositions: UInt128 = 0
  private var anyTextPositions: UInt128 = 0
  private var end: UInt128 = 1

  /// Returns nil if the pattern exceeds `lengthMax`.
  package init?(_ elements: [Element]) {
    guard elements.count(where: { $0 != .anyText }) <= Self.lengthMax else { return nil }
    self.init(checked: elements)
  }

  private init(checked elements: [Element]) {
    self.elements = elements
    for element in elements {
      switch element {
      case .byte(let byte):
        positionsByHalfByte[Int(byte & 15)] |= end
        positionsByHalfByte[16 + Int(byte >> 4)] |= end
      case .anyCharacter: anyCharacterPositions |= end
      case .anyText: anyTextPositions |= end
      }
      if element != .anyText { end <<= 1 }
    }
  }

  package func matches(_ bytes: ArraySlice<UInt8>) -> Bool {
    // Most patterns end in a file name extension, which rules out most keys at once.
    if case .byte(let last)? = elements.last, bytes.last != last { return false }
    var places: UInt128 = 1
    for byte in bytes {
      let continuesCharacter = byte & 0xC0 == 0x80
      let literal = positionsByHalfByte[Int(byte & 15)] & positionsByHalfByte[16 + Int(byte >> 4)]
      let passed = places & (literal | (continuesCharacter ? 0 : anyCharacterPositions))
      places = passed << 1 | places & (anyTextPositions | (continuesCharacter ? anyCharacterPositions << 1 : 0))
      if places == 0 { return false }
    }
    return places & end != 0
  }

  /// The pattern in the syntax of an S3 policy, where `${*}` is a literal asterisk.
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

/// The stored form of a pattern: two bytes per element.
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
