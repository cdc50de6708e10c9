import KVHTTP

/// A client's request to list, read, remove or restore versions. docs/http.md specifies it.
package enum VersionRequest: Equatable, Sendable {
  case list(VersionListRequest)
  /// A GET or HEAD of one version.
  case read(ValueRequest, VersionName)
  case remove(Key, VersionName, isOfFollower: Bool = false)
  /// A PUT whose value is a copy of one of its key's versions.
  case restore(ValueRequest, VersionName)

  /// The name of the request, as one word.
  package var name: String {
    switch self {
    case .list: "VERSIONS"
    case .read(let request, _): request.operation.rawValue
    case .remove: Operation.delete.rawValue
    case .restore: "RESTORE"
    }
  }

  /// Describes the request in error messages.
  package var subject: String {
    switch self {
    case .list: name
    case .read(let request, _), .restore(let request, _): "\(name) \(request.key)"
    case .remove(let key, _, _): "\(name) \(key)"
    }
  }

  package var isRestore: Bool { if case .restore = self { true } else { false } }

  /// The key, or the prefix of a listing.
  package var keyOrPrefix: [UInt8] {
    switch self {
    case .list(let request): request.prefix
    case .read(let request, _), .restore(let request, _): request.key.bytes
    case .remove(let key, _, _): key.bytes
    }
  }

  /// All permissions that the request requires.
  package var requiredPermissions: [RequiredPermission] {
    let permissions: [Permission] =
      switch self {
      case .list: [.list]
      case .read: [.read]
      case .remove: [.purge]
      case .restore: [.write, .read]
      }
    return permissions.map { RequiredPermission($0, keyOrPrefix: keyOrPrefix) }
  }
}

/// A position in a listing of versions, which is sorted by key and then newest first.
package struct VersionCursor: Equatable, Sendable {
  /// Arbitrary bytes, which need not be a valid key.
  package let key: [UInt8]
  /// The listing continues with the key's versions that are older than this one.
  package let after: VersionID

  package init(_ key: [UInt8], after: VersionID) { (self.key, self.after) = (key, after) }

  /// Returns the position before all versions of a key.
  package static func start(of key: [UInt8]) -> VersionCursor { VersionCursor(key, after: .highest) }
  /// Returns the position after all versions of a key or, if the key belongs to a group, after the whole group.
  package static func end(of key: [UInt8]) -> VersionCursor { VersionCursor(key, after: .lowest) }

  /// The continuation token, as used in `next` and `start=`.
  package var token: String { "\(after)-\(ListToken.encode(key))" }

  package init?(token: [UInt8]) {
    let count = VersionID.digitCount
    guard let after = VersionID(token.prefix(count)), token.dropFirst(count).first == UInt8(ascii: "-"),
      let key = ListToken.decode(Array(token.dropFirst(count + 1)))
    else { return nil }
    self.init(key, after: after)
  }
}

/// The parameters of a listing of versions.
package struct VersionListRequest: Equatable, Sendable {
  package static let entriesMax = 1000

  package var prefix: [UInt8]
  /// Whether to list only the key that equals `prefix`, and not longer keys.
  package var listsExactKeyOnly: Bool
  package var from = VersionCursor.start(of: [])
  package var limit = entriesMax
  /// Groups keys like `ListRequest.delimiter`, but must not contain the bytes 0 to 2.
  package var delimiter: [UInt8] = []
  /// Whether to omit the versions that are hidden from S3.
  package var isForS3 = false

  package init(prefix: [UInt8], listsExactKeyOnly: Bool = false) {
    (self.prefix, self.listsExactKeyOnly) = (prefix, listsExactKeyOnly)
  }
}

