import KVHTTP

/// A key and its versions, as they appear in the listing of a slot.
package struct SlotKey: Equatable, Sendable {
  /// One version of the key.
  package struct Version: Equatable, Sendable {
    package let listed: ListedVersion
    /// `ValueFields.detailsHash`.
    package let detailsHash: UInt64

    package init(_ listed: ListedVersion, detailsHash: UInt64) {
      (self.listed, self.detailsHash) = (listed, detailsHash)
    }
  }

  package static let versionsMax = 1000

  package let key: [UInt8]
  /// The versions, newest first. Nil if there are too many or the slot is unsettled; the key must then be listed
  /// separately.
  package let versions: [Version]?

  package init(key: [UInt8], versions: [Version]?) { (self.key, self.versions) = (key, versions) }
}

/// The response of a cluster, or of one of its disks, to a `SlotsRequest`. A digest changes whenever a key that it
/// covers changes.
package struct SlotsResponse: Equatable, Sendable {
  package static let bytesMax = 64 << 20
  /// Distinguishes this response from the bucket listing with which other S3 stores answer the same request.
  private static let signature = Array("kvnode slots 1\n".utf8)

  /// The digests of all groups, or only of the requested group.
  package var groupDigests: [UInt64] = []
  /// The digests of the group's slots, indexed by place. Nil for an unsettled slot, on which no majority of the owners
  /// agrees.
  package var slotDigests: [UInt64?] = []
  /// For each requested place, the keys that the slot had when its digest was computed.
  package var listings: [[SlotKey]] = []
  /// The disk that sent this response, if the response covers only one disk.
  package var member: Member?

  package init() {}

  package var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.write(member) { $0.write($1.number) }
    writer.write(groupDigests) { $0.write($1) }
    writer.write(slotDigests) { $0.write($1) { $0.write($1) } }
    writer.write(listings) { $0.write($1) { $1.write(to: &$0) } }
    return Self.signature + writer.bytes
  }

  package static func hasSignature(_ bytes: [UInt8]) -> Bool { bytes.starts(with: signature) }

  /// Decodes a response. Throws if it is incomplete for `request` or contains keys outside the requested prefix.
  package init(_ bytes: [UInt8], to request: SlotsRequest) throws(ByteReader.Malformed) {
    guard Self.hasSignature(bytes) else { throw ByteReader.Malformed("no digests") }
    var reader = ByteReader(Array(bytes.dropFirst(Self.signature.count)))
    let number = { (reader: inout ByteReader) throws(ByteReader.Malformed) in try reader.integer64() }
    member = try reader.optional { reader throws(ByteReader.Malformed) in Member(try reader.integer16()) }
    groupDigests = try reader.list(max: Slot.groupCount, number)
    slotDigests = try reader.list(max: Slot.countPerGroup) { reader throws(ByteReader.Malformed) in
      try reader.optional(number)
    }
    listings = try reader.list(max: SlotsRequest.slotIndicesMax) { reader throws(ByteReader.Malformed) in
      try reader.list(max: .max, SlotKey.init(reading:))
    }
    try reader.end()
    let counts = request.group == nil ? [Slot.groupCount, 0, 0] : [1, Slot.countPerGroup, request.slotIndices.count]
    guard [groupDigests.count, slotDigests.count, listings.count] == counts,
      listings.joined().allSatisfy({ $0.key.starts(with: request.prefix) })
    else { throw ByteReader.Malformed("other slots or keys than were asked for") }
  }
}

extension SlotKey {
  fileprivate func write(to writer: inout ByteWriter) {
    writer.write(key)
    writer.write(versions) { $0.write($1) { $1.write(to: &$0) } }
  }

  fileprivate init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let key = try reader.bytes(max: Key.bytesMax)
    let versions = try reader.optional { reader throws(ByteReader.Malformed) in
      try reader.list(max: Self.versionsMax) { reader throws(ByteReader.Malformed) in
        try Version(of: key, reading: &reader)
      }
    }
    self.init(key: key, versions: versions)
  }
}

extension SlotKey.Version {
  private static let textBytesMax = 1024

  fileprivate func write(to writer: inout ByteWriter) {
    let value = listed.value
    writer.write(UInt64(value.byteCount))
    writer.write(min(max(value.modifiedAtMilliseconds, 0), HTTPDate.millisecondsMax))
    writer.write(value.checksum) { $0.write($1) }
    for text in [value.contentType, value.tag] { writer.write(text) { $0.write($1) } }
    writer.write(value.versionRecord) { $1.write(to: &$0) }
    writer.write(listed.isCurrent)
    writer.write(detailsHash)
  }

  fileprivate init(of key: [UInt8], reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    let text = { (reader: inout ByteReader) throws(ByteReader.Malformed) in try reader.text(max: Self.textBytesMax) }
    let (byteCount, time) = (try reader.integer64(), try reader.milliseconds())
    guard byteCount <= HTTPHeadLimits.bodyBytesMax else { throw ByteReader.Malformed("the size \(byteCount)") }
    var value = ListedValue(
      key: key, byteCount: Int(byteCount),
      checksum: try reader.optional { reader throws(ByteReader.Malformed) in try reader.checksum() },
      modifiedAt: HTTPDate(millisecondsSince1970: time), contentType: try reader.optional(text),
      tag: try reader.optional(text), versionRecord: try reader.optional(VersionRecord.init(reading:)))
    value.millisecond = UInt16(time % 1000)
    self.init(ListedVersion(value, isCurrent: try reader.bool()), detailsHash: try reader.integer64())
  }
}

extension ValueFields {
  /// A hash of the metadata and tags, which listings do not show. A follower's copy has the same hash as its source.
  package var detailsHash: UInt64 {
    let tags = others[Self.s3Name]?.split(separator: "&").filter { $0.hasPrefix("*") }.map(String.init) ?? []
    let headers = others.filter { $0.name != Self.s3Name && $0.name != Self.digestName }
    let lines = headers.map { "\($0.name.lowercased()): \($0.value)" } + tags
    return FNV1a.hash(([contentType ?? Self.standardContentType] + lines.sorted()).joined(separator: "\n").utf8)
  }
}
