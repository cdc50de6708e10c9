import KVHTTP

/// The header fields that are stored with a value and returned unchanged to readers: its content type and some others.
///
/// docs/internals/formats.md specifies the extended attribute that holds them.
package struct ValueFields: Equatable, Sendable {
  /// The name of the extended attribute, which is absent if there are no fields to store.
  package static let attributeName = "user.kvnode.type"
  /// The longest Content-Type that is kept, in bytes.
  package static let contentTypeBytesMax = 255
  /// The maximum size of the attribute. ext4 allows 4096 bytes for all attributes of a file, including their names.
  package static let attributeBytesMax = 4000
  /// The content type of a value that was stored without one (RFC 9110 section 8.3).
  package static let standardContentType = "application/octet-stream"
  /// The default Cache-Control: caches must revalidate a value before they reuse it (RFC 9111 section 5.2.2.4).
  package static let standardCacheControl = "no-cache"
  /// The header fields that are stored in addition to the content type.
  package static let names = [
    "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires", s3Name,
  ]
  /// The field that holds the S3 gateway's own metadata, which is opaque to the store.
  package static let s3Name = "Kvnode-S3"
  /// The field that holds the digests requested when the value was stored. They are computed, not taken from the
  /// client.
  package static let digestName = "Repr-Digest"
  /// The name prefix of client-defined fields.
  package static let userMetadataPrefix = "Kvnode-Meta-"

  /// The value's content type, or nil for the default.
  package private(set) var contentType: String?
  /// The other fields, in the order in which they were received.
  package private(set) var others = HTTPFields()

  package init() {}

  /// Creates fields with only a content type. Returns nil if the type cannot be stored.
  package init?(contentType: String) {
    try? self.init(["Content-Type": contentType])
  }

  /// Selects the fields of a request that are stored. Throws if they would not fit together with digests of the given
  /// algorithms.
  package init(_ fields: HTTPFields, digests: [StatedDigest.Algorithm] = []) throws(HTTPSyntaxError) {
    copyFields(fields, Self.isStoredField)
    try with(digests).checkSize()
  }

  /// Returns the encoded size, including digests of the given algorithms.
  package func byteCount(with digests: [StatedDigest.Algorithm]) -> Int { with(digests).encoded.count }

  private func with(_ digests: [StatedDigest.Algorithm]) -> ValueFields {
    with(
      digests.map {
        StatedDigest(field: Self.digestName, algorithm: $0, bytes: [UInt8](repeating: 0, count: $0.byteCount))
      })
  }

  /// Selects the fields of a value that is already stored, including its digests, from a response head or the
  /// attribute.
  package init(ofStored fields: HTTPFields) throws(HTTPSyntaxError) {
    copyFields(fields) { Self.isStoredField($0) || Self.isEqual(Self.digestName, $0) }
    if !isEmpty { try checkSize() }
  }

  private mutating func copyFields(_ fields: HTTPFields, _ isKept: (Span<UInt8>) -> Bool) {
    if let text = fields["Content-Type"], !text.isEmpty, text != Self.standardContentType { contentType = text }
    // This runs for every field of every peer response, so it compares bytes without creating strings.
    others = fields.selected { name, value in isKept(name) && !Self.isStandard(name, value) }
  }

  private func checkSize() throws(HTTPSyntaxError) {
    guard (contentType ?? "").unicodeScalars.count <= Self.contentTypeBytesMax else {
      throw .bad("the Content-Type has more than \(Self.contentTypeBytesMax) bytes")
    }
    guard encoded.count <= Self.attributeBytesMax else {
      let names = (["Content-Type"] + Self.names + ["\(Self.userMetadataPrefix)*"]).joined(separator: ", ")
      throw .bad("the fields that are kept (\(names)) have more than \(Self.attributeBytesMax) bytes together")
    }
  }

  /// Returns a copy that includes the digests computed for the value.
  package func with(_ digests: [StatedDigest]) -> ValueFields {
    var fields = self
    if !digests.isEmpty { fields.others.append(Self.digestName, StatedDigest.dictionary(digests)) }
    return fields
  }

  /// The stored digests, as a Repr-Digest field value.
  package var digests: String? { others.isEmpty ? nil : others[Self.digestName] }

  /// Whether a cache may keep the value (RFC 9111 section 5.2.2.5).
  package var mayBeCached: Bool { !others.contains(token: "no-store", in: "Cache-Control") }

  /// Whether there is nothing to keep.
  package var isEmpty: Bool { contentType == nil && others.isEmpty }

  /// The value's S3 entity tag without its quotes: the tag that the gateway recorded, or else the value's MD5.
  package var s3Tag: String? {
    if others.isEmpty { return nil }
    if let text = s3Property("etag") {
      let tag = (try? PercentCoding.decode(Array(text.utf8).span)) ?? []
      return tag.isEmpty || tag.count > Self.s3TagBytesMax ? nil : String(decoding: tag, as: UTF8.self)
    }
    return md5.map(Hexadecimal.digits)
  }

  /// Returns a property from the `s3Name` field, still percent-encoded.
  func s3Property(_ name: String) -> Substring? {
    others[Self.s3Name]?.split(separator: "&").first { $0.hasPrefix("\(name)=") }?.dropFirst(name.utf8.count + 1)
  }

  /// The MD5 of the value, if it is stored.
  package var md5: [UInt8]? {
    guard let digests = isPartList ? others[PartListMetadata.digestField] : digests,
      let stated = try? StatedDigest.parse(digests, in: Self.digestName)
    else { return nil }
    return stated.first { $0.algorithm == .md5 }?.bytes
  }

  private static let s3TagBytesMax = 255

  /// Appends the fields to a head. Content-Type is always included.
  package func append(to fields: inout HTTPFields) {
    fields.append("Content-Type", contentType ?? Self.standardContentType)
    appendAllExceptContentType(to: &fields)
  }

  /// Appends the fields to a response head, with the default Cache-Control if the value has none.
  package func appendForReader(to fields: inout HTTPFields) {
    if isEmpty { return fields.append(contentsOf: Self.standardFields) }
    append(to: &fields)
    appendStandardCacheControl(to: &fields)
  }

  /// The precomputed response fields for the common case of a value without stored fields.
  private static let standardFields: HTTPFields = [
    "Content-Type": standardContentType, "Cache-Control": standardCacheControl,
  ]

  /// Appends all fields except Content-Type.
  package func appendAllExceptContentType(to fields: inout HTTPFields) {
    fields.append(contentsOf: others)
  }

  /// Appends the default Cache-Control unless the value has its own.
  package func appendStandardCacheControl(to fields: inout HTTPFields) {
    if !others.contains("Cache-Control") { fields.append("Cache-Control", Self.standardCacheControl) }
  }

  /// The attribute's bytes: the content type and, if there are other fields, a CRLF and one line for each.
  package var encoded: [UInt8] {
    let type = HTTPFields.bytes(contentType ?? "")
    return others.isEmpty ? type : type + [HTTPByte.carriageReturn, HTTPByte.lineFeed] + others.lines
  }

  /// Decodes the attribute. An invalid attribute yields no fields rather than an error, because the value matters more
  /// than its metadata.
  package init(decoding bytes: [UInt8]) {
    let typeEnd = bytes.firstIndex(of: HTTPByte.carriageReturn) ?? bytes.count
    let type = Array("Content-Type: ".utf8) + bytes[..<typeEnd] + [HTTPByte.carriageReturn, HTTPByte.lineFeed]
    guard let fields = try? HTTPFields.parse(section: type + bytes[typeEnd...].dropFirst(2)),
      let read = try? ValueFields(ofStored: fields)
    else { return }
    self = read
  }

  /// Returns whether the field is the default Cache-Control, which need not be stored.
  private static func isStandard(_ name: Span<UInt8>, _ value: Span<UInt8>) -> Bool {
    isEqual("Cache-Control", name)
      && String(decoding: [UInt8](copying: value, value.indices), as: UTF8.self) == standardCacheControl
  }

  private static func isStoredField(_ name: Span<UInt8>) -> Bool {
    let prefix = userMetadataPrefix.utf8.span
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
  /// Parses the digests in a field that a node wrote. Returns none if the field is absent or malformed.
  package static func storedDigests(in field: String?) -> [StatedDigest] {
    (try? parse([ValueFields.digestName: field ?? ""])) ?? []
  }
}
