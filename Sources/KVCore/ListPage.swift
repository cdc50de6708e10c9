import KVHTTP

/// What a listing tells of a value.
package struct ListedValue: Equatable, Sendable {
  package let key: [UInt8]
  package let byteCount: Int
  /// Nil if none was recorded.
  package let checksum: ValueChecksum?
  package let modifiedAt: HTTPDate
  /// Nil if nothing was said of it.
  package let contentType: String?
  /// The tag that clients of S3 know the value by, where there is one.
  package let tag: String?
  /// Whether the key's owners hold different things, and too few of them answer to decide: then a GET fails, and this is
  /// only what one of them has.
  package var isUndecided = false

  package init(
    key: [UInt8], byteCount: Int, checksum: ValueChecksum?, modifiedAt: HTTPDate, contentType: String? = nil,
    tag: String? = nil
  ) {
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

  /// Whether a GET is known to fail until the key is stored again. What a client has stored with that type has a checksum.
  package var isDamaged: Bool { checksum == nil && contentType == Self.damagedType }
}

/// An entry of a listing.
package enum ListEntry: Equatable, Sendable {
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

  /// A line an entry, its words separated by tabs, and a last line by which a whole page can be told.
  private var lines: [UInt8] {
    var text = member.map { "member\t\($0.number)\n" } ?? ""
    for entry in entries {
      switch entry {
      case .group(let prefix): text += "prefix\t\(Self.encoded(prefix))\n"
      case .value(let value):
        text += "value\t\(Self.encoded(value.key))\t\(value.byteCount)\t\(value.modifiedAt.timestamp)\t"
        text += "\(value.checksum?.entityTag ?? "-")\t"
        text += Self.encoded(Array((value.contentType ?? ValueFields.standardContentType).utf8))
        if value.tag != nil || value.isUndecided { text += "\t\(Self.encoded(Array((value.tag ?? "").utf8)))" }
        text += value.isUndecided ? "\t\(Self.undecided)\n" : "\n"
      }
    }
    for node in missing { text += "missing\t\(node)\n" }
    return Array((text + (next.map { "next\t\(ListToken.encode($0))\n" } ?? "end\n")).utf8)
  }

  private static let undecided = "undecided"

  private static func encoded(_ bytes: [UInt8]) -> String {
    String(decoding: PercentCoding.encode(bytes), as: UTF8.self)
  }
}

extension ListPage {
  /// Reads the lines of a page that another node wrote, or fails if the text is not such a page.
  package init(parsing text: [UInt8]) throws(HTTPSyntaxError) {
    var entries: [ListEntry] = []
    var missing: [String] = []
    var member: Member?
    var next: [UInt8]?
    var isComplete = false
    for line in text.split(separator: HTTPByte.lineFeed) {
      guard !isComplete else { throw Self.malformed }
      let words = line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false)
      switch (String(decoding: words[0], as: UTF8.self), words.count) {
      case ("value", 6...8): entries.append(.value(try Self.value(words)))
      case ("prefix", 2): entries.append(.group(try PercentCoding.decode(Array(words[1]).span)))
      case ("member", 2):
        guard let number = UInt16(String(decoding: words[1], as: UTF8.self)) else { throw Self.malformed }
        member = Member(number)
      case ("missing", 2): missing.append(PrintableText.escape(Array(words[1])))
      case ("next", 2):
        guard let key = ListToken.decode(Array(words[1])) else { throw Self.malformed }
        next = key
        isComplete = true
      case ("end", 1): isComplete = true
      default: throw Self.malformed
      }
    }
    guard isComplete, text.last == HTTPByte.lineFeed else { throw Self.malformed }
    self.init(entries: entries, next: next)
    (self.missing, self.member) = (missing, member)
  }

  private static let malformed = HTTPSyntaxError.bad("the page of a listing is not as nodes write it")

  private static func value(_ words: [ArraySlice<UInt8>]) throws(HTTPSyntaxError) -> ListedValue {
    let key = try PercentCoding.decode(Array(words[1]).span)
    let type = String(decoding: try PercentCoding.decode(Array(words[5]).span), as: UTF8.self)
    let entityTag = String(decoding: words[4], as: UTF8.self)
    let tag = words.count > 6 ? String(decoding: try PercentCoding.decode(Array(words[6]).span), as: UTF8.self) : ""
    let isUndecided = words.count > 7
    guard !isUndecided || words[7].elementsEqual(undecided.utf8) else { throw malformed }
    guard let byteCount = Int(decimalDigits: String(decoding: words[2], as: UTF8.self)),
      let modifiedAt = HTTPDate(timestamp: Array(words[3])), !key.isEmpty, key.count <= Key.bytesMax
    else { throw malformed }
    let checksum = ValueChecksum(entityTag: entityTag[...])
    guard checksum != nil || entityTag == "-" else { throw malformed }
    var value = ListedValue(
      key: key, byteCount: byteCount, checksum: checksum, modifiedAt: modifiedAt,
      contentType: type == ValueFields.standardContentType ? nil : type, tag: tag.isEmpty ? nil : tag)
    value.isUndecided = isUndecided
    return value
  }
}
