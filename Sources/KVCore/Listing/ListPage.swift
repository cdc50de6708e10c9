import KVHTTP

/// The metadata of one value in a listing.
package struct ListedValue: Equatable, Sendable {
  package var key: [UInt8]
  package let byteCount: Int
  /// Nil if none was recorded.
  package let checksum: ValueChecksum?
  package let modifiedAt: HTTPDate
  /// The milliseconds to add to `modifiedAt`, 0 to 999. Nonzero only for imported values.
  package var millisecond: UInt16 = 0
  /// Nil if no type was specified.
  package let contentType: String?
  /// The value's S3 entity tag, if it has one.
  package let tag: String?
  /// Whether the key's owners disagree and too few of them respond to form a quorum. A GET then fails, and this entry
  /// shows only one owner's copy.
  package var isUndecided = false
  /// Nil unless the key is versioned.
  package var versionRecord: VersionRecord?

  package init(
    key: [UInt8], byteCount: Int, checksum: ValueChecksum?, modifiedAt: HTTPDate, contentType: String? = nil,
    tag: String? = nil, versionRecord: VersionRecord? = nil
  ) {
    self.versionRecord = versionRecord
    self.tag = tag
    self.key = key
    self.byteCount = byteCount
    self.checksum = checksum
    self.modifiedAt = modifiedAt
    self.contentType = contentType
  }
}

extension ListedValue {
  /// The content type that marks an entry as damaged.
  private static let damagedType = "application/vnd.kvnode.damaged"

  /// Creates the entry of a value that is known to be damaged. It has no checksum, so that no client mistakes it for an
  /// intact copy of its source.
  package init(damaged key: [UInt8], byteCount: Int, modifiedAt: HTTPDate) {
    self.init(key: key, byteCount: byteCount, checksum: nil, modifiedAt: modifiedAt, contentType: Self.damagedType)
  }

  /// The entry of a delete marker.
  package init(marker record: VersionRecord, named name: [UInt8]) {
    self.init(
      key: name, byteCount: 0, checksum: nil, modifiedAt: HTTPDate(millisecondsSince1970: record.storedAtMilliseconds),
      versionRecord: record)
  }

  /// Gives the entry a version record with `number` if it has none. An old version lacks its record if its file is
  /// unreadable or was copied without extended attributes.
  package mutating func addVersionRecordIfMissing(_ number: VersionID) {
    guard versionRecord == nil else { return }
    versionRecord = VersionRecord(number: number, storedAtMilliseconds: max(modifiedAt.millisecondsSince1970, 0))
  }

  /// The modification time in milliseconds since 1970.
  package var modifiedAtMilliseconds: Int64 { modifiedAt.millisecondsSince1970 + Int64(millisecond) }

  /// Whether a GET is known to fail until the key is stored again. A value that a client stored with `damagedType`
  /// differs in having a checksum.
  package var isDamaged: Bool { checksum == nil && contentType == Self.damagedType }
}

/// An entry of a listing. It is boxed, since pages are merged and copied entry by entry.
package indirect enum ListEntry: Equatable, Sendable {
  case value(ListedValue)
  /// A common prefix: stands for all keys that begin with these bytes, which end with the delimiter.
  case group([UInt8])

  /// The key or group, by which entries are ordered.
  package var name: [UInt8] {
    switch self {
    case .value(let value): value.key
    case .group(let prefix): prefix
    }
  }

  /// The number of bytes that the entry adds to a page.
  var textBytes: Int {
    switch self {
    case .value(let value): value.key.count + (value.contentType ?? "").utf8.count + (value.tag ?? "").utf8.count + 128
    case .group(let prefix): prefix.count + 16
    }
  }
}

