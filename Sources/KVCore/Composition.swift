import KVHTTP

/// What a value is made of: parts of other values, which lie beside it.
///
/// Written it is a line a part: the key, percent-encoded, the source's entity tag without its quotes, and its first and
/// last offset.
package struct Composition: Equatable, Sendable {
  /// The most parts that a value is made of.
  package static let partsMax = 10_000
  /// The most bytes that the lines have together.
  package static let writtenBytesMax = 16 << 20

  /// A part of another value, which must be the one that the checksum tells.
  package struct Part: Equatable, Sendable {
    package let key: Key
    package let checksum: ValueChecksum
    package let offsets: Range<Int>

    /// So much of that value; not nothing.
    package init(of key: Key, _ checksum: ValueChecksum, _ offsets: Range<Int>) {
      (self.key, self.checksum, self.offsets) = (key, checksum, offsets)
    }
  }

  /// In the order in which they follow each other.
  package let parts: [Part]

  /// A value of these parts; without any it is empty.
  package init(_ parts: [Part]) { self.parts = parts }

  /// How many bytes the value has.
  package var byteCount: Int { parts.reduce(0) { $0 + $1.offsets.count } }

  /// The lines.
  package var written: [UInt8] {
    var text: [UInt8] = []
    for part in parts {
      text += PercentCoding.encode(part.key.bytes)
      text += " \(part.checksum.entityTag) \(part.offsets.lowerBound)-\(part.offsets.upperBound - 1)\n".utf8
    }
    return text
  }

  /// Reads the lines, or says which is wrong.
  package init(parsing text: [UInt8]) throws(HTTPSyntaxError) {
    var parts: [Part] = []
    var byteCount = 0
    guard text.isEmpty || text.last == HTTPByte.lineFeed else { throw .bad("the last line has no end") }
    for line in text.split(separator: HTTPByte.lineFeed, omittingEmptySubsequences: false).dropLast() {
      guard parts.count < Self.partsMax else { throw .bad("more than \(Self.partsMax) parts") }
      guard let part = Self.part(line) else {
        let quoted = HTTPSyntaxError.quote(Array(line).span)
        throw .bad("line \(parts.count + 1) is not a key, entity tag and offsets: \(quoted)")
      }
      byteCount += part.offsets.count
      guard byteCount <= HTTPHeadLimits.bodyBytesMax else { throw .bad("the parts are too long together") }
      parts.append(part)
    }
    self.init(parts)
  }

  private static func part(_ line: ArraySlice<UInt8>) -> Part? {
    let words = line.split(separator: HTTPByte.space, omittingEmptySubsequences: false)
    guard words.count == 3, let bytes = try? PercentCoding.decode(Array(words[0]).span), let key = try? Key(bytes),
      let checksum = ValueChecksum(entityTag: String(decoding: words[1], as: UTF8.self)[...])
    else { return nil }
    let offsets = words[2].split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
      .map { Int(decimalDigits: String(decoding: $0, as: UTF8.self)) }
    guard offsets.count == 2, let first = offsets[0], let last = offsets[1], first <= last,
      last < HTTPHeadLimits.bodyBytesMax
    else { return nil }
    return Part(of: key, checksum, first..<(last + 1))
  }
}
