import KVCore
import KVHTTP
import KVLinux

/// Under which keys of the store the gateway finds what it knows. docs/internals/formats.md specifies them.
enum S3Name {
  /// Those of all buckets begin so; what follows is the name. Its value is empty, and was made when the bucket was.
  static let buckets = DeletedBuckets.presentPrefix

  static func bucket(_ name: String) -> [UInt8] { buckets + name.utf8 }

  /// An object's value. The request's reader has seen to it that it is not too long.
  static func object(_ key: [UInt8], in bucket: String) -> Key {
    guard let key = try? Key(Array("\(bucket)/".utf8) + key) else { preconditionFailure("the key was not checked") }
    return key
  }
}

/// An upload of an object in parts, and the names of all that there is of it.
struct S3UploadName: Sendable {
  /// Those of all uploads begin so.
  static let all = Key.multipartPrefix
  /// Those of all parts begin so.
  static let allParts = Key.placedPrefix
  /// What stands before the identifier, which does not have it.
  private static let separator: UInt8 = 0

  let bucket: String
  let objectKey: [UInt8]
  let id: String

  init(_ id: String, of objectKey: [UInt8], in bucket: String) {
    (self.id, self.objectKey, self.bucket) = (id, objectKey, bucket)
  }

  /// Reads the name of one.
  init?(parsing name: [UInt8]) {
    let path = name.dropFirst(Self.all.count).split(separator: HTTPByte.slash, maxSplits: 1)
    guard name.starts(with: Self.all), path.count == 2, let end = path[1].lastIndex(of: Self.separator) else {
      return nil
    }
    bucket = String(decoding: path[0], as: UTF8.self)
    objectKey = Array(path[1][..<end])
    id = String(decoding: path[1][(end + 1)...], as: UTF8.self)
  }

  /// Those of the uploads of a bucket begin so, in the order of the objects' keys.
  static func all(in bucket: String) -> [UInt8] { all + "\(bucket)/".utf8 }

  /// Its record, with the fields that the object will have.
  var name: [UInt8] { Self.all(in: bucket) + objectKey + [Self.separator] + id.utf8 }

  /// The first name that comes behind all uploads of the object.
  var behindObject: [UInt8] { Self.all(in: bucket) + objectKey + [Self.separator + 1] }

  /// The object's value.
  var object: Key { S3Name.object(objectKey, in: bucket) }

  /// The parts, in their order. They lie where the object will, so that its owners make it out of their own files.
  var parts: [UInt8] {
    let slot = object.slot
    return Self.allParts + "\(Hexadecimal.digits([UInt8(slot.group), UInt8(slot.place)]))/\(id)/".utf8
  }

  func part(_ number: Int) -> [UInt8] {
    let digits = "\(number)"
    return parts + String(repeating: "0", count: max(0, Self.partDigits - digits.count)).utf8 + digits.utf8
  }

  /// Where its record and its parts are; nil if there can be no such upload.
  var address: UploadAddress? {
    guard isPossible, let handle = UploadHandle(Array(id.utf8.suffix(Self.handleDigits))[...]),
      let record = try? Key(name)
    else { return nil }
    return UploadAddress(handle: handle, key: object, recordKey: record, partPrefix: parts, isMultipart: true)
  }

  /// When it began: its identifier starts with the milliseconds since 1970.
  var begunAt: HTTPDate? {
    Int(id.prefix(16), radix: 16).map { HTTPDate(secondsSince1970: $0 / 1000) }
  }

  /// Whether there can be an upload of that identifier, which a client says.
  var isPossible: Bool {
    !id.isEmpty && id.utf8.allSatisfy { HTTPByte.hexadecimalValue($0) != nil } && name.count <= Key.bytesMax
  }

  /// The number in the name of a part.
  static func number(ofPart name: [UInt8]) -> Int? {
    Int(decimalDigits: String(decoding: name.suffix(partDigits), as: UTF8.self))
  }

  private static let partDigits = 5
  private static let handleDigits = 24
}
