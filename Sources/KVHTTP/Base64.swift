/// Base64 with padding (RFC 4648 section 4).
package enum Base64 {
  private static let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
  private static let digits = (UInt8.min ... .max).map { alphabet.firstIndex(of: $0).map { UInt8($0) } }
  private static let padding = UInt8(ascii: "=")

  package static func encode(_ bytes: [UInt8]) -> String {
    let text = [UInt8](capacity: (bytes.count + 2) / 3 * 4) { [alphabet] text in
      for start in stride(from: 0, to: bytes.count, by: 3) {
        let count = min(3, bytes.count - start)
        let bits = (0..<3).reduce(0) { $0 << 8 | ($1 < count ? Int(bytes[start + $1]) : 0) }
        for index in 0..<4 { text.append(index <= count ? alphabet[bits >> (18 - 6 * index) & 63] : padding) }
      }
    }
    return String(decoding: text, as: UTF8.self)
  }

  /// Decodes the text. Returns nil unless it is Base64 in the canonical form that `encode` produces.
  package static func decode(_ text: String) -> [UInt8]? { decode(text.utf8.span) }

  static func decode(_ text: Span<UInt8>) -> [UInt8]? {
    guard text.count.isMultiple(of: 4) else { return nil }
    var end = text.count
    while end > max(0, text.count - 2), text[end - 1] == padding { end -= 1 }
    var (bytes, bits, bitCount) = ([UInt8](), 0, 0)
    bytes.reserveCapacity(end * 3 / 4)
    for index in 0..<end {
      guard let digit = digits[Int(text[index])] else { return nil }
      (bits, bitCount) = (bits << 6 | Int(digit), bitCount + 6)
      guard bitCount >= 8 else { continue }
      bitCount -= 8
      bytes.append(UInt8(bits >> bitCount))
      bits &= 1 << bitCount - 1
    }
    // Leftover bits must be zero, or one value would have several encodings.
    return bits == 0 ? bytes : nil
  }
}
