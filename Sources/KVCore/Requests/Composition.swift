import KVHTTP

/// Describes a value as a concatenation of ranges of other values that are stored on the same node.
///
/// The text form has one line per part: the percent-encoded key, the source's entity tag without quotes, and the first
/// and last offset.
package struct Composition: Equatable, Sendable {
  /// The maximum number of parts in a value.
  package static let partsMax = 10_000
  /// The maximum size of the text form.
  package static let encodedBytesMax = 16 << 20

  /// A range of a source value. The source must have the given checksum.
  package struct Part: Equatable, Sendable {
    package let key: Key
    package let checksum: ValueChecksum
    package let offsets: Range<Int>

    /// `offsets` must not be empty.
    package init(of key: Key, _ checksum: ValueChecksum, _ offsets: Range<Int>) {
      (self.key, self.checksum, self.offsets) = (key, checksum, offsets)
    }
  }

  /// The parts in the order of concatenation.
  package let parts: [Part]

  /// An empty list describes an empty value.
  package init(_ parts: [Part]) { self.parts = parts }

  /// The length of the composed value.
  package var byteCount: Int { parts.reduce(0) { $0 + $1.offsets.count } }

  /// The text form, with one line per part.
  package var encoded: [UInt8] {
    var text: [UInt8] = []
    for part in parts {
      text += PercentCoding.encode(part.key.bytes)
      text += " \(part.checksum.entityTag) \(part.offsets.lowerBound)-\(part.offsets.upperBound - 1)\n".utf8
    }
    return text
  }

  /// Parses the text form. The error identifies the invalid line.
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
