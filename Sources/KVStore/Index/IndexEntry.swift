import KVCore
import KVHTTP
import KVLinux

/// The encoding of a value's listing entry in the index: its name (the LMDB key) and its bytes.
///
/// A name has at most 511 bytes, but a key has up to 1024. The name of a long key is therefore a prefix of the key, the
/// *stem*, followed by a digest. Names with the same stem are not in key order, so a listing reads all of them before
/// it ends a page.
enum IndexEntry {
  /// The length of a stem. Keys up to this length are their own names.
  static let stemBytes = OrderedMap.keyBytesMax - 17
  private static let digestBytes = 16
  private static let version: UInt8 = 1

  /// Returns the name under which a key is stored.
  static func name(_ key: [UInt8]) -> [UInt8] {
    key.count <= stemBytes ? key : stem(key) + SHA256.digest(key).prefix(digestBytes)
  }

  /// Returns the first `stemBytes` bytes of a key. The names of this key and of all later keys sort at or after the
  /// stem.
  static func stem(_ key: [UInt8]) -> [UInt8] { key.count <= stemBytes ? key : Array(key[..<stemBytes]) }

  /// Returns whether a name is that of a long key, and so ends in a digest.
  static func isLong(_ name: [UInt8]) -> Bool { name.count > stemBytes }

  private static let checksumFlag: UInt8 = 1 << 0
  private static let tagFlag: UInt8 = 1 << 1
  private static let recordFlag: UInt8 = 1 << 2
  private static let millisecondFlag: UInt8 = 1 << 3
  private static let allFlags = checksumFlag | tagFlag | recordFlag | millisecondFlag

  /// Encodes a value's listing entry. The entry of a long key also contains the whole key.
  static func encode(_ value: ListedValue) -> [UInt8] {
    let type = Array((value.contentType ?? "").utf8)
    let flags =
      (value.checksum == nil ? 0 : checksumFlag) | (value.tag == nil ? 0 : tagFlag)
      | (value.versionRecord == nil ? 0 : recordFlag) | (value.millisecond == 0 ? 0 : millisecondFlag)
    var bytes = [version, flags, UInt8(type.count >> 8), UInt8(type.count & 0xFF)]
    bytes += BigEndian.bytes(Int64(value.byteCount)) + BigEndian.bytes(Int64(value.modifiedAt.secondsSince1970))
    bytes += value.checksum?.bytes ?? []
    bytes += type
    if let tag = value.tag { bytes += BigEndian.bytes(UInt16(tag.utf8.count)) + tag.utf8 }
    if let record = value.versionRecord?.encoded { bytes += [UInt8(record.count)] + record }
    if value.millisecond > 0 { bytes += BigEndian.bytes(value.millisecond) }
    return value.key.count <= stemBytes ? bytes : bytes + value.key
  }

  /// Decodes a listing entry. Returns nil if it is malformed or has another format version.
  static func decode(_ name: [UInt8], _ bytes: [UInt8]) -> ListedValue? {
    guard bytes.count >= 20, bytes[0] == version, bytes[1] & ~allFlags == 0 else { return nil }
    var rest = bytes[20...]
    func take(_ count: Int) -> ArraySlice<UInt8>? {
      guard rest.count >= count else { return nil }
      defer { rest = rest.dropFirst(count) }
      return rest.prefix(count)
    }
    var checksum: ValueChecksum?
    if bytes[1] & checksumFlag != 0 {
      guard let high = take(8), let low = take(8) else { return nil }
      checksum = ValueChecksum(
        high: UInt64(bitPattern: BigEndian.integer(high)), low: UInt64(bitPattern: BigEndian.integer(low)))
    }
    guard let type = take(Int(BigEndian.shortInteger(bytes[2..<4]))) else { return nil }
    var tag: String?
    if bytes[1] & tagFlag != 0 {
      guard let count = take(2), let text = take(Int(BigEndian.shortInteger(count))) else { return nil }
      tag = String(decoding: text, as: UTF8.self)
    }
    var record: VersionRecord?
    if bytes[1] & recordFlag != 0 {
      record = take(1)?.first.flatMap { take(Int($0)) }.flatMap { VersionRecord(decoding: Array($0)) }
      guard record != nil else { return nil }
    }
    let millisecond = bytes[1] & millisecondFlag == 0 ? 0 : take(2).map(BigEndian.shortInteger)
    let key = isLong(name) ? Array(rest) : name
    guard name.starts(with: stem(key)), let millisecond, millisecond < 1000 else { return nil }
    var value = ListedValue(
      key: key, byteCount: Int(BigEndian.integer(bytes[4..<12])), checksum: checksum,
      modifiedAt: HTTPDate(secondsSince1970: Int(BigEndian.integer(bytes[12..<20]))),
      contentType: type.isEmpty ? nil : String(decoding: type, as: UTF8.self), tag: tag, versionRecord: record)
    value.millisecond = millisecond
    return value
  }
}

extension ListedValue {
  /// Creates the listing entry of a value from its attribute and fields.
  init(_ key: Key, _ attribute: ValueAttribute, _ fields: ValueFields) {
    self.init(
      key: key.bytes, byteCount: attribute.valueBytes, checksum: attribute.checksum,
      modifiedAt: HTTPDate(nanosecondsSince1970: attribute.committedAtNanoseconds),
      contentType: fields.contentType, tag: fields.s3Tag, versionRecord: attribute.versionRecord)
    millisecond = fields.millisecond(storedAt: modifiedAt)
  }
}
