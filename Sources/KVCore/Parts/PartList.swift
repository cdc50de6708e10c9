import KVHTTP

/// The random name of an upload whose bytes are stored in parts.
package struct UploadHandle: Hashable, Sendable, CustomStringConvertible {
  private static let byteCount = 12

  /// 24 hexadecimal digits.
  package let description: String

  /// Returns a new handle that no client can guess.
  package static func random() -> UploadHandle { UploadHandle(digits: Hexadecimal.digits(.random(count: byteCount))) }

  private init(digits: String) { description = digits }

  /// Nil unless the text is a handle.
  package init?(_ text: ArraySlice<UInt8>) {
    guard let bytes = Hexadecimal.bytes(text), bytes.count == Self.byteCount else { return nil }
    self.init(digits: Hexadecimal.digits(bytes))
  }
}

/// The name of a part. Its key is placed by MD5 like any other, so every release finds the part on the same hosts.
package struct PartName: Hashable, Sendable {
  /// The key prefix of all parts.
  package static let prefix = Key.reservedPrefix + Array("part/".utf8)
  /// The name of the field in which a part records the percent-encoded key of its value.
  package static let keyField = "\(ValueFields.userMetadataPrefix)Key"
  private static let numberMask: UInt64 = (1 << 48) - 1

  package let upload: UploadHandle
  /// 48 bits that distinguish the part from the other parts of its upload.
  package let number: UInt64

  /// Only the lower 48 bits of the number count.
  package init(_ upload: UploadHandle, number: UInt64) {
    (self.upload, self.number) = (upload, number & Self.numberMask)
  }

  /// Nil unless the text is 12 hexadecimal digits.
  package init?(_ upload: UploadHandle, digits: ArraySlice<UInt8>) {
    guard let bytes = Hexadecimal.bytes(digits), bytes.count == 6 else { return nil }
    self.init(upload, number: UInt64(BigEndian.integer(bytes[...])))
  }

  /// Nil unless the key is a part's.
  package init?(key: [UInt8]) {
    let words = key.dropFirst(Self.prefix.count).split(separator: HTTPByte.slash)
    guard key.starts(with: Self.prefix), words.count == 2, let upload = UploadHandle(words[0]) else { return nil }
    self.init(upload, digits: words[1])
  }

  /// The number in hexadecimal.
  package var digits: String { Hexadecimal.digits(Array(BigEndian.bytes(Int64(number)).suffix(6))) }

  /// The key under which the part is stored.
  package var key: Key { Key(reserved: Self.prefix + "\(upload)/\(digits)".utf8) }
}

extension Key {
  /// Creates a reserved key. Traps if `bytes` is not a valid key.
  init(reserved bytes: [UInt8]) {
    guard let key = try? Key(bytes) else { preconditionFailure("a reserved key is too long") }
    self = key
  }

  /// Whether this is the key of a part. Parts are written once and never changed.
  package var isPart: Bool { isReserved && bytes.starts(with: PartName.prefix) }
}

/// A range of a value that is stored under a key of its own.
package struct ValuePart: Equatable, Sendable {
  package let name: PartName
  /// The part's offsets in the whole value; not empty.
  package let offsets: Range<Int>
  package let checksum: ValueChecksum

  package init(_ name: PartName, offsets: Range<Int>, checksum: ValueChecksum) {
    (self.name, self.offsets, self.checksum) = (name, offsets, checksum)
  }

  /// Returns whether `head` describes this part. For a file that was copied without extended attributes, only the
  /// length can be compared.
  package func isDescribed(by head: ValueHead) -> Bool {
    head.byteCount == offsets.count && (head.checksum ?? checksum) == checksum
  }
}

