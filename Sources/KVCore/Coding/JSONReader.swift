import KVHTTP

/// A pull parser for JSON. The caller consumes the text from start to end, stating at each step what it expects.
package struct JSONReader {
  private let text: [UInt8]
  /// The offset of the next byte.
  private(set) var offset = 0

  /// Backslash escapes that are accepted in addition to those of JSON.
  private let extraEscapes: [UInt8: Unicode.Scalar]

  package init(_ text: [UInt8], extraEscapes: [UInt8: Unicode.Scalar] = [:]) {
    (self.text, self.extraEscapes) = (text, extraEscapes)
  }

  /// Skips white space and consumes `byte`. Throws if another byte is next.
  package mutating func consume(_ byte: UInt8) throws(JSONError) {
    guard consumeIfNext(byte) else { throw expected("'\(Unicode.Scalar(byte))'") }
  }

  /// Skips white space and consumes `byte` if it is next. Returns whether it was.
  package mutating func consumeIfNext(_ byte: UInt8) -> Bool {
    skipBlanks()
    guard next == byte else { return false }
    offset += 1
    return true
  }

  /// Fails unless nothing but white space is left.
  package mutating func finish() throws(JSONError) {
    skipBlanks()
    if next != nil { throw expected("nothing after the object") }
  }

  /// Skips white space and reads a string or an integer.
  package mutating func readValue() throws(JSONError) -> FlatJSONObject.Value {
    skipBlanks()
    return next == UInt8(ascii: "\"") ? .string(try readString()) : .integer(try readInteger())
  }

  /// Reads a string, or the literal text of a number, which may have a fraction or an exponent.
  package mutating func readText() throws(JSONError) -> String {
    skipBlanks()
    if next == UInt8(ascii: "\"") { return try readString() }
    let number = String(decoding: text[offset...].prefix { "0123456789+-.eE".utf8.contains($0) }, as: UTF8.self)
    guard Double(number) != nil else { throw expected("a string or a number") }
    offset += number.utf8.count
    return number
  }

  /// Skips any value, such as that of a member that only later releases know. Throws if it is nested deeper than
  /// `depthMax`.
  package mutating func skipValue(depthMax: Int = 8) throws(JSONError) {
    guard depthMax > 0 else { throw expected("values that lie less deep in one another") }
    if consumeIfNext(UInt8(ascii: "{")) {
      if consumeIfNext(UInt8(ascii: "}")) { return }
      repeat {
        _ = try readString()
        try consume(UInt8(ascii: ":"))
        try skipValue(depthMax: depthMax - 1)
      } while consumeIfNext(UInt8(ascii: ","))
      return try consume(UInt8(ascii: "}"))
    }
    if consumeIfNext(UInt8(ascii: "[")) {
      if consumeIfNext(UInt8(ascii: "]")) { return }
      repeat { try skipValue(depthMax: depthMax - 1) } while consumeIfNext(UInt8(ascii: ","))
      return try consume(UInt8(ascii: "]"))
    }
    for word in ["true", "false", "null"] where text[offset...].starts(with: word.utf8) {
      offset += word.utf8.count
      return
    }
    _ = try readValue()
  }

  /// Skips white space and reads a string.
  package mutating func readString() throws(JSONError) -> String {
    try consume(UInt8(ascii: "\""))
    let start = offset
    var bytes: [UInt8] = []
    while let byte = next, byte != UInt8(ascii: "\"") {
      guard byte >= 0x20 else { throw expected("no control character in a string") }
      offset += 1
      if byte == UInt8(ascii: "\\") {
        bytes += Array(String(Character(try readEscape())).utf8)
      } else {
        bytes.append(byte)
      }
    }
    guard consumeIfNext(UInt8(ascii: "\"")) else { throw expected("the end of the string") }
    guard let string = String(validating: bytes, as: UTF8.self) else {
      throw JSONError(offset: start, expected: "a string in UTF-8")
    }
    return string
  }

  private mutating func readInteger() throws(JSONError) -> Int {
    let start = offset
    if next == UInt8(ascii: "-") { offset += 1 }
    let digitsStart = offset
    while let byte = next, HTTPByte.isDigit(byte) { offset += 1 }
    let hasLeadingZero = offset - digitsStart > 1 && text[digitsStart] == UInt8(ascii: "0")
    guard !hasLeadingZero, let number = Int(String(decoding: text[start..<offset], as: UTF8.self)) else {
      throw JSONError(offset: start, expected: "a string or a whole number of at most 64 bits")
    }
    // Rejects a fraction or an exponent, because ignoring it would yield a different number.
    if let byte = next, [UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E")].contains(byte) {
      throw expected("a whole number")
    }
    return number
  }

  /// Reads the escape sequence after a backslash (RFC 8259 section 7).
  private mutating func readEscape() throws(JSONError) -> Unicode.Scalar {
    guard let byte = next else { throw expected("the end of the string") }
    offset += 1
    switch byte {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): return Unicode.Scalar(byte)
    case UInt8(ascii: "b"): return "\u{08}"
    case UInt8(ascii: "f"): return "\u{0C}"
    case UInt8(ascii: "n"): return "\n"
    case UInt8(ascii: "r"): return "\r"
    case UInt8(ascii: "t"): return "\t"
    case UInt8(ascii: "u"): return try readUnicodeEscape()
    default:
      if let scalar = extraEscapes[byte] { return scalar }
      throw JSONError(offset: offset - 1, expected: "one of \"\\/bfnrtu after a backslash")
    }
  }

  /// Reads the scalar of one `\uXXXX` escape, or of two that form a surrogate pair.
  private mutating func readUnicodeEscape() throws(JSONError) -> Unicode.Scalar {
    let start = offset
    let first = try readHexadecimal()
    if let scalar = Unicode.Scalar(first) { return scalar }
    let lone = JSONError(offset: start, expected: "both halves of a surrogate pair")
    guard first < 0xDC00, next == UInt8(ascii: "\\") else { throw lone }
    offset += 1
    guard next == UInt8(ascii: "u") else { throw lone }
    offset += 1
    let second = try readHexadecimal()
    guard (0xDC00...0xDFFF).contains(second) else { throw lone }
    let value = 0x10000 + (UInt32(first) - 0xD800) << 10 + (UInt32(second) - 0xDC00)
    guard let scalar = Unicode.Scalar(value) else { throw lone }
    return scalar
  }

  private mutating func readHexadecimal() throws(JSONError) -> UInt16 {
    var value: UInt16 = 0
    for _ in 0..<4 {
      guard let byte = next, let digit = HTTPByte.hexadecimalValue(byte) else {
        throw expected("four hexadecimal digits")
      }
      value = value << 4 | UInt16(digit)
      offset += 1
    }
    return value
  }

  private var next: UInt8? { offset < text.count ? text[offset] : nil }

  private mutating func skipBlanks() {
    while let byte = next, [0x20, 0x09, 0x0A, 0x0D].contains(byte) { offset += 1 }
  }

  /// Returns a syntax error for the current offset.
  package func expected(_ expected: String) -> JSONError { JSONError(offset: offset, expected: expected) }
}
