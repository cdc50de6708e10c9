import KVHTTP

/// What is kept beside a value for the client that fetches it: its type and some other fields, which are given back as they came.
///
/// docs/internals/formats.md specifies the extended attribute that holds them.
package struct ValueFields: Equatable, Sendable {
  /// The extended attribute; absent where there is nothing to keep.
  package static let attributeName = "user.kvnode.type"
  /// The longest Content-Type that is kept, in bytes.
  package static let contentTypeBytesMax = 255
  /// The most bytes that the attribute can have: ext4 has 4096 for all attributes of a file, names included.
  package static let attributeBytesMax = 4000
  /// What values are that nothing was said of (RFC 9110 section 8.3).
  package static let standardContentType = "application/octet-stream"
  /// How caches may use such values: after asking whether they are still the same (RFC 9111 section 5.2.2.4).
  package static let standardCacheControl = "no-cache"
  /// The fields of HTTP that are kept beside the type.
  package static let names = [
    "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires", s3Name,
  ]
  /// What the gateway for S3 knows of a value besides; opaque to the store.
  package static let s3Name = "Kvnode-S3"
  /// The digests that were wanted when the value was stored: no client's word, but computed.
  package static let digestName = "Repr-Digest"
  /// What the names of a client's own fields begin with.
  package static let ownPrefix = "Kvnode-Meta-"

  /// What the value is said to be, or nil if nothing was said.
  package private(set) var contentType: String?
  /// The other fields, in the order they came in.
  package private(set) var others = HTTPFields()

  /// Nothing.
  package init() {}

  /// Just a type; nil for one that cannot be kept.
  package init?(contentType: String) {
    try? self.init(["Content-Type": contentType])
  }

  /// Takes from the head of a request what is to be kept of it, beside digests by these algorithms.
  package init(_ fields: HTTPFields, digests: [StatedDigest.Algorithm] = []) throws(HTTPSyntaxError) {
    take(fields, Self.isKept)
    try with(digests).checkSize()
  }

  /// How many bytes all takes, beside digests by these algorithms.
  package func byteCount(with digests: [StatedDigest.Algorithm]) -> Int { with(digests).encoded.count }

  private func with(_ digests: [StatedDigest.Algorithm]) -> ValueFields {
    with(
      digests.map {
        StatedDigest(field: Self.digestName, algorithm: $0, bytes: [UInt8](repeating: 0, count: $0.byteCount))
      })
  }

  /// What is kept of a value that is stored, as a head or the attribute tells it.
  package init(ofStored fields: HTTPFields) throws(HTTPSyntaxError) {
    take(fields) { Self.isKept($0) || Self.isEqual(Self.digestName, $0) }
    if !isEmpty { try checkSize() }
  }

  private mutating func take(_ fields: HTTPFields, _ isKept: (Span<UInt8>) -> Bool) {
    if let text = fields["Content-Type"], !text.isEmpty, text != Self.standardContentType { contentType = text }
    // Every answer of another node is asked about each of its fields, so that no text is made for it.
    others = fields.selected { name, value in isKept(name) && !Self.isStandard(name, value) }
  }

  private func checkSize() throws(HTTPSyntaxError) {
    guard (contentType ?? "").unicodeScalars.count <= Self.contentTypeBytesMax else {
      throw .bad("the Content-Type has more than \(Self.contentTypeBytesMax) bytes")
    }
    guard encoded.count <= Self.attributeBytesMax else {
      let names = (["Content-Type"] + Self.names + ["\(Self.ownPrefix)*"]).joined(separator: ", ")
      throw .bad("the fields that are kept (\(names)) have more than \(Self.attributeBytesMax) bytes together")
    }
  }

  /// The same with the digests that were computed of the value.
  package func with(_ digests: [StatedDigest]) -> ValueFields {
    var fields = self
    if !digests.isEmpty { fields.others.append(Self.digestName, StatedDigest.dictionary(digests)) }
    return fields
  }

  /// The digests that are kept, as the field says them.
  package var digests: String? { others.isEmpty ? nil : others[Self.digestName] }

  /// Whether a cache may keep the value (RFC 9111 section 5.2.2.5).
  package var mayBeCached: Bool { !others.contains(token: "no-store", in: "Cache-Control") }

  /// Whether there is nothing to keep.
  package var isEmpty: Bool { contentType == nil && others.isEmpty }

  /// The entity tag, without its quotes, that clients of S3 know the value by: what the gateway has said, or else its MD5.
  package var s3Tag: String? {
    if others.isEmpty { return nil }
    if let text = s3Property("etag") {
      let tag = (try? PercentCoding.decode(Array(text.utf8).span)) ?? []
      return tag.isEmpty || tag.count > Self.s3TagBytesMax ? nil : String(decoding: tag, as: UTF8.self)
    }
    return md5.map(Hexadecimal.digits)
  }

  /// A member of `s3Name`, still percent-encoded.
  func s3Property(_ name: String) -> Substring? {
    others[Self.s3Name]?.split(separator: "&").first { $0.hasPrefix("\(name)=") }?.dropFirst(name.utf8.count + 1)
  }

  /// The MD5 of the value, where it is kept.
  package var md5: [UInt8]? {
    guard let digests = isPartList ? others[PartListLabel.digestField] : digests,
      let stated = try? StatedDigest.parse(digests, in: Self.digestName)
    else { return nil }
    return stated.first { $0.algorithm == .md5 }?.bytes
  }

  private static let s3TagBytesMax = 255

  /// Adds the fields to a head. A type is always told.
  package func append(to fields: inout HTTPFields) {
    fields.append("Content-Type", contentType ?? Self.standardContentType)
    appendOthers(to: &fields)
  }

  /// Adds to an answer's head the fields, and what caches are told.
  package func appendForReader(to fields: inout HTTPFields) {
    if isEmpty { return fields.append(contentsOf: Self.standardFields) }
    append(to: &fields)
    appendStandardCacheControl(to: &fields)
  }

  /// What is told of most values, put together once.
  private static let standardFields: HTTPFields = [
    "Content-Type": standardContentType, "Cache-Control": standardCacheControl,
  ]

  /// Adds the fields to a head, less the type.
  package func appendOthers(to fields: inout HTTPFields) {
    fields.append(contentsOf: others)
  }

  /// Adds what caches are told, where that is the standard.
  package func appendStandardCacheControl(to fields: inout HTTPFields) {
    if !others.contains("Cache-Control") { fields.append("Cache-Control", Self.standardCacheControl) }
  }

  /// The attribute's bytes: the type, and where there is more, each further field on a line that CRLF precedes.
  package var encoded: [UInt8] {
    let type = HTTPFields.bytes(contentType ?? "")
    return others.isEmpty ? type : type + [HTTPByte.carriageReturn, HTTPByte.lineFeed] + others.lines
  }

  /// Reads the attribute. What this version did not write so is left out: the value is worth more than what is said of it.
  package init(decoding bytes: [UInt8]) {
    let typeEnd = bytes.firstIndex(of: HTTPByte.carriageReturn) ?? bytes.count
    let type = Array("Content-Type: ".utf8) + bytes[..<typeEnd] + [HTTPByte.carriageReturn, HTTPByte.lineFeed]
    guard let fields = try? HTTPFields.parse(section: type + bytes[typeEnd...].dropFirst(2)),
      let read = try? ValueFields(ofStored: fields)
    else { return }
    self = read
  }

  /// What a value is sent with of which nothing was said.
  private static func isStandard(_ name: Span<UInt8>, _ value: Span<UInt8>) -> Bool {
    isEqual("Cache-Control", name)
      && String(decoding: [UInt8](copying: value, value.indices), as: UTF8.self) == standardCacheControl
  }

  private static func isKept(_ name: Span<UInt8>) -> Bool {
    let prefix = ownPrefix.utf8.span
    if name.count >= prefix.count, HTTPByte.isEqualIgnoringCase(name.extracting(first: prefix.count), prefix) {
      return true
    }
    return names.contains { isEqual($0, name) }
  }

  private static func isEqual(_ text: String, _ other: Span<UInt8>) -> Bool {
    HTTPByte.isEqualIgnoringCase(text.utf8.span, other)
  }
}

extension StatedDigest {
  /// The digests in a field that a node has written; none if there is no such field, or it cannot be read.
  package static func kept(in field: String?) -> [StatedDigest] {
    (try? parse([ValueFields.digestName: field ?? ""])) ?? []
  }
}
