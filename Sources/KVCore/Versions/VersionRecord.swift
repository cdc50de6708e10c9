import KVHTTP

/// The version metadata of a value or deletion whose key is versioned. The record is part of the state that the owners
/// vote on, so it changes atomically with the key. docs/internals/formats.md specifies its encoding.
package struct VersionRecord: Hashable, Sendable {
  package static let bytesMax = 54
  /// The maximum size of a versioned value's fields. ext4's attribute block must also have space for two records.
  package static let fieldsBytesMax = 3700
  /// A time that is further in the future than this is assumed to come from a wrong clock.
  package static let clockSkewMillisecondsMax: Int64 = 10_000
  /// The header fields that carry the version's ID for clients, and the whole record for nodes.
  package static let numberField = "Kvnode-Version"
  package static let recordField = "Kvnode-Version-Record"

  package let number: VersionID
  /// When the version was stored, in milliseconds since 1970. The time increases along a key's history, unless a clock
  /// was wrong or a follower supplied it. Changing tags or locks does not alter it.
  package let storedAtMilliseconds: Int64
  /// Whether the version was stored while S3 versioning was not enabled.
  package var isNull = false
  /// Whether the version is a delete marker.
  package var isMarker = false
  /// Whether the key had no value before this version.
  package var isCreation = false
  /// In the current version's record: the version that S3 calls `null`. Other versions with `isNull` are hidden from
  /// S3.
  package var nullNumber: VersionID?
  /// The access key that wrote the version; nil for a client without one.
  package var writer: VersionWriter?
  package var lock = VersionLock()
  /// In an old version's record: when the version was replaced.
  package var replacedAtMilliseconds: Int64?

  package init(number: VersionID, storedAtMilliseconds: Int64) {
    (self.number, self.storedAtMilliseconds) = (number, storedAtMilliseconds)
  }

  /// The version's ID as S3 clients see it.
  package var s3Name: VersionName { isNull ? .null : .number(number) }

  /// Returns whether S3 lists this version, given the key's current version.
  package func isShownToS3(current: VersionRecord?) -> Bool { !isNull || number == current?.nullNumber }

  /// Appends the header fields that carry the version's ID and record.
  package func append(to fields: inout HTTPFields) {
    fields.append(Self.numberField, number.description)
    fields.append(Self.recordField, digits)
  }

  /// Reads the record from header fields. Returns nil if it is absent or malformed.
  package init?(_ fields: HTTPFields) {
    guard let digits = fields[Self.recordField] else { return nil }
    self.init(digits: ArraySlice(digits.utf8))
  }
}

/// Identifies the writer of a version by the 8-byte FNV-1a hash of its access key's name. Administrators choose the
/// names, so a client cannot construct a collision.
package struct VersionWriter: Hashable, Sendable, CustomStringConvertible {
  let hash: UInt64

  init(hash: UInt64) { self.hash = hash }

  package init(tokenName: String) { hash = FNV1a.hash(tokenName.utf8) }

  /// The writers of a second site's versions; no access key can have these names. `followerWithUnreliableTime` marks a
  /// version whose time is not when it became current, for example after a restore of the first site.
  package static let follower = VersionWriter(tokenName: "kvctl follow")
  package static let followerWithUnreliableTime = VersionWriter(tokenName: "kvctl follow, misdated")

  package var isFollower: Bool { self == .follower || self == .followerWithUnreliableTime }

  /// Parses the format of `description`.
  package init?(digits: ArraySlice<UInt8>) {
    guard let bytes = Hexadecimal.bytes(digits), bytes.count == 8 else { return nil }
    hash = UInt64(bitPattern: BigEndian.integer(bytes[...]))
  }

  /// 16 hexadecimal digits.
  package var description: String { Hexadecimal.digits(BigEndian.bytes(Int64(bitPattern: hash))) }
}

extension VersionRecord {
  package func write(to writer: inout ByteWriter) {
    let flags = [
      isNull, isMarker, isCreation, nullNumber != nil, self.writer != nil, replacedAtMilliseconds != nil,
    ]
    writer.write(flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) })
    writer.write(number.ballot)
    writer.write(storedAtMilliseconds)
    if let nullNumber { writer.write(nullNumber.ballot) }
    if let hash = self.writer?.hash { writer.write(hash) }
    if let replacedAtMilliseconds { writer.write(replacedAtMilliseconds) }
    lock.write(to: &writer)
  }

  package init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let flags = try reader.byte()
    guard flags < 1 << 6 else { throw ByteReader.Malformed("a version with the flags \(flags)") }
    let has = { (bit: UInt8) in flags >> bit & 1 == 1 }
    self.init(number: VersionID(try reader.ballot()), storedAtMilliseconds: try reader.milliseconds())
    (isNull, isMarker, isCreation) = (has(0), has(1), has(2))
    if has(3) { nullNumber = VersionID(try reader.ballot()) }
    if has(4) { writer = VersionWriter(hash: try reader.integer64()) }
    if has(5) { replacedAtMilliseconds = try reader.milliseconds() }
    lock = try VersionLock(reading: &reader)
  }

  package var encoded: [UInt8] {
    var writer = ByteWriter()
    write(to: &writer)
    return writer.bytes
  }

  package init?(decoding bytes: [UInt8]) {
    var reader = ByteReader(bytes)
    guard let record = try? VersionRecord(reading: &reader), (try? reader.end()) != nil else { return nil }
    self = record
  }

  /// The encoded record in hexadecimal.
  var digits: String { Hexadecimal.digits(encoded) }

  init?(digits: ArraySlice<UInt8>) {
    guard let bytes = Hexadecimal.bytes(digits) else { return nil }
    self.init(decoding: bytes)
  }
}

extension ByteReader {
  /// Reads a time in milliseconds, which must be between 1970 and the end of the year 9999.
  mutating func milliseconds() throws(Malformed) -> Int64 {
    let time = try signed64()
    guard (0...HTTPDate.millisecondsMax).contains(time) else { throw Malformed("the time \(time)") }
    return time
  }
}

extension HTTPDate {
  /// The end of the year 9999.
  package static let millisecondsMax: Int64 = 253_402_300_799_999

  package init(millisecondsSince1970 time: Int64) { self.init(secondsSince1970: Int(time / 1000)) }

  package var millisecondsSince1970: Int64 { Int64(secondsSince1970) * 1000 }

  /// `2026-01-31T12:00:00.123Z`.
  package static func timestamp(milliseconds time: Int64) -> String {
    "\(HTTPDate(millisecondsSince1970: time).timestamp.dropLast()).\(String(1000 + time % 1000).dropFirst())Z"
  }
}