/// One page of a listing: unique entries in byte order, and the position at which the next page starts.
package struct ListPage: Equatable, Sendable {
  /// The size at which a page ends regardless of the requested number of entries, which bounds memory use.
  package static let textBytesMax = 1 << 20
  /// The maximum size of an encoded page. It allows for every byte being escaped as `%XX` or `\u00XX`, and for one
  /// extra entry.
  package static let encodedBytesMax = 6 * (textBytesMax + 4096)

  /// The entries, in byte order.
  package let entries: [ListEntry]
  /// The first key that no longer fits, or nil if all fit.
  package let next: [UInt8]?
  /// The nodes whose values may be missing.
  package var missingNodes: [String] = []
  /// The disk whose entries the page contains, if values have several copies.
  package var member: Member?

  /// Whether the entries are in strictly ascending order.
  package var isInOrder: Bool {
    zip(entries, entries.dropFirst()).allSatisfy { $0.name.lexicographicallyPrecedes($1.name) }
  }

  package init(entries: [ListEntry], next: [UInt8]?) {
    self.entries = entries
    self.next = next
  }

  /// The page without version records and milliseconds, which only nodes receive. Client programs rely on the number of
  /// fields in a line and on the time format.
  package var forClients: ListPage {
    let plain = entries.map { entry -> ListEntry in
      guard case .value(var value) = entry, value.versionRecord != nil || value.millisecond > 0 else { return entry }
      (value.versionRecord, value.millisecond) = (nil, 0)
      return .value(value)
    }
    var page = ListPage(entries: plain, next: next)
    (page.missingNodes, page.member) = (missingNodes, member)
    return page
  }

  /// Returns the page encoded in the given format.
  package func serialized(as format: ListRequest.Format) -> [UInt8] {
    switch format {
    case .json: json
    case .lines: lines
    case .keysAlone: keysOnlyJSON
    }
  }

  /// The page as `{"keys":[…],"next":…}`.
  private var keysOnlyJSON: [UInt8] {
    var keys: [String] = []
    for case .value(let value) in entries { keys.append("\"\(Self.encoded(value.key))\"") }
    let next = next.map { ",\"next\":\"\(ListToken.encode($0))\"" } ?? ""
    return Array("{\"keys\":[\(keys.joined(separator: ","))]\(next)}\n".utf8)
  }

  /// The page as
  /// `{"values":[{"key":…,"size":…,"time":…,"etag":…,"tag":…,"type":…,"undecided":…},…],"keys":[…],"prefixes":[…],"next":…}`.
  /// Keys are percent-encoded as in a path.
  private var json: [UInt8] {
    var text = "{\"values\":["
    var groups: [String] = []
    var keys: [String] = []
    var isFirst = true
    for entry in entries {
      switch entry {
      case .group(let prefix): groups.append(Self.encoded(prefix))
      case .value(let value):
        if !isFirst { text += "," }
        isFirst = false
        let key = Self.encoded(value.key)
        keys.append("\"\(key)\"")
        text += "{\"key\":\"\(key)\",\"size\":\(value.byteCount),"
        text += "\"time\":\"\(value.modifiedAt.timestamp)\""
        if let checksum = value.checksum { text += ",\"etag\":\"\(checksum.entityTag)\"" }
        if let tag = value.tag { text += ",\"tag\":\(JSONText.quoted(tag))" }
        text += ",\"type\":\(JSONText.quoted(value.contentType ?? ValueFields.standardContentType))"
        if value.isDamaged { text += ",\"damaged\":true" }
        text += value.isUndecided ? ",\"undecided\":true}" : "}"
      }
    }
    text +=
      "],\"keys\":[\(keys.joined(separator: ","))],\"prefixes\":[\(groups.map { "\"\($0)\"" }.joined(separator: ","))]"
    if let next { text += ",\"next\":\"\(ListToken.encode(next))\"" }
    if !missingNodes.isEmpty { text += ",\"missing\":[\(missingNodes.map(JSONText.quoted).joined(separator: ","))]" }
    return Array("\(text)}\n".utf8)
  }

  private static func encoded(_ bytes: [UInt8]) -> String {
    String(decoding: PercentCoding.encode(bytes), as: UTF8.self)
  }
}
