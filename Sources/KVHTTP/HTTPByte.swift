/// The classes of bytes that HTTP's grammar is made of (RFC 9110 section 5.6, RFC 9112 section 2).
///
/// What is not inlinable is a call in other targets, even a constant, and these are used for each byte.
@usableFromInline package enum HTTPByte {
  @inlinable package static var tab: UInt8 { 0x09 }
  @inlinable package static var lineFeed: UInt8 { 0x0A }
  @inlinable package static var carriageReturn: UInt8 { 0x0D }
  @inlinable package static var space: UInt8 { 0x20 }
  @inlinable package static var hash: UInt8 { UInt8(ascii: "#") }
  @inlinable package static var percent: UInt8 { UInt8(ascii: "%") }
  @inlinable package static var comma: UInt8 { UInt8(ascii: ",") }
  @inlinable package static var dot: UInt8 { UInt8(ascii: ".") }
  @inlinable package static var slash: UInt8 { UInt8(ascii: "/") }
  @inlinable package static var colon: UInt8 { UInt8(ascii: ":") }
  @inlinable package static var semicolon: UInt8 { UInt8(ascii: ";") }
  @inlinable package static var questionMark: UInt8 { UInt8(ascii: "?") }
  @inlinable package static var asterisk: UInt8 { UInt8(ascii: "*") }

  /// `tchar`: letters, digits and ``!#$%&'*+-.^_`|~``.
  @inlinable package static func isToken(_ byte: UInt8) -> Bool {
    isMember(byte, 0x03FF_6CFA_0000_0000, 0x57FF_FFFF_C7FF_FFFE)
  }

  /// Looks a byte up in a set of ASCII, which has one bit for each of the first and second 64. Comparisons would be mispredicted
  /// at every other digit of a checksum.
  @inlinable static func isMember(_ byte: UInt8, _ first: UInt64, _ second: UInt64) -> Bool {
    let members = first ^ ((first ^ second) &* UInt64(byte >> 6))
    return byte < 0x80 && members &>> UInt64(byte) & 1 == 1
  }

  /// `field-vchar`, SP or HTAB; any byte from 0x80 is `obs-text`.
  @inlinable package static func isFieldValue(_ byte: UInt8) -> Bool { byte >= 0x20 ? byte != 0x7F : byte == tab }

  /// Whether all bytes are visible ASCII, or spaces.
  package static func isPlain(_ bytes: Span<UInt8>) -> Bool {
    // The loop has no other way out, so that it can look at many bytes at once.
    var others: UInt8 = 0
    for index in bytes.indices { others |= bytes[index] &- space < 0x5F ? 0 : 1 }
    return others == 0
  }

  /// A byte that may stand in a request target. Bytes from 0x80 are no part of a URI, but clients send UTF-8
  /// unescaped, and it means nothing else.
  package static func isTarget(_ byte: UInt8) -> Bool { byte > 0x20 && byte != 0x7F && byte != hash }

  /// A byte of `uri-host [":" port]` (RFC 3986 section 3.2), its square brackets and percent signs included.
  package static func isHost(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "!"), UInt8(ascii: "$")...UInt8(ascii: "."), UInt8(ascii: ";"), UInt8(ascii: "="): true
    case colon, UInt8(ascii: "["), UInt8(ascii: "]"): true
    default: isUnreserved(byte)
    }
  }

  /// `unreserved` of RFC 3986 section 2.3: letters, digits and `-._~`.
  @inlinable package static func isUnreserved(_ byte: UInt8) -> Bool {
    isMember(byte, 0x03FF_6000_0000_0000, 0x47FF_FFFE_87FF_FFFE)
  }

  /// ASCII without blanks and control characters (VCHAR).
  package static func isVisible(_ byte: UInt8) -> Bool { (0x21...0x7E).contains(byte) }

  @inlinable package static func isBlank(_ byte: UInt8) -> Bool { byte == space || byte == tab }

  @inlinable package static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

  /// 0 to 15, or nil for a byte that is no hexadecimal digit.
  @inlinable package static func hexadecimalValue(_ byte: UInt8) -> UInt8? {
    isMember(byte, 0x03FF_0000_0000_0000, 0x0000_007E_0000_007E) ? (byte & 0x0F) + 9 * (byte >> 6) : nil
  }

  @inlinable package static func lowercased(_ byte: UInt8) -> UInt8 {
    byte &- UInt8(ascii: "A") < 26 ? byte | 0x20 : byte
  }

  /// Whether two runs of bytes differ at most in the case of ASCII letters.
  package static func isEqualIgnoringCase(_ left: Span<UInt8>, _ right: Span<UInt8>) -> Bool {
    guard left.count == right.count else { return false }
    for index in left.indices where left[index] != right[index] {
      guard lowercased(left[index]) == lowercased(right[index]) else { return false }
    }
    return true
  }

  /// The range without the spaces and tabs at its ends (`OWS`).
  package static func trim(_ bytes: Span<UInt8>, _ range: Range<Int>) -> Range<Int> {
    var start = range.lowerBound
    var end = range.upperBound
    while start < end, isBlank(bytes[start]) { start += 1 }
    while end > start, isBlank(bytes[end - 1]) { end -= 1 }
    return start..<end
  }
}

extension [UInt8] {
  /// The bytes of a span at a range, as an array of their own.
  package init(copying bytes: Span<UInt8>, _ range: Range<Int>) {
    self.init(capacity: range.count) { output in
      for index in range { output.append(bytes[index]) }
    }
  }
}

extension FixedWidthInteger {
  /// The number written by one or more ASCII digits and nothing else; `nil` for any other text and on overflow.
  ///
  /// The standard library's initializer also takes a sign, which none of our formats allows.
  @inlinable package init?(decimalDigits text: some StringProtocol) { self.init(decimalDigits: text.utf8) }

  /// The same of the bytes of a text.
  @inlinable package init?(decimalDigits text: some Collection<UInt8>) {
    var (number, isEmpty): (Self, Bool) = (0, true)
    for byte in text {
      guard byte.isASCIIDigit else { return nil }
      let (shifted, isTooLong) = number.multipliedReportingOverflow(by: 10)
      let (sum, isTooLarge) = shifted.addingReportingOverflow(Self(byte - UInt8(ascii: "0")))
      if isTooLong || isTooLarge { return nil }
      (number, isEmpty) = (sum, false)
    }
    if isEmpty { return nil }
    self = number
  }
}

extension UInt8 {
  /// Whether this byte is one of `0` to `9` in ASCII.
  @inlinable package var isASCIIDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }

  /// Whether this byte is one of `A` to `Z` and `a` to `z` in ASCII.
  package var isASCIILetter: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self | 0x20) }
}
