import KVHTTP

/// A value's metadata, as stored in the extended attribute `user.kvnode` of its file.
///
/// docs/internals/formats.md specifies the layout byte by byte. The attribute has at most 63 bytes unless the key is
/// versioned. Up to 64 bytes, ext4 stores an attribute inside a 256-byte inode; a longer one costs an extra block read
/// for every value.
package struct ValueAttribute: Equatable, Sendable {
  /// The extended attribute's name (xattr(7)).
  package static let name = "user.kvnode"
  /// The attribute's name for an old version. One file can be a key's current value and an old version at the same
  /// time, with a separate ballot for each.
  package static let oldVersionName = "user.kvnode.old"
  /// The size of the encoded attribute, without and with a `RequestToken`.
  package static let byteCount = 55
  package static let byteCountWithToken = 63
  /// The maximum size, which includes a version record.
  package static let byteCountMax = byteCountWithToken + VersionRecord.bytesMax
  /// The size of the first format, which had no ballot.
  package static let firstVersionByteCount = 34

  /// How many bytes the value has.
  package var valueBytes: Int
  /// When the value was committed, in nanoseconds since 1970-01-01T00:00:00Z.
  package var committedAtNanoseconds: Int64
  /// The value's XXH3-128 checksum in canonical (big-endian) order: 16 bytes.
  package var checksum: ValueChecksum
  /// The ID of the upload that supplied the bytes.
  package var blob: BlobID
  /// The ballot at which this disk accepted the value.
  package var ballot: Ballot
  /// Whether the file is a tombstone: an empty file that records the deletion of the key.
  package var isDeletion: Bool
  /// Identifies the write so that a retry is recognised; nil if the client sent no idempotency key.
  package var requestToken: RequestToken?
  package var versionRecord: VersionRecord?

  private static let recordVersion: UInt8 = 3
  private static let version: UInt8 = 2
  private static let firstVersion: UInt8 = 1
  private static let algorithmXXH3128: UInt8 = 1
  private static let deletionFlag: UInt8 = 1 << 0
  private static let requestFlag: UInt8 = 1 << 1

  package init(
    valueBytes: Int, committedAtNanoseconds: Int64, checksum: ValueChecksum, blob: BlobID, ballot: Ballot,
    isDeletion: Bool = false, requestToken: RequestToken? = nil, versionRecord: VersionRecord? = nil
  ) {
    self.versionRecord = versionRecord
    self.valueBytes = valueBytes
    self.committedAtNanoseconds = committedAtNanoseconds
    self.checksum = checksum
    self.blob = blob
    self.ballot = ballot
    self.isDeletion = isDeletion
    self.requestToken = requestToken
  }

  /// The attribute's bytes.
  package var encoded: [UInt8] {
    var writer = ByteWriter()
    writer.write(versionRecord == nil ? Self.version : Self.recordVersion)
    writer.write(Self.algorithmXXH3128)
    writer.write(Int64(valueBytes))
    writer.write(committedAtNanoseconds)
    writer.write(checksum)
    writer.write(blob)
    writer.write(ballot)
    writer.write((isDeletion ? Self.deletionFlag : 0) | (requestToken == nil ? 0 : Self.requestFlag))
    if let requestToken { writer.write(requestToken.number) }
    versionRecord?.write(to: &writer)
    return writer.bytes
  }

  /// Decodes an attribute. Throws for any form that no release so far has written.
  package init(decoding bytes: [UInt8]) throws(ValueAttributeError) {
    guard let version = bytes.first else { throw .wrongByteCount(0) }
    guard (Self.firstVersion...Self.recordVersion).contains(version) else { throw .unknownVersion(version) }
    let fixedCount = Self.byteCount(version, bytes)
    if version == Self.recordVersion { versionRecord = VersionRecord(decoding: Array(bytes.dropFirst(fixedCount))) }
    guard version == Self.recordVersion ? versionRecord != nil : bytes.count == fixedCount else {
      throw .wrongByteCount(bytes.count)
    }
    guard bytes[1] == Self.algorithmXXH3128 else { throw .unknownAlgorithm(bytes[1]) }
    valueBytes = Int(BigEndian.integer(bytes[2..<10]))
    committedAtNanoseconds = BigEndian.integer(bytes[10..<18])
    guard valueBytes >= 0 else { throw .negativeLength(valueBytes) }
    checksum = ValueChecksum(
      high: UInt64(bitPattern: BigEndian.integer(bytes[18..<26])),
      low: UInt64(bitPattern: BigEndian.integer(bytes[26..<34])))
    if version != Self.firstVersion {
      blob = BlobID(member: Self.member(bytes[34..<36]), counter: Self.counter(bytes[36..<44]))
      ballot = Ballot(counter: Self.counter(bytes[44..<52]), member: Self.member(bytes[52..<54]))
      guard bytes[54] & ~(Self.deletionFlag | Self.requestFlag) == 0 else { throw .unknownFlags(bytes[54]) }
      isDeletion = bytes[54] & Self.deletionFlag != 0
      guard !isDeletion || valueBytes == 0 else { throw .deletionOfBytes(valueBytes) }
      requestToken = fixedCount > Self.byteCount ? RequestToken(number: Self.counter(bytes[55..<63])) : nil
    } else {
      // The first format has no upload ID or ballot, so both are derived from the commit time. The result is the same
      // on each disk, and higher than that of any earlier value.
      (blob, ballot) = Self.implicitBlobAndBallot(committedAtNanoseconds: committedAtNanoseconds)
      isDeletion = false
      requestToken = nil
    }
  }

  /// Returns the size of the attribute that begins with `bytes`, excluding any version record.
  private static func byteCount(_ version: UInt8, _ bytes: [UInt8]) -> Int {
    guard version != firstVersion else { return firstVersionByteCount }
    return bytes.count > 54 && bytes[54] & requestFlag != 0 ? byteCountWithToken : byteCount
  }

  /// Returns the upload ID and ballot for a value that has none recorded. Both use member 0 and the commit time.
  package static func implicitBlobAndBallot(committedAtNanoseconds: Int64) -> (BlobID, Ballot) {
    let nanoseconds = UInt64(max(committedAtNanoseconds, 0))
    return (
      BlobID(member: Member(0), counter: nanoseconds),
      Ballot(counter: max(nanoseconds / 1000, 1), member: Member(0))
    )
  }

  private static func member(_ bytes: ArraySlice<UInt8>) -> Member { Member(BigEndian.shortInteger(bytes)) }

  private static func counter(_ bytes: ArraySlice<UInt8>) -> UInt64 { UInt64(bitPattern: BigEndian.integer(bytes)) }
}

