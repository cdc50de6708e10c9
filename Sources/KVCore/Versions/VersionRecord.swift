import KVHTTP

/// What is recorded of a value or a deletion whose key keeps versions. It is part of what the owners decide, so it changes atomically
/// with the key. docs/internals/formats.md specifies its bytes.
package struct VersionRecord: Hashable, Sendable {
  package static let bytesMax = 54
  /// The most bytes of fields beside such a value: ext4's block for attributes must hold two records besides.
  package static let fieldsBytesMax = 3700
  /// A date that is further ahead comes from a wrong clock.
  package static let leadMillisecondsMax: Int64 = 10_000
  /// The id for clients, and the whole record for nodes.
  package static let numberField = "Kvnode-Version"
  package static let recordField = "Kvnode-Version-Record"

  package let number: VersionNumber
  /// Since 1970. It rises along a key's history, unless a clock was wrong or a follower has stated it. A change of tags or locks keeps it.
  package let storedAtMilliseconds: Int64
  /// Whether it was stored while S3's versioning was not enabled.
  package var isNull = false
  /// Whether it stands for a deletion.
  package var isMarker = false
  /// Whether the key had no value before it.
  package var isCreation = false
  /// Of a current version: the one that S3 calls `null`. Other versions with `isNull` are hidden from S3.
  package var nullNumber: VersionNumber?
  /// Nil for a client without an access key.
  package var writer: VersionWriter?
  package var lock = VersionLock()
  /// Of an old version: since when it is one.
  package var replacedAtMilliseconds: Int64?

  package init(number: VersionNumber, storedAtMilliseconds: Int64) {
    (self.number, self.storedAtMilliseconds) = (number, storedAtMilliseconds)
  }

  /// The id that clients of S3 know it by.
  package var s3Name: VersionName { isNull ? .null : .number(number) }

  /// Whether S3 shows it among the versions of a key with that current version.
  package func isShownToS3(current: VersionRecord?) -> Bool { !isNull || number == current?.nullNumber }

  /// Adds the fields that name it.
  package func append(to fields: inout HTTPFields) {
    fields.append(Self.numberField, number.description)
    fields.append(Self.recordField, digits)
  }

  /// Reads them.
  package init?(_ fields: HTTPFields) {
    guard let digits = fields[Self.recordField] else { return nil }
    self.init(digits: ArraySlice(digits.utf8))
  }
}

/// Stands for the name of an access key in eight bytes (FNV-1a). Administrators choose the names, so no client can contrive a collision.
package struct VersionWriter: Hashable, Sendable, CustomStringConvertible {
  let hash: UInt64

  init(hash: UInt64) { self.hash = hash }

  package init(tokenName: String) { hash = FNV1a.hash(tokenName.utf8) }

  /// The writers of a second site's versions; no access key has such a name. The second marks a version whose time does not say when it
  /// became the current one, as after a restore of the first site.
  package static let follower = VersionWriter(tokenName: "kvctl follow")
  package static let followerOfMisdated = VersionWriter(tokenName: "kvctl follow, misdated")

  package var isFollower: Bool { self == .follower || self == .followerOfMisdated }

  /// Reads `description`.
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
    self.init(number: VersionNumber(try reader.ballot()), storedAtMilliseconds: try reader.milliseconds())
    (isNull, isMarker, isCreation) = (has(0), has(1), has(2))
    if has(3) { nullNumber = VersionNumber(try reader.ballot()) }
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

  /// The bytes in hexadecimal.
  var digits: String { Hexadecimal.digits(encoded) }

  init?(digits: ArraySlice<UInt8>) {
    guard let bytes = Hexadecimal.bytes(digits) else { return nil }
    self.init(decoding: bytes)
  }
}

extension ByteReader {
  /// A time between 1970 and the end of the year 9999.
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
