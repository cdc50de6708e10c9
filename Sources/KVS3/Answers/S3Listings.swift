import KVHTTP

/// An object as listings show it.
package struct S3ListedObject: Equatable, Sendable {
  package let key: [UInt8]
  package let byteCount: Int
  package let modified: HTTPDate
  /// The milliseconds to add to `modified`, below 1000.
  package let millisecond: UInt16
  /// The ETag, without quotes.
  package let tag: String
  package let owner: S3Owner

  package init(key: [UInt8], byteCount: Int, modified: HTTPDate, millisecond: UInt16 = 0, tag: String, owner: S3Owner) {
    (self.key, self.byteCount, self.modified, self.tag, self.owner) = (key, byteCount, modified, tag, owner)
    self.millisecond = millisecond
  }
}

extension S3BucketListing {
  /// Returns the ListBuckets response. `next` is the last name of the page if more buckets follow.
  package func document(
    _ buckets: [(name: String, created: HTTPDate)], owner: S3Owner, next: String? = nil
  ) -> [UInt8] {
    XMLWriter.document("ListAllMyBucketsResult") { writer in
      writer.element("Owner", owner)
      writer.element("Buckets") { writer in
        for bucket in buckets {
          writer.element("Bucket") { writer in
            writer.element("Name", bucket.name)
            writer.element("CreationDate", bucket.created)
          }
        }
      }
      if !prefix.isEmpty { writer.element("Prefix", prefix) }
      writer.element("ContinuationToken", ifPresent: next.map { S3ObjectListing.token(after: Array($0.utf8)) })
    }
  }
}

extension S3ObjectListing {
  /// Returns the listing's response. `prefixes` are the common prefixes; `next` is the last key or prefix of a
  /// truncated page.
  package func document(
    bucket: String, _ objects: [S3ListedObject], prefixes: [[UInt8]], next: [UInt8]?
  ) -> [UInt8] {
    XMLWriter.document(form == .versions ? "ListVersionsResult" : "ListBucketResult") { writer in
      writer.keepsAllCharacters = true
      writer.element("Name", bucket)
      writer.element("Prefix", prefixText)
      writePagination(&writer, next, count: objects.count + prefixes.count)
      writer.element("MaxKeys", max)
      writer.element("Delimiter", ifPresent: delimiter.map(text))
      writer.element("IsTruncated", next != nil)
      if encodesKeys { writer.element("EncodingType", "url") }
      for object in objects { element(&writer, object) }
      for prefix in prefixes {
        writer.element("CommonPrefixes") { $0.element("Prefix", text(prefix)) }
      }
    }
  }

  private func writePagination(_ writer: inout XMLWriter, _ next: [UInt8]?, count: Int) {
    switch form {
    case .version1:
      writer.element("Marker", text(marker ?? []))
      writer.element("NextMarker", ifPresent: next.map(text))
    case .version2:
      writer.element("KeyCount", count)
      writer.element("StartAfter", ifPresent: marker.map(text))
      writer.element("ContinuationToken", ifPresent: continuationToken)
      writer.element("NextContinuationToken", ifPresent: next.map(Self.token))
    case .versions:
      writer.element("KeyMarker", text(marker ?? []))
      writer.element("VersionIdMarker", "")
      writer.element("NextKeyMarker", ifPresent: next.map(text))
      if next != nil { writer.element("NextVersionIdMarker", "null") }
    }
  }

  private func element(_ writer: inout XMLWriter, _ object: S3ListedObject) {
    writer.element(form == .versions ? "Version" : "Contents") { writer in
      writer.element("Key", text(object.key))
      if form == .versions {
        writer.element("VersionId", "null")
        writer.element("IsLatest", true)
      }
      writer.element("LastModified", object.modified, millisecond: object.millisecond)
      writer.element("ETag", quoting: object.tag)
      writer.element("Size", object.byteCount)
      if fetchesOwner { writer.element("Owner", object.owner) }
      writer.storageClass()
    }
  }

  /// The text of the `Prefix` element. In a version 1 listing, Python's library does not URL-decode the prefix, whereas
  /// other clients do. The prefix is therefore encoded there only if decoding would otherwise change it.
  private var prefixText: String {
    let isSame = form == .version1 && !prefix.contains { "%+".utf8.contains($0) }
    return S3KeyText.text(prefix, isEncoded: encodesKeys && !isSame)
  }

  func text(_ key: [UInt8]) -> String { S3KeyText.text(key, isEncoded: encodesKeys) }
}

/// Formats keys for XML documents, optionally URL-encoded.
enum S3KeyText {
  static func text(_ key: [UInt8], isEncoded: Bool) -> String {
    String(decoding: isEncoded ? PercentCoding.encode(key) : key, as: UTF8.self)
  }
}

extension XMLWriter {
  /// Adds the storage class, which is `STANDARD` for all objects.
  mutating func storageClass() { element("StorageClass", "STANDARD") }
}
