/// Percent-encoding of the bytes of keys in paths (RFC 3986 section 2.1).
package enum PercentCoding {
  /// Replaces every `%XX` with its byte. All other bytes, including `+`, are unchanged.
  ///
  /// A `%` without two hexadecimal digits is an error, because guessing could map two different keys to the same name.
  package static func decode(_ text: Span<UInt8>) throws(HTTPSyntaxError) -> [UInt8] {
    if text.firstIndex(of: HTTPByte.percent) == nil { return [UInt8](copying: text, text.indices) }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count)
    var index = 0
    while index < text.count {
      guard text[index] == HTTPByte.percent else {
        bytes.append(text[index])
        index += 1
        continue
      }
      guard index + 2 < text.count, let high = HTTPByte.hexadecimalValue(text[index + 1]),
        let low = HTTPByte.hexadecimalValue(text[index + 2])
      else {
        let escape = text.extracting(index..<min(index + 3, text.count))
        throw .bad("\(HTTPSyntaxError.quote(escape)) in the path is not a percent-encoded byte")
      }
      bytes.append(high << 4 | low)
      index += 3
    }
    return bytes
  }

  /// Encodes a key as a path without the leading slash. Unreserved bytes and slashes are unchanged, and all others
  /// become `%XX` in upper case.
  ///
  /// The dots of a `.` or `..` segment are written as `%2E`, because many clients resolve such segments (RFC 3986
  /// section 5.2.4) before they send a path.
  package static func encode(_ key: [UInt8]) -> [UInt8] {
    if needsNoEncoding(key.span) { return key }
    var path: [UInt8] = []
    path.reserveCapacity(key.count + key.count / 4)
    var segmentStart = 0
    while true {
      let segmentEnd = key[segmentStart...].firstIndex(of: HTTPByte.slash) ?? key.count
      appendSegment(key[segmentStart..<segmentEnd], to: &path)
      if segmentEnd == key.count { return path }
      path.append(HTTPByte.slash)
      segmentStart = segmentEnd + 1
    }
  }

  /// Returns true if a quick check shows that the key needs no encoding, as is the case for most keys.
  package static func needsNoEncoding(_ key: Span<UInt8>) -> Bool {
    var previous = HTTPByte.slash
    for index in key.indices {
      let byte = key[index]
      guard byte == HTTPByte.dot ? previous != HTTPByte.slash : byte == HTTPByte.slash || HTTPByte.isUnreserved(byte)
      else { return false }
      previous = byte
    }
    return true
  }

  private static func appendSegment(_ segment: ArraySlice<UInt8>, to path: inout [UInt8]) {
    let isDotSegment = segment.count <= 2 && segment.allSatisfy { $0 == HTTPByte.dot }
    append(segment, keepingUnreserved: !isDotSegment, to: &path)
  }

  /// Encodes a query name or value, or a path segment in which dots have no special meaning. Only unreserved bytes are
  /// unchanged.
  package static func encode(component: some Sequence<UInt8>) -> [UInt8] {
    var text: [UInt8] = []
    append(component, keepingUnreserved: true, to: &text)
    return text
  }

  private static func append(_ bytes: some Sequence<UInt8>, keepingUnreserved: Bool, to text: inout [UInt8]) {
    for byte in bytes {
      if keepingUnreserved, HTTPByte.isUnreserved(byte) {
        text.append(byte)
      } else {
        append(escaping: byte, to: &text)
      }
    }
  }

  /// Appends a byte as `%XX`.
  package static func append(escaping byte: UInt8, to text: inout [UInt8]) {
    text.append(HTTPByte.percent)
    text.append(Hexadecimal.digit(byte >> 4, ten: UInt8(ascii: "A")))
    text.append(Hexadecimal.digit(byte & 0x0F, ten: UInt8(ascii: "A")))
  }
}

