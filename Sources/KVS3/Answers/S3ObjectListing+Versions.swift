import KVCore
import KVHTTP

extension VersionName {
  package static let s3Field = "x-amz-version-id"

  /// Parses the version ID that an S3 client sent. Returns nil if it is absent or empty.
  init?(s3 text: String?) throws(S3Error) {
    guard let text, !text.isEmpty else { return nil }
    guard let name = VersionName(text.utf8) else { throw S3Error(.noSuchVersion, details: [.versionID: text]) }
    self = name
  }
}

extension HTTPFields {
  /// Appends the ID of the version that was read or changed, if its bucket has versioning.
  package mutating func append(version record: VersionRecord?, as name: String = VersionName.s3Field) {
    if let record { append(name, record.s3Name.description) }
  }

  /// Appends the ID of a newly stored version. Like S3, omits the header for the `null` version.
  package mutating func append(newVersion record: VersionRecord?) {
    if record?.isNull == false { append(version: record) }
  }
}

extension ValueHead {
  /// Returns the head as S3 clients see it: with a version record if and only if the bucket has versioning, even if
  /// other rules keep versions.
  package func shownToS3(hasVersioning: Bool) -> ValueHead {
    guard hasVersioning != (versionRecord != nil) else { return self }
    var (head, record) = (
      self, VersionRecord(number: .unnumbered, storedAtMilliseconds: modifiedAt.millisecondsSince1970)
    )
    record.isNull = true
    head.versionRecord = hasVersioning ? record : nil
    return head
  }
}

extension S3Error {
  /// Creates the error for reading a delete marker: MethodNotAllowed if the request named that version, otherwise
  /// NoSuchKey.
  package init(marker: VersionRecord, isNamed: Bool, method: String) {
    var details: [Detail: String] = [.deleteMarkerField: "true", .versionField: marker.s3Name.description]
    guard isNamed else {
      self.init(.noSuchKey, details: details)
      return
    }
    details[.modifiedField] = HTTPDate(millisecondsSince1970: marker.storedAtMilliseconds).formatted
    (details[.method], details[.resourceType]) = (method, "DeleteMarker")
    self.init(.methodNotAllowed, "That version is a delete marker.", details: details)
  }
}

/// ListObjectVersions of a bucket that has versioning.
extension S3ObjectListing {
  /// Returns the ListObjectVersions response. `page` contains the store's keys, which begin with the bucket name.
  package func document(bucket: String, _ page: VersionPage, owner: S3Owner) -> [UInt8] {
    let shown = { (key: [UInt8]) in S3KeyText.text(Array(key.dropFirst(bucket.utf8.count + 1)), isEncoded: encodesKeys)
    }
    let last = [page.versions.last?.continuationCursor, page.groups.last.map(VersionCursor.end)].compactMap(\.self)
      .max()
    let next = page.next == nil ? nil : last
    return XMLWriter.document("ListVersionsResult") { writer in
      writer.keepsAllCharacters = true
      writer.element("Name", bucket)
      writer.element("Prefix", text(prefix))
      writer.element("KeyMarker", text(marker ?? []))
      writer.element("VersionIdMarker", versionMarker ?? "")
      writer.element("NextKeyMarker", ifPresent: next.map { shown($0.key) })
      // The number is used even for the `null` version, because it still marks the position after the client deletes
      // that version.
      if let next, next.after != .lowest { writer.element("NextVersionIdMarker", next.after.description) }
      writer.element("MaxKeys", max)
      writer.element("Delimiter", ifPresent: delimiter.map(text))
      writer.element("IsTruncated", next != nil)
      if encodesKeys { writer.element("EncodingType", "url") }
      for version in page.versions { writer.element(version, key: shown(version.value.key), owner) }
      for group in page.groups { writer.element("CommonPrefixes") { $0.element("Prefix", shown(group)) } }
    }
  }
}

extension XMLWriter {
  fileprivate mutating func element(_ version: ListedVersion, key: String, _ owner: S3Owner) {
    element(version.isMarker ? "DeleteMarker" : "Version") { writer in
      writer.element("Key", key)
      writer.element("VersionId", (version.record?.s3Name ?? .null).description)
      writer.element("IsLatest", version.isCurrent)
      writer.element("LastModified", HTTPDate.timestamp(milliseconds: Swift.max(version.storedAtMilliseconds, 0)))
      if !version.isMarker {
        writer.element("ETag", quoting: version.value.s3Tag)
        writer.element("Size", version.value.byteCount)
        writer.storageClass()
      }
      writer.element("Owner", owner)
    }
  }
}

extension ListedValue {
  /// The ETag that S3 clients see.
  package var s3Tag: String { tag ?? checksum?.entityTag ?? "" }
}
