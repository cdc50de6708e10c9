import KVHTTP

/// A part of a multipart upload, or of the object that such an upload created.
package struct S3Part: Equatable, Sendable {
  package let number: Int
  package let byteCount: Int
  package let checksum: S3Checksum?
  /// The part's upload time and ETag; nil once the part belongs to a completed object.
  package let arrival: Arrival?

  /// The time at which a part was uploaded, and its ETag without quotes.
  package struct Arrival: Equatable, Sendable {
    package let date: HTTPDate
    package let tag: String

    package init(date: HTTPDate, tag: String) { (self.date, self.tag) = (date, tag) }
  }

  package init(number: Int, byteCount: Int, checksum: S3Checksum? = nil, arrival: Arrival? = nil) {
    (self.number, self.byteCount, self.checksum, self.arrival) = (number, byteCount, checksum, arrival)
  }

  fileprivate func write(to writer: inout XMLWriter) {
    writer.element("Part") { writer in
      writer.element("PartNumber", number)
      if let arrival {
        writer.element("LastModified", arrival.date)
        writer.element("ETag", "\"\(arrival.tag)\"")
      }
      writer.element("Size", byteCount)
      if let checksum { writer.element(checksum.algorithm.element, checksum.text) }
    }
  }
}

/// A multipart upload in progress.
package struct S3Upload: Sendable {
  package let key: [UInt8]
  package let id: String
  package let initiatedAt: HTTPDate
  package let owner: S3Owner
  package let checksum: (algorithm: S3Checksum.Algorithm, kind: S3Checksum.Kind)?

  package init(
    key: [UInt8], id: String, initiatedAt: HTTPDate, owner: S3Owner,
    checksum: (algorithm: S3Checksum.Algorithm, kind: S3Checksum.Kind)? = nil
  ) {
    (self.key, self.id, self.initiatedAt, self.owner, self.checksum) = (key, id, initiatedAt, owner, checksum)
  }

  /// Returns the CreateMultipartUpload response.
  package func document(bucket: String) -> [UInt8] {
    XMLWriter.document("InitiateMultipartUploadResult") { writer in
      writer.element("Bucket", bucket)
      writer.element("Key", String(decoding: key, as: UTF8.self))
      writer.element("UploadId", id)
    }
  }

  fileprivate func writeDetails(to writer: inout XMLWriter) {
    writer.element("Initiator", owner)
    writer.element("Owner", owner)
    writer.storageClass()
    if let checksum {
      writer.element("ChecksumAlgorithm", checksum.algorithm.rawValue)
      writer.element("ChecksumType", checksum.kind.rawValue)
    }
  }
}

extension S3PartListing {
  /// Returns the ListParts response for one page of parts.
  package func document(bucket: String, _ upload: S3Upload, _ parts: [S3Part], isTruncated: Bool) -> [UInt8] {
    XMLWriter.document("ListPartsResult") { writer in
      writer.element("Bucket", bucket)
      writer.element("Key", S3KeyText.text(upload.key, isEncoded: encodesKeys))
      writer.element("UploadId", upload.id)
      upload.writeDetails(to: &writer)
      writer.element("PartNumberMarker", afterPart)
      writer.element("NextPartNumberMarker", parts.last?.number ?? afterPart)
      writer.element("MaxParts", max)
      writer.element("IsTruncated", isTruncated)
      for part in parts { part.write(to: &writer) }
    }
  }
}

extension S3UploadListing {
  /// Returns the ListMultipartUploads response. `next` is the last upload of the page if more follow.
  package func document(
    bucket: String, _ uploads: [S3Upload], prefixes: [[UInt8]] = [], next: (key: [UInt8], id: String)? = nil
  ) -> [UInt8] {
    let text = { (key: [UInt8]) in S3KeyText.text(key, isEncoded: encodesKeys) }
    return XMLWriter.document("ListMultipartUploadsResult") { writer in
      writer.keepsAllCharacters = true
      writer.element("Bucket", bucket)
      writer.element("KeyMarker", text(afterKey ?? []))
      writer.element("UploadIdMarker", afterUpload ?? "")
      writer.element("NextKeyMarker", ifPresent: next.map { text($0.key) })
      writer.element("NextUploadIdMarker", ifPresent: next?.id)
      writer.element("Prefix", text(prefix))
      writer.element("Delimiter", ifPresent: delimiter.map(text))
      writer.element("MaxUploads", max)
      writer.element("IsTruncated", next != nil)
      if encodesKeys { writer.element("EncodingType", "url") }
      for upload in uploads {
        writer.element("Upload") { writer in
          writer.element("Key", text(upload.key))
          writer.element("UploadId", upload.id)
          upload.writeDetails(to: &writer)
          writer.element("Initiated", upload.initiatedAt)
        }
      }
      for prefix in prefixes { writer.element("CommonPrefixes") { $0.element("Prefix", text(prefix)) } }
    }
  }
}

extension S3AttributesRequest {
  /// Returns the GetObjectAttributes response. Parts are reported only for multipart objects. `parts` holds all parts,
  /// or is empty if only their count is known.
  package func document(
    tag: String, byteCount: Int, checksum: S3Checksum?, partCount: Int?, parts: [S3Part]
  ) -> [UInt8] {
    XMLWriter.document("GetObjectAttributesResponse") { writer in
      if attributes.contains(.tag) { writer.element("ETag", tag) }
      if attributes.contains(.checksum), let checksum {
        writer.element("Checksum") { writer in
          writer.element(checksum.algorithm.element, checksum.text)
          writer.element("ChecksumType", checksum.kind.rawValue)
        }
      }
      if attributes.contains(.parts), let partCount { writeParts(to: &writer, partCount, parts) }
      if attributes.contains(.storageClass) { writer.storageClass() }
      if attributes.contains(.size) { writer.element("ObjectSize", byteCount) }
    }
  }

  private func writeParts(to writer: inout XMLWriter, _ partCount: Int, _ parts: [S3Part]) {
    let wanted = parts.filter { $0.number > afterPart }
    let page = wanted.prefix(partsMax)
    writer.element("ObjectParts") { writer in
      writer.element("PartsCount", partCount)
      writer.element("PartNumberMarker", afterPart)
      writer.element("NextPartNumberMarker", page.last?.number ?? afterPart)
      writer.element("MaxParts", partsMax)
      writer.element("IsTruncated", page.count < wanted.count)
      for part in page { part.write(to: &writer) }
    }
  }
}
