import KVCore
import KVHTTP
import KVLinux

/// The store's keys for buckets and objects, as specified in docs/internals/formats.md.
enum S3Name {
  /// The key prefix of bucket records, which the bucket's name follows. A record is an empty value, created with the
  /// bucket.
  static let buckets = DeletedBuckets.presentPrefix

  static func bucket(_ name: String) -> [UInt8] { buckets + name.utf8 }

  /// Returns the store's key for an object. Its length must already have been checked, as `S3Request` does.
  static func object(_ key: [UInt8], in bucket: String) -> Key {
    guard let key = try? Key(Array("\(bucket)/".utf8) + key) else { preconditionFailure("the key was not checked") }
    return key
  }
}

/// Identifies a multipart upload, and derives the keys of its record, its parts and its object.
struct S3UploadName: Sendable {
  /// The key prefix of all upload records.
  static let recordsPrefix = Key.multipartPrefix
  /// The key prefix of all parts.
  static let allPartsPrefix = Key.explicitSlotPrefix
  /// The byte between the object's key and the upload ID. It never occurs in an ID.
  private static let separator: UInt8 = 0

  let bucket: String
  let objectKey: [UInt8]
  let id: String

  init(_ id: String, of objectKey: [UInt8], in bucket: String) {
    (self.id, self.objectKey, self.bucket) = (id, objectKey, bucket)
  }

  /// Parses the key of an upload record.
  init?(parsing name: [UInt8]) {
    let path = name.dropFirst(Self.recordsPrefix.count).split(separator: HTTPByte.slash, maxSplits: 1)
    guard name.starts(with: Self.recordsPrefix), path.count == 2, let end = path[1].lastIndex(of: Self.separator) else {
      return nil
    }
    bucket = String(decoding: path[0], as: UTF8.self)
    objectKey = Array(path[1][..<end])
    id = String(decoding: path[1][(end + 1)...], as: UTF8.self)
  }

  /// Returns the key prefix of a bucket's upload records, which sort by object key.
  static func recordsPrefix(in bucket: String) -> [UInt8] { recordsPrefix + "\(bucket)/".utf8 }

  /// The key of the upload's record, which holds the metadata of the future object.
  var name: [UInt8] { Self.recordsPrefix(in: bucket) + objectKey + [Self.separator] + id.utf8 }

  /// The first key after all upload records of the object.
  var keyAfterObjectUploads: [UInt8] { Self.recordsPrefix(in: bucket) + objectKey + [Self.separator + 1] }

  /// The store's key for the object.
  var object: Key { S3Name.object(objectKey, in: bucket) }

  /// The key prefix of the parts, which sort by number. They are placed in the object's slot, so that its owners can
  /// assemble it from local files.
  var partsPrefix: [UInt8] {
    let slot = object.slot
    return Self.allPartsPrefix + "\(Hexadecimal.digits([UInt8(slot.group), UInt8(slot.indexInGroup)]))/\(id)/".utf8
  }

  func part(_ number: Int) -> [UInt8] {
    let digits = "\(number)"
    return partsPrefix + String(repeating: "0", count: max(0, Self.partDigits - digits.count)).utf8 + digits.utf8
  }

  /// The location of the upload's record and parts; nil if the ID is invalid.
  var address: UploadAddress? {
    guard isWellFormed, let handle = UploadHandle(Array(id.utf8.suffix(Self.handleDigits))[...]),
      let record = try? Key(name)
    else { return nil }
    return UploadAddress(handle: handle, key: object, recordKey: record, partPrefix: partsPrefix, isMultipart: true)
  }

  /// The upload's start time. Its ID begins with the milliseconds since 1970.
  var begunAt: HTTPDate? {
    Int(id.prefix(16), radix: 16).map { HTTPDate(secondsSince1970: $0 / 1000) }
  }

  /// Whether the client-supplied ID is well formed, so that such an upload could exist.
  var isWellFormed: Bool {
    !id.isEmpty && id.utf8.allSatisfy { HTTPByte.hexadecimalValue($0) != nil } && name.count <= Key.bytesMax
  }

  /// Returns the part number in the key of a part.
  static func number(ofPart name: [UInt8]) -> Int? {
    Int(decimalDigits: String(decoding: name.suffix(partDigits), as: UTF8.self))
  }

  private static let partDigits = 5
  private static let handleDigits = 24
}
