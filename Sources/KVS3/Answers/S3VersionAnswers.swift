import KVCore
import KVHTTP

extension VersionName {
  package static let s3Field = "x-amz-version-id"

  /// Reads the id that a client of S3 states; nil for an empty one.
  init?(s3 text: String?) throws(S3Error) {
    guard let text, !text.isEmpty else { return nil }
    guard let name = VersionName(text.utf8) else { throw S3Error(.noSuchVersion, details: [.versionID: text]) }
    self = name
  }
}

extension HTTPFields {
  /// Names the version that was read or changed, if its bucket has versioning.
  package mutating func append(version record: VersionRecord?, as name: String = VersionName.s3Field) {
    if let record { append(name, record.s3Name.description) }
  }

  /// Names the version that was stored. S3 does not name a new version `null`.
  package mutating func append(newVersion record: VersionRecord?) {
    if record?.isNull == false { append(version: record) }
  }
}

extension ValueHead {
  /// The head as S3 sees it: it has a record exactly if its bucket has versioning, whatever other rules keep.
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
  /// Why a delete marker cannot be read: the key has no value, or the version that was named has none.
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
  /// The answer. The page has the store's keys, which begin with the bucket.
  package func document(bucket: String, _ page: VersionPage, owner: S3Owner) -> [UInt8] {
    let shown = { (key: [UInt8]) in S3KeyText.text(Array(key.dropFirst(bucket.utf8.count + 1)), isEncoded: encodesKeys)
    }
    let last = [page.versions.last?.place, page.groups.last.map(VersionPlace.end)].compactMap(\.self).max()
    let next = page.next == nil ? nil : last
    return XMLWriter.document("ListVersionsResult") { writer in
      writer.keepsAllCharacters = true
      writer.element("Name", bucket)
      writer.element("Prefix", text(prefix))
      writer.element("KeyMarker", text(marker ?? []))
      writer.element("VersionIdMarker", versionMarker ?? "")
      writer.element("NextKeyMarker", ifPresent: next.map { shown($0.key) })
      // Also for the version null: its number still names the place after the client has removed it.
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
  /// The entity tag by which clients of S3 know it.
  package var s3Tag: String { tag ?? checksum?.entityTag ?? "" }
}