/// Converts integers to and from big-endian bytes, as used in attributes and in the index.
package enum BigEndian {
  /// Encodes an integer as eight bytes.
  package static func bytes(_ value: Int64) -> [UInt8] {
    (0..<8).map { UInt8(truncatingIfNeeded: value >> (56 - 8 * $0)) }
  }

  /// Decodes an integer from up to eight bytes.
  package static func integer(_ bytes: ArraySlice<UInt8>) -> Int64 { bytes.reduce(0) { $0 << 8 | Int64($1) } }

  /// Encodes an integer as two bytes.
  package static func bytes(_ value: UInt16) -> [UInt8] { [UInt8(value >> 8), UInt8(value & 0xFF)] }

  /// Decodes an integer from two bytes.
  package static func shortInteger(_ bytes: ArraySlice<UInt8>) -> UInt16 { bytes.reduce(0) { $0 << 8 | UInt16($1) } }
}

/// Why an attribute cannot be used. The value is then served as unverified.
package enum ValueAttributeError: Error, Equatable {
  case wrongByteCount(Int)
  case unknownVersion(UInt8)
  case unknownAlgorithm(UInt8)
  case negativeLength(Int)
  case unknownFlags(UInt8)
  case deletionOfBytes(Int)
}

/// A value's XXH3-128 checksum (https://github.com/Cyan4973/xxHash, doc/xxhash_spec.md).
package struct ValueChecksum: Hashable, Sendable, CustomStringConvertible {
  /// The upper 64 bits.
  package let high: UInt64
  /// The lower 64 bits.
  package let low: UInt64

  package init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  /// The 16 bytes in canonical order, most significant first, as `xxhsum -H128` prints them.
  package var bytes: [UInt8] {
    [UInt8](capacity: 16) { bytes in
      for index in UInt64(0)..<8 { bytes.append(UInt8(truncatingIfNeeded: high >> (56 - 8 * index))) }
      for index in UInt64(0)..<8 { bytes.append(UInt8(truncatingIfNeeded: low >> (56 - 8 * index))) }
    }
  }

  /// 32 hex digits.
  package var description: String { Hexadecimal.digits(bytes) }

  /// The value's entity tag without its quotes. The tag has a prefix, because clients that compare tags with their own
  /// hashes would mistake bare hexadecimal digits for an MD5.
  package var entityTag: String { Self.entityTagPrefix + description }

  /// Appends the ETag field.
  package func appendEntityTag(to fields: inout HTTPFields) {
    // The length is that of the prefix, two quotes and 32 digits.
    fields.append("ETag", bytesMax: Self.entityTagPrefix.utf8.count + 34) { text in
      text.append(UInt8(ascii: "\""))
      writeEntityTag(to: &text)
      text.append(UInt8(ascii: "\""))
    }
  }

  /// Writes the entity tag without its quotes.
  func writeEntityTag(to text: inout OutputSpan<UInt8>) {
    text.append(text: Self.entityTagPrefix)
    Hexadecimal.write(high, to: &text)
    Hexadecimal.write(low, to: &text)
  }

  /// Parses an entity tag without its quotes. Also accepts the digits alone.
  package init?(entityTag: Substring) { self.init(entityTag: entityTag.utf8.span) }

  init?(entityTag text: Span<UInt8>) {
    let prefix = Self.entityTagPrefix.utf8.span
    let start = text.extracting(first: prefix.count).compared(to: prefix) == 0 ? prefix.count : 0
    guard text.count - start == 32 else { return nil }
    var (high, low): (UInt64, UInt64) = (0, 0)
    for index in start..<text.count {
      guard let digit = HTTPByte.hexadecimalValue(text[index]) else { return nil }
      high = high << 4 | low >> 60
      low = low << 4 | UInt64(digit)
    }
    self.init(high: high, low: low)
  }

  private static let entityTagPrefix = "xxh3-"
}
