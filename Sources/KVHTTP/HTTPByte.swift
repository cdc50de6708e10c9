/// The byte classes of HTTP's grammar (RFC 9110 section 5.6, RFC 9112 section 2).
///
/// These members are used for every byte, so they are inlinable. Otherwise even a constant would be a function call
/// from other targets.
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

  /// Tests a byte against a 128-bit set of ASCII characters: `first` covers 0 to 63, and `second` covers 64 to 127.
  /// Range comparisons would cause a branch misprediction at every other digit of a checksum.
  @inlinable static func isMember(_ byte: UInt8, _ first: UInt64, _ second: UInt64) -> Bool {
    let members = first ^ ((first ^ second) &* UInt64(byte >> 6))
    return byte < 0x80 && members &>> UInt64(byte) & 1 == 1
  }

  /// `field-vchar`, SP or HTAB; any byte from 0x80 is `obs-text`.
  @inlinable package static func isFieldValue(_ byte: UInt8) -> Bool { byte >= 0x20 ? byte != 0x7F : byte == tab }

  /// Whether all bytes are visible ASCII, or spaces.
  package static func isPrintableASCII(_ bytes: Span<UInt8>) -> Bool {
    // The loop has no early exit, so that the compiler can vectorize it.
    var others: UInt8 = 0
    for index in bytes.indices { others |= bytes[index] &- space < 0x5F ? 0 : 1 }
    return others == 0
  }

  /// Returns whether a byte is allowed in a request target. Bytes from 0x80 are not valid in a URI, but are accepted
  /// because clients send unescaped UTF-8 and it is unambiguous.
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

  /// `VCHAR`: ASCII other than spaces and control characters.
  package static func isVisible(_ byte: UInt8) -> Bool { (0x21...0x7E).contains(byte) }

  @inlinable package static func isBlank(_ byte: UInt8) -> Bool { byte == space || byte == tab }

  @inlinable package static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }

  /// Returns the value of a hexadecimal digit, or nil for any other byte.
  @inlinable package static func hexadecimalValue(_ byte: UInt8) -> UInt8? {
    isMember(byte, 0x03FF_0000_0000_0000, 0x0000_007E_0000_007E) ? (byte & 0x0F) + 9 * (byte >> 6) : nil
  }

  @inlinable package static func lowercased(_ byte: UInt8) -> UInt8 {
    byte &- UInt8(ascii: "A") < 26 ? byte | 0x20 : byte
  }

  /// Returns whether two byte sequences are equal, ignoring ASCII case.
  package static func isEqualIgnoringCase(_ left: Span<UInt8>, _ right: Span<UInt8>) -> Bool {
    guard left.count == right.count else { return false }
    for index in left.indices where left[index] != right[index] {
      guard lowercased(left[index]) == lowercased(right[index]) else { return false }
    }
    return true
  }

  /// Returns the range without its leading and trailing spaces and tabs (`OWS`).
  package static func trim(_ bytes: Span<UInt8>, _ range: Range<Int>) -> Range<Int> {
    var start = range.lowerBound
    var end = range.upperBound
    while start < end, isBlank(bytes[start]) { start += 1 }
    while end > start, isBlank(bytes[end - 1]) { end -= 1 }
    return start..<end
  }
}

extension [UInt8] {
  /// Copies a range of a span into a new array.
  package init(copying bytes: Span<UInt8>, _ range: Range<Int>) {
    self.init(capacity: range.count) { output in
      for index in range { output.append(bytes[index]) }
    }
  }
}

extension FixedWidthInteger {
  /// Parses one or more ASCII digits. Returns nil for any other text, and on overflow.
  ///
  /// The standard library's initializer also accepts a sign, which none of kvnode's formats allows.
  @inlinable package init?(decimalDigits text: some StringProtocol) { self.init(decimalDigits: text.utf8) }

  /// Parses one or more ASCII digits, given as bytes. Returns nil for any other bytes, and on overflow.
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