/// The metadata of one version in a listing.
package struct ListedVersion: Equatable, Sendable {
  /// The version's entry, under the client's key. A delete marker has no bytes.
  package let value: ListedValue
  package let isCurrent: Bool

  package init(_ value: ListedValue, isCurrent: Bool) { (self.value, self.isCurrent) = (value, isCurrent) }

  /// Nil for a current value that was stored without versions.
  package var record: VersionRecord? { value.versionRecord }
  package var isMarker: Bool { record?.isMarker == true }
  package var storedAtMilliseconds: Int64 { record?.storedAtMilliseconds ?? value.modifiedAtMilliseconds }
  /// The version's ID in all interfaces except S3.
  package var name: VersionName { record.map { .number($0.number) } ?? .null }
  /// The position at which the listing continues after this version.
  package var continuationCursor: VersionCursor { VersionCursor(value.key, after: record?.number ?? .unnumbered) }

  fileprivate var json: JSONObject {
    var object = JSONObject()
    object.add("key", String(decoding: PercentCoding.encode(value.key), as: UTF8.self))
    object.add("version", name.description)
    object.add("time", HTTPDate.timestamp(milliseconds: storedAtMilliseconds))
    if !isMarker {
      object.add("size", value.byteCount)
      if let checksum = value.checksum { object.add("etag", checksum.entityTag) }
      if let tag = value.tag { object.add("tag", tag) }
      object.add("type", value.contentType ?? ValueFields.standardContentType)
    }
    let flags = [
      ("current", isCurrent), ("deleted", isMarker), ("created", record?.isCreation == true),
      ("hold", record?.lock.hasLegalHold == true), ("damaged", value.isDamaged), ("undecided", value.isUndecided),
    ]
    for (name, isSet) in flags where isSet { object.add(name, true) }
    if !isCurrent, let time = record?.replacedAtMilliseconds {
      object.add("replaced", HTTPDate.timestamp(milliseconds: time))
    }
    if let writer = record?.writer { object.add("writer", writer.description) }
    if let retention = record?.lock.retention {
      object.add("lock", retention.mode == .compliance ? "compliance" : "governance")
      object.add("until", HTTPDate.timestamp(milliseconds: retention.untilMilliseconds))
    }
    return object
  }
}

/// A page of a listing of versions. It may be short or empty even though more pages follow.
package struct VersionPage: Equatable, Sendable {
  package var versions: [ListedVersion] = []
  /// The common prefixes (see `ListEntry.group`). They count towards the limit.
  package var groups: [[UInt8]] = []
  /// Nil after the last page.
  package var next: VersionCursor?

  package init() {}

  package var count: Int { versions.count + groups.count }

  package var json: JSONObject {
    var object = JSONObject()
    object.add("versions", versions.map(\.json))
    object.add("prefixes", groups.map { String(decoding: PercentCoding.encode($0), as: UTF8.self) })
    if let next { object.add("next", next.token) }
    return object
  }
}

extension VersionCursor: Comparable {
  package static func < (left: VersionCursor, right: VersionCursor) -> Bool {
    left.key == right.key ? left.after > right.after : left.key.lexicographicallyPrecedes(right.key)
  }

  /// Creates the position just before the old version with the given name, which may be truncated.
  package init(oldVersionsName name: [UInt8]) {
    // The index may truncate a long name within its ID.
    let digitCount = name.dropFirst().firstIndex(of: 0).map { name.count - $0 - 1 } ?? VersionID.digitCount
    let whole = name + repeatElement(UInt8(ascii: "0"), count: max(VersionID.digitCount - digitCount, 0))
    guard let (key, number) = (try? Key(whole))?.clientKeyAndVersion, let ballot = number?.ballot, ballot.counter < .max
    else {
      self = .start(of: Key.unescaped(oldVersionsName: name))
      return
    }
    let above =
      ballot.member.number == .max
      ? Ballot(counter: ballot.counter + 1, member: Member(0))
      : Ballot(counter: ballot.counter, member: Member(ballot.member.number + 1))
    self.init(key.bytes, after: VersionID(above))
  }
}
