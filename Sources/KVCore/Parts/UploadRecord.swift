import KVHTTP

/// The state of an upload in parts. The record is itself stored as a value and changes only by compare-and-swap, so any
/// node can continue the upload. docs/internals/formats.md specifies it.
package struct UploadRecord: Equatable, Sendable {
  /// The progress of the upload. The phase never moves backwards.
  package enum Phase: UInt8, Sendable {
    /// Parts are being added.
    case open
    /// A request has begun to complete the upload. The key's owners may be concatenating the parts into one file.
    case composing
    /// The part list may have been stored under the key, or may be about to be.
    case listing
    /// The value was stored. The record is kept for a client that has missed the response.
    case complete
    /// The upload has ended without a value. The record is kept until the parts are removed.
    case cancelled
  }

  /// The maximum number of fragments that one part may have before they are joined.
  package static let fragmentsMax = 100
  package static let encodedBytesMax = 1 << 20
  /// The Content-Type of a record that is valid only while its request keeps renewing it. The type is visible in
  /// listings.
  package static let leaseType = "application/vnd.kvnode.lease"
  private static let version: UInt8 = 1
  private static let recordInfix = Array("/open/".utf8)

  package let handle: UploadHandle
  /// The key under which the value will be stored.
  package let key: Key
  /// The size of all parts but the last, once their fragments are joined.
  package let partBytes: Int
  /// The header lines of the request that began the upload: the value's metadata, preconditions and digests.
  package var creationHeaderLines: [UInt8] = []
  /// The length of the value, once it is known.
  package var byteCount: Int?
  package var phase = Phase.open
  /// `attempts` as they are stored.
  var attemptLines: [UInt8] = []
  /// The checksum and digests of the stored value, which are reported to the client.
  package var checksum: ValueChecksum?
  package var digests: String?
  /// The parts, sorted by offset. There may be gaps.
  package var parts: [ValuePart] = []

  /// An upload without any bytes yet.
  package init(_ handle: UploadHandle, of key: Key, partBytes: Int, byteCount: Int?) {
    (self.handle, self.key, self.partBytes, self.byteCount) = (handle, key, partBytes, byteCount)
  }

  /// Returns the key of an upload's record. The record is in the value's slot, so that the upload needs no additional
  /// host to be up.
  package static func key(of handle: UploadHandle, at slot: Slot) -> Key {
    let digits = Hexadecimal.digits([UInt8(slot.group), UInt8(slot.indexInGroup)])
    return Key(reserved: Key.reservedPrefix + "at/\(digits)".utf8 + recordInfix + handle.description.utf8)
  }

  /// Returns whether `key` is the key of an upload's record.
  package static func isStored(under key: Key) -> Bool {
    key.explicitSlot != nil
      && key.bytes.dropFirst(Key.reservedPrefix.count + "at/0000".utf8.count).starts(with: recordInfix)
  }

  /// The number of contiguous bytes received from the beginning of the value.
  package var offset: Int {
    if phase == .complete { return byteCount ?? 0 }
    return parts.reduce(0) { $1.offsets.lowerBound == $0 ? $1.offsets.upperBound : $0 }
  }

  /// Returns the offsets of the whole part that contains `offset`.
  package func partRange(at offset: Int) -> Range<Int> {
    let start = offset / partBytes * partBytes
    return start..<max(offset + 1, min(start + partBytes, byteCount ?? .max))
  }

  /// Returns the stored fragments of the part that contains `offset`.
  package func fragments(at offset: Int) -> [ValuePart] {
    let stretch = partRange(at: offset)
    return parts.filter { $0.offsets.overlaps(stretch) }
  }

  /// Adds a part in place of those that it overlaps.
  package mutating func add(_ part: ValuePart) {
    parts.removeAll { $0.offsets.overlaps(part.offsets) }
    parts.insert(part, at: parts.firstIndex { $0.offsets.lowerBound > part.offsets.lowerBound } ?? parts.endIndex)
  }

  /// Whether a request may still store the value.
  package var isUnfinished: Bool { phase != .complete && phase != .cancelled }

  /// The record once the upload has ended without a value.
  package var cancelled: UploadRecord {
    var next = self
    next.phase = .cancelled
    return next
  }

  /// Returns the record for after the value has been stored. It keeps naming the parts only if no part list can name
  /// them.
  package func completed(_ checksum: ValueChecksum?, _ digests: String?) -> UploadRecord {
    var next = self
    (next.phase, next.byteCount, next.checksum, next.digests) = (.complete, offset, checksum, digests)
    (next.attemptLines, next.parts) = ([], phase == .listing ? [] : parts)
    return next
  }

  /// The encoded record.
  package var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(Self.version)
    writer.write(handle.description)
    writer.write(key.bytes)
    writer.write(UInt64(partBytes))
    writer.write(creationHeaderLines)
    writer.write(byteCount) { $0.write(UInt64($1)) }
    writer.write(phase.rawValue)
    writer.write(attemptLines)
    writer.write(checksum) { $0.write($1) }
    writer.write(digests) { $0.write($1) }
    writer.write(parts) { writer, part in
      writer.write(part.name.number)
      writer.write(UInt64(part.offsets.lowerBound))
      writer.write(UInt64(part.offsets.upperBound))
      writer.write(part.checksum)
    }
    return writer.bytes
  }

  /// Decodes the format of `encoded`.
  package init(parsing bytes: [UInt8]) throws(ByteReader.Malformed) {
    typealias Malformed = ByteReader.Malformed
    var reader = ByteReader(bytes)
    guard try reader.byte() == Self.version, let handle = UploadHandle(try reader.bytes(max: 24)[...]),
      let key = try? Key(try reader.bytes(max: Key.bytesMax))
    else { throw Malformed("it is not a record of version \(Self.version)") }
    self.init(handle, of: key, partBytes: max(Int(try reader.count()), 1), byteCount: nil)
    creationHeaderLines = try reader.bytes(max: HTTPHeadLimits.headBytesMax)
    byteCount = try reader.optional { reader throws(Malformed) in Int(try reader.count()) }
    guard let phase = Phase(rawValue: try reader.byte()) else { throw Malformed("an unknown phase") }
    self.phase = phase
    attemptLines = try reader.bytes(max: HTTPHeadLimits.headBytesMax)
    checksum = try reader.optional { reader throws(Malformed) in try reader.checksum() }
    digests = try reader.optional { reader throws(Malformed) in try reader.text(max: ValueFields.attributeBytesMax) }
    parts = try reader.list(max: PartList.partsMax) { reader throws(Malformed) in
      let name = PartName(handle, number: try reader.integer64())
      let (start, end) = (Int(try reader.count()), Int(try reader.count()))
      guard start < end else { throw Malformed("a part without bytes") }
      return ValuePart(name, offsets: start..<end, checksum: try reader.checksum())
    }
    try reader.end()
  }
}
