import KVCore
import KVHTTP

/// A version of a key, as a listing describes it.
struct KeyVersion: Equatable, Sendable {
  var key: Key
  var name: VersionName
  var time: Moment
  /// For an old version, the time of the version that replaced it.
  var replacedAt: Moment?
  var byteCount = 0
  var entityTag: EntityTag?
  /// The ETag that S3 clients see, if it differs from `entityTag`.
  var s3Tag: String?
  var contentType: String?
  /// The `VersionWriter` of the access key that wrote the version.
  var writer: String?
  /// `parent/session`, if a temporary access key wrote the version and `VersionSessions` was asked.
  var session: String?
  var isCurrent = false
  /// Whether the version is a delete marker.
  var isMarker = false
  /// Whether the key had no value before this version.
  var isCreation = false
  var isDamaged = false
  var isUndecided = false
  var hasLegalHold = false
  /// The retention mode. `lockedUntil` is the end of the retention.
  var lock: String?
  var lockedUntil: Moment?

  /// Whether this is an old version with a value, which uses space in addition to the key's current value.
  var isOldValue: Bool { !isCurrent && !isMarker }

  var isWrittenByFollower: Bool { writer.flatMap { VersionWriter(digits: ArraySlice($0.utf8)) }?.isFollower == true }

  /// Returns whether this version directly succeeds `older`, with no version missing between them. At a second site, a
  /// version replaces its predecessor some time after it was stored at the source.
  func directlySucceeds(_ older: KeyVersion) -> Bool {
    guard isWrittenByFollower, let end = older.replacedAt else { return time == older.replacedAt }
    return time.milliseconds <= end.milliseconds + VersionRecord.clockSkewMillisecondsMax
  }

  /// Returns whether both values have the same entity tag, size and content type.
  func hasSameTagSizeAndType(_ other: KeyVersion) -> Bool {
    entityTag != nil && (entityTag, byteCount, contentType) == (other.entityTag, other.byteCount, other.contentType)
  }
}

extension KeyVersion {
  fileprivate static func parse(from reader: inout JSONReader) throws(JSONError) -> KeyVersion {
    let flags: [String: WritableKeyPath<KeyVersion, Bool>] = [
      "current": \.isCurrent, "deleted": \.isMarker, "created": \.isCreation, "damaged": \.isDamaged,
      "undecided": \.isUndecided, "hold": \.hasLegalHold,
    ]
    var (key, name, time) = (Key?.none, VersionName?.none, Moment?.none)
    var (replacedAt, until, size) = (Moment?.none, Moment?.none, 0)
    var (texts, setFlags) = ([String: String](), [WritableKeyPath<KeyVersion, Bool>]())
    try reader.readMembers { member, reader throws(JSONError) in
      switch member {
      case "key": key = try reader.readString("a key") { try? Key(PercentCoding.decode($0.span)) }
      case "version": name = try reader.readString("the id of a version") { VersionName($0) }
      case "time": time = try reader.readString("a time") { Moment($0) }
      case "replaced": replacedAt = try reader.readString("a time") { Moment($0) }
      case "until": until = try reader.readString("a time") { Moment($0) }
      case "size":
        guard case .integer(let count) = try reader.readValue(), count >= 0 else { throw reader.expected("a size") }
        size = count
      case "etag", "tag", "type", "writer", "lock": texts[member] = try reader.readString()
      default: if try reader.readFlag(), let flag = flags[member] { setFlags.append(flag) }
      }
    }
    guard let key, let name, let time else { throw reader.expected("a version with its key, id and time") }
    var version = KeyVersion(key: key, name: name, time: time, replacedAt: replacedAt, byteCount: size)
    version.entityTag = texts["etag"].flatMap(EntityTag.init(argument:))
    (version.contentType, version.writer, version.s3Tag) = (texts["type"], texts["writer"], texts["tag"])
    (version.lock, version.lockedUntil) = (texts["lock"], until)
    for flag in setFlags { version[keyPath: flag] = true }
    return version
  }
}

/// One page of the response to `?versions`.
struct KeyVersionPage: Equatable, Sendable {
  private(set) var versions: [KeyVersion] = []
  private(set) var next: VersionCursor?

  init(parsing bytes: [UInt8]) throws(JSONError) {
    var (reader, hasVersions) = (JSONReader(bytes), false)
    try reader.readMembers { name, reader throws(JSONError) in
      switch name {
      case "versions": (versions, hasVersions) = (try reader.readElements(KeyVersion.parse), true)
      case "next": next = try reader.readString("the start of a page", VersionCursor.init(token:))
      default: try reader.skipValue()
      }
    }
    guard hasVersions else { throw reader.expected("a list of versions") }
    try reader.finish()
  }
}