/// Converts between bytes and hexadecimal digits.
package enum Hexadecimal {
  /// Returns two lower-case digits for each byte.
  package static func digits(_ bytes: [UInt8]) -> String {
    let digits = [UInt8](capacity: 2 * bytes.count) { digits in
      for byte in bytes {
        digits.append(digit(byte >> 4))
        digits.append(digit(byte & 0x0F))
      }
    }
    return String(decoding: digits, as: UTF8.self)
  }

  /// Appends a number as 16 digits.
  package static func write(_ number: UInt64, to text: inout OutputSpan<UInt8>) {
    for shift in stride(from: UInt64(60), through: 0, by: -4) {
      text.append(digit(UInt8(truncatingIfNeeded: number >> shift & 0x0F)))
    }
  }

  /// Decodes digits in either case. Returns nil if there is any other character, or an odd number of digits.
  package static func bytes(_ digits: ArraySlice<UInt8>) -> [UInt8]? {
    guard digits.count.isMultiple(of: 2) else { return nil }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(digits.count / 2)
    for index in stride(from: digits.startIndex, to: digits.endIndex, by: 2) {
      guard let high = HTTPByte.hexadecimalValue(digits[index]), let low = HTTPByte.hexadecimalValue(digits[index + 1])
      else { return nil }
      bytes.append(high << 4 | low)
    }
    return bytes
  }

  fileprivate static func digit(_ value: UInt8, ten: UInt8 = UInt8(ascii: "a")) -> UInt8 {
    value &+ (value < 10 ? UInt8(ascii: "0") : ten &- 10)
  }
}

/// Makes untrusted bytes safe to show in a log line or message.
package enum PrintableText {
  /// Keeps well-formed UTF-8 and writes control characters, backslashes and malformed bytes as `\xNN`.
  package static func escape(_ bytes: [UInt8]) -> String {
    // Fast path: most texts are plain ASCII, and texts from other nodes arrive with every request.
    if HTTPByte.isPrintableASCII(bytes.span), !bytes.contains(UInt8(ascii: "\\")) {
      return String(decoding: bytes, as: UTF8.self)
    }
    var text = ""
    var rest = bytes[...]
    while let first = rest.first {
      let scalar = leadingScalar(of: rest)
      if let scalar, isPrintable(scalar) {
        text.unicodeScalars.append(scalar)
        rest = rest.dropFirst(UTF8.width(scalar))
      } else {
        text += "\\x\(Hexadecimal.digits([first]))"
        rest = rest.dropFirst()
      }
    }
    return text
  }

  /// Like `escape`, but keeps backslashes. Use it for a message whose quoted parts are already escaped, so that nothing
  /// is escaped twice.
  package static func sanitize(_ message: some Collection<UInt8>) -> String {
    message.split(separator: UInt8(ascii: "\\"), omittingEmptySubsequences: false).map { escape(Array($0)) }.joined(
      separator: "\\")
  }

  /// Shortens a text by removing its middle, because a message starts with the key and ends with the error. It
  /// counts Unicode scalars, because a character can have any number of bytes.
  package static func shortened(_ text: String, to scalarCount: Int) -> String {
    let scalars = text.unicodeScalars
    guard scalars.count > scalarCount else { return text }
    return "\(String(scalars.prefix(scalarCount / 2)))…\(String(scalars.suffix(scalarCount / 2)))"
  }

  /// Returns at most `bytesMax` bytes of a text, followed by an ellipsis if the rest is left out.
  package static func truncated(_ text: String, bytesMax: Int) -> String {
    text.utf8.count > bytesMax ? text.prefix(bytesMax: bytesMax) + "…" : text
  }

  private static func leadingScalar(of bytes: ArraySlice<UInt8>) -> Unicode.Scalar? {
    var iterator = bytes.makeIterator()
    var decoder = UTF8()
    guard case .scalarValue(let scalar) = decoder.decode(&iterator) else { return nil }
    return scalar
  }

  private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
    if scalar.isASCII { return (0x20..<0x7F).contains(scalar.value) && scalar != "\\" }
    return switch scalar.properties.generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator, .surrogate, .unassigned, .privateUse: false
    default: true
    }
  }
}

extension String {
  /// Returns the longest prefix of whole Unicode scalars that has at most `bytesMax` bytes in UTF-8. Use this wherever
  /// the limit is in bytes: `prefix(_:)` counts characters, and combining marks make a character arbitrarily long.
  package func prefix(bytesMax: Int) -> String {
    guard utf8.count > bytesMax else { return self }
    var end = utf8.index(utf8.startIndex, offsetBy: bytesMax)
    while UTF8.isContinuation(utf8[end]) { end = utf8.index(before: end) }
    return String(decoding: utf8[..<end], as: UTF8.self)
  }
}

extension UTF8 {
  fileprivate static func width(_ scalar: Unicode.Scalar) -> Int { UTF8.encode(scalar)?.count ?? 1 }
}
