import KVHTTP

/// What a listing tells of a value.
package struct ListedValue: Equatable, Sendable {
  package var key: [UInt8]
  package let byteCount: Int
  /// Nil if none was recorded.
  package let checksum: ValueChecksum?
  package let modifiedAt: HTTPDate
  /// What follows that second, below 1000. Only an imported value has more than 0.
  package var millisecond: UInt16 = 0
  /// Nil if nothing was said of it.
  package let contentType: String?
  /// The tag that clients of S3 know the value by, where there is one.
  package let tag: String?
  /// Whether the key's owners hold different things, and too few of them answer to decide: then a GET fails, and this is
  /// only what one of them has.
  package var isUndecided = false
  /// Nil unless its key keeps versions.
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
  /// The type that marks an entry. Earlier releases pass it on, and would refuse a further word in a line.
  private static let damagedType = "application/vnd.kvnode.damaged"

  /// The entry of a value that is known to be damaged. It has no checksum, so that no client takes it for its source.
  package init(damaged key: [UInt8], byteCount: Int, modifiedAt: HTTPDate) {
    self.init(key: key, byteCount: byteCount, checksum: nil, modifiedAt: modifiedAt, contentType: Self.damagedType)
  }

  /// The entry of a delete marker.
  package init(marker record: VersionRecord, named name: [UInt8]) {
    self.init(
      key: name, byteCount: 0, checksum: nil, modifiedAt: HTTPDate(millisecondsSince1970: record.storedAtMilliseconds),
      versionRecord: record)
  }

  /// An old version's file may be unreadable, or have been copied without attributes.
  package mutating func numberIfUnrecorded(_ number: VersionNumber) {
    guard versionRecord == nil else { return }
    versionRecord = VersionRecord(number: number, storedAtMilliseconds: max(modifiedAt.millisecondsSince1970, 0))
  }

  /// Since 1970.
  package var modifiedAtMilliseconds: Int64 { modifiedAt.millisecondsSince1970 + Int64(millisecond) }

  /// Whether a GET is known to fail until the key is stored again. What a client has stored with that type has a checksum.
  package var isDamaged: Bool { checksum == nil && contentType == Self.damagedType }
}

/// An entry of a listing. It is boxed, since pages are merged and copied entry by entry.
package indirect enum ListEntry: Equatable, Sendable {
  case value(ListedValue)
  /// All keys that begin so, up to and with the delimiter.
  case group([UInt8])

  /// The key or group, by which entries are ordered.
  package var name: [UInt8] {
    switch self {
    case .value(let value): value.key
    case .group(let prefix): prefix
    }
  }

  /// What the entry adds to a page, in bytes.
  var textBytes: Int {
    switch self {
    case .value(let value): value.key.count + (value.contentType ?? "").utf8.count + (value.tag ?? "").utf8.count + 128
    case .group(let prefix): prefix.count + 16
    }
  }
}

/// A page of a listing: entries in byte order, each once, and where the next page goes on.
package struct ListPage: Equatable, Sendable {
  /// After so many bytes a page ends, however many entries were asked for: memory follows the page.
  package static let textBytesMax = 1 << 20
  /// The most bytes that a written page can have: each byte of its text as `%XX` or `\u00XX`, and one entry more.
  package static let writtenBytesMax = 6 * (textBytesMax + 4096)

  /// The entries, in byte order.
  package let entries: [ListEntry]
  /// The first key that no longer fits, or nil if all fit.
  package let next: [UInt8]?
  /// The nodes whose values may be missing.
  package var missing: [String] = []
  /// The disk of which this is a part, where values have several copies.
  package var member: Member?

  /// Whether each entry comes behind the one before it.
  package var isInOrder: Bool {
    zip(entries, entries.dropFirst()).allSatisfy { $0.name.lexicographicallyPrecedes($1.name) }
  }

  package init(entries: [ListEntry], next: [UInt8]?) {
    self.entries = entries
    self.next = next
  }

  /// The page without what only nodes are told. Programs rely on the number of words in a line, and on the form of a time.
  package var forClients: ListPage { withoutMilliseconds(keepingRecords: false) }

  /// The page for a host below the level of `following`.
  package func withoutMilliseconds(keepingRecords: Bool = true) -> ListPage {
    let plain = entries.map { entry -> ListEntry in
      guard case .value(var value) = entry, value.versionRecord != nil || value.millisecond > 0 else { return entry }
      (value.versionRecord, value.millisecond) = (keepingRecords ? value.versionRecord : nil, 0)
      return .value(value)
    }
    var page = ListPage(entries: plain, next: next)
    (page.missing, page.member) = (missing, member)
    return page
  }

  /// The page as it is asked for.
  package func written(as format: ListRequest.Format) -> [UInt8] {
    switch format {
    case .json: json
    case .lines: lines
    case .keysAlone: keysAlone
    }
  }

  /// `{"values":[{"key":…,"size":…,"time":…,"etag":…,"tag":…,"type":…,"undecided":…},…],"keys":[…],"prefixes":[…],"next":…}`, each
  /// key percent-encoded as it stands in a path. Programs written for the first release know the keys alone.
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
    if !missing.isEmpty { text += ",\"missing\":[\(missing.map(JSONText.quoted).joined(separator: ","))]" }
    return Array("\(text)}\n".utf8)
  }

  private static func encoded(_ bytes: [UInt8]) -> String {
    String(decoding: PercentCoding.encode(bytes), as: UTF8.self)
  }
}
