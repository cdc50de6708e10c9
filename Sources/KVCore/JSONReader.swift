import KVHTTP

/// Takes a JSON text apart, from its first byte to its last, as its caller expects it to be made.
package struct JSONReader {
  private let text: [UInt8]
  /// The offset of the next byte.
  private(set) var offset = 0

  /// What a backslash makes of further bytes than JSON's own.
  private let extraEscapes: [UInt8: Unicode.Scalar]

  /// Begins with the first byte.
  package init(_ text: [UInt8], extraEscapes: [UInt8: Unicode.Scalar] = [:]) {
    (self.text, self.extraEscapes) = (text, extraEscapes)
  }

  /// Takes this byte, after any white space.
  package mutating func take(_ byte: UInt8) throws(JSONError) {
    guard takeIfNext(byte) else { throw expected("'\(Unicode.Scalar(byte))'") }
  }

  /// Takes this byte, after any white space, if it is the next one.
  package mutating func takeIfNext(_ byte: UInt8) -> Bool {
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

  /// Takes a string or a whole number, after any white space.
  package mutating func takeValue() throws(JSONError) -> FlatJSONObject.Value {
    skipBlanks()
    return next == UInt8(ascii: "\"") ? .string(try takeString()) : .integer(try takeInteger())
  }

  /// Takes a string, or a number as it is written, also with a fraction or an exponent.
  package mutating func takeText() throws(JSONError) -> String {
    skipBlanks()
    if next == UInt8(ascii: "\"") { return try takeString() }
    let number = String(decoding: text[offset...].prefix { "0123456789+-.eE".utf8.contains($0) }, as: UTF8.self)
    guard Double(number) != nil else { throw expected("a string or a number") }
    offset += number.utf8.count
    return number
  }

  /// Takes any value and drops it: what a member has that only later releases know. Values lie at most so deep in one another.
  package mutating func skipValue(depthMax: Int = 8) throws(JSONError) {
    guard depthMax > 0 else { throw expected("values that lie less deep in one another") }
    if takeIfNext(UInt8(ascii: "{")) {
      if takeIfNext(UInt8(ascii: "}")) { return }
      repeat {
        _ = try takeString()
        try take(UInt8(ascii: ":"))
        try skipValue(depthMax: depthMax - 1)
      } while takeIfNext(UInt8(ascii: ","))
      return try take(UInt8(ascii: "}"))
    }
    if takeIfNext(UInt8(ascii: "[")) {
      if takeIfNext(UInt8(ascii: "]")) { return }
      repeat { try skipValue(depthMax: depthMax - 1) } while takeIfNext(UInt8(ascii: ","))
      return try take(UInt8(ascii: "]"))
    }
    for word in ["true", "false", "null"] where text[offset...].starts(with: word.utf8) {
      offset += word.utf8.count
      return
    }
    _ = try takeValue()
  }

  /// Takes a string, after any white space.
  package mutating func takeString() throws(JSONError) -> String {
    try take(UInt8(ascii: "\""))
    let start = offset
    var bytes: [UInt8] = []
    while let byte = next, byte != UInt8(ascii: "\"") {
      guard byte >= 0x20 else { throw expected("no control character in a string") }
      offset += 1
      if byte == UInt8(ascii: "\\") {
        bytes += Array(String(Character(try takeEscaped())).utf8)
      } else {
        bytes.append(byte)
      }
    }
    guard takeIfNext(UInt8(ascii: "\"")) else { throw expected("the end of the string") }
    guard let string = String(validating: bytes, as: UTF8.self) else {
      throw JSONError(offset: start, expected: "a string in UTF-8")
    }
    return string
  }

  private mutating func takeInteger() throws(JSONError) -> Int {
    let start = offset
    if next == UInt8(ascii: "-") { offset += 1 }
    let digitsStart = offset
    while let byte = next, HTTPByte.isDigit(byte) { offset += 1 }
    let hasLeadingZero = offset - digitsStart > 1 && text[digitsStart] == UInt8(ascii: "0")
    guard !hasLeadingZero, let number = Int(String(decoding: text[start..<offset], as: UTF8.self)) else {
      throw JSONError(offset: start, expected: "a string or a whole number of at most 64 bits")
    }
    // A fraction or an exponent: to leave it out would give another number.
    if let byte = next, [UInt8(ascii: "."), UInt8(ascii: "e"), UInt8(ascii: "E")].contains(byte) {
      throw expected("a whole number")
    }
    return number
  }

  /// What follows a backslash in a string (RFC 8259 section 7).
  private mutating func takeEscaped() throws(JSONError) -> Unicode.Scalar {
    guard let byte = next else { throw expected("the end of the string") }
    offset += 1
    switch byte {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): return Unicode.Scalar(byte)
    case UInt8(ascii: "b"): return "\u{08}"
    case UInt8(ascii: "f"): return "\u{0C}"
    case UInt8(ascii: "n"): return "\n"
    case UInt8(ascii: "r"): return "\r"
    case UInt8(ascii: "t"): return "\t"
    case UInt8(ascii: "u"): return try takeUnicode()
    default:
      if let scalar = extraEscapes[byte] { return scalar }
      throw JSONError(offset: offset - 1, expected: "one of \"\\/bfnrtu after a backslash")
    }
  }

  /// The scalar of `\uXXXX`, or of two such that are a surrogate pair.
  private mutating func takeUnicode() throws(JSONError) -> Unicode.Scalar {
    let start = offset
    let first = try takeHexadecimal()
    if let scalar = Unicode.Scalar(first) { return scalar }
    let lone = JSONError(offset: start, expected: "both halves of a surrogate pair")
    guard first < 0xDC00, next == UInt8(ascii: "\\") else { throw lone }
    offset += 1
    guard next == UInt8(ascii: "u") else { throw lone }
    offset += 1
    let second = try takeHexadecimal()
    guard (0xDC00...0xDFFF).contains(second) else { throw lone }
    let value = 0x10000 + (UInt32(first) - 0xD800) << 10 + (UInt32(second) - 0xDC00)
    guard let scalar = Unicode.Scalar(value) else { throw lone }
    return scalar
  }

  private mutating func takeHexadecimal() throws(JSONError) -> UInt16 {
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

  /// The error that something else should stand here.
  package func expected(_ expected: String) -> JSONError { JSONError(offset: offset, expected: expected) }
}