/// The manifest that a key holds in place of a value that is stored in parts. docs/internals/formats.md specifies it.
package struct PartList: Equatable, Sendable {
  package static let partsMax = 10_000
  /// The maximum size of an encoded list.
  package static let encodedBytesMax = 1 << 20
  private static let magic = "kvnode parts "
  private static let headerPrefix = "\(magic)1 "

  package let upload: UploadHandle
  /// The parts in order, starting at offset 0 and without gaps.
  package let parts: [ValuePart]

  package init(_ upload: UploadHandle, _ parts: [ValuePart]) { (self.upload, self.parts) = (upload, parts) }

  /// The length of the whole value.
  package var byteCount: Int { parts.last?.offsets.upperBound ?? 0 }

  /// The encoded list: a header line, and one line per part.
  package var encoded: [UInt8] {
    let lines = parts.map { "\($0.name.digits) \($0.offsets.count) \($0.checksum)\n" }
    return Array(("\(Self.headerPrefix)\(upload)\n" + lines.joined()).utf8)
  }

  /// Returns whether `text` begins like a list of this or a later format version.
  package static func hasMagicPrefix(_ text: [UInt8]) -> Bool { text.starts(with: magic.utf8) }

  /// Returns whether the list of a value of `valueBytes` can have the size `writtenBytes`. Listings know only a list's
  /// size, not its content.
  static func isPlausibleSize(writtenBytes: Int, valueBytes: Int) -> Bool {
    // A part's line has 47 bytes plus the digits of its length.
    let (linesBytes, lineBytes) = (writtenBytes - headerPrefix.utf8.count - 25, 48...47 + "\(valueBytes)".utf8.count)
    let partCount = min(linesBytes / lineBytes.lowerBound, partsMax)
    return linesBytes >= 0 && linesBytes <= partCount * lineBytes.upperBound
  }

  /// Returns nil unless the text is a complete list.
  package init?(parsing text: [UInt8]) {
    let lines = text.split(separator: HTTPByte.lineFeed, omittingEmptySubsequences: false)
    guard text.last == HTTPByte.lineFeed, lines.count - 2 <= Self.partsMax, text.starts(with: Self.headerPrefix.utf8),
      let upload = UploadHandle(lines[0].dropFirst(Self.headerPrefix.utf8.count))
    else { return nil }
    var parts: [ValuePart] = []
    for line in lines.dropFirst().dropLast() {
      guard let part = Self.part(line, of: upload, at: parts.last?.offsets.upperBound ?? 0) else { return nil }
      parts.append(part)
    }
    self.init(upload, parts)
  }

  private static func part(_ line: ArraySlice<UInt8>, of upload: UploadHandle, at offset: Int) -> ValuePart? {
    let words = line.split(separator: HTTPByte.space, omittingEmptySubsequences: false)
    guard words.count == 3, let name = PartName(upload, digits: words[0]),
      let byteCount = Int(decimalDigits: String(decoding: words[1], as: UTF8.self)),
      byteCount > 0, byteCount <= HTTPHeadLimits.bodyBytesMax - offset,
      let checksum = ValueChecksum(entityTag: String(decoding: words[2], as: UTF8.self)[...])
    else { return nil }
    return ValuePart(name, offsets: offset..<offset + byteCount, checksum: checksum)
  }
}

/// Decides when a value is split, and how large its parts are.
package enum PartSize {
  /// Smaller values are never split, whether because of `SplitAbove=` or for lack of free space.
  package static let splitBytesMin = 64 << 20
  private static let usualBytes = 1 << 30
  private static let bytesMin = 16 << 20
  /// A disk holds at least this many parts, so that little of its capacity is left unusable.
  private static let partsPerDiskMin = 16

  /// The size of all parts of a value but the last. `valueBytes` is nil if the length is not known.
  package static func bytes(splitAboveBytes: Int, diskBytes: Int, valueBytes: Int?) -> Int {
    let wanted = min(usualBytes, splitAboveBytes, max(diskBytes / partsPerDiskMin / bytesMin, 1) * bytesMin)
    // Leaves some of the part count for the fragments of an unfinished part.
    return max(wanted, (valueBytes ?? 0) / (PartList.partsMax - 2 * UploadRecord.fragmentsMax) + 1)
  }

  /// Returns how many bytes of a value of unknown length are received into one file, and the size of the parts into
  /// which that file divides.
  package static func initialFileSizes(splitAboveBytes: Int, roomBytes: Int, diskBytes: Int) -> (
    bytes: Int, partBytes: Int
  ) {
    // The remaining free space is left for other writes, and for the upload's record and list.
    let limit = min(splitAboveBytes, max(roomBytes / 8 * 7, splitBytesMin))
    let count = (limit - 1) / bytes(splitAboveBytes: splitAboveBytes, diskBytes: diskBytes, valueBytes: limit) + 1
    let partBytes = (limit - 1) / count + 1
    return (count * partBytes, partBytes)
  }
}
