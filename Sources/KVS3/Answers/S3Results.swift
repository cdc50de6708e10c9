import KVCore
import KVHTTP

/// The result of CompleteMultipartUpload.
package struct S3CompleteResult: Equatable, Sendable {
  /// The URL of the object.
  package let location: String
  package let bucket: String
  package let key: [UInt8]
  /// The ETag, without quotes.
  package let tag: String
  package let checksum: S3Checksum?

  package init(location: String, bucket: String, key: [UInt8], tag: String, checksum: S3Checksum?) {
    (self.location, self.bucket, self.key, self.tag, self.checksum) = (location, bucket, key, tag, checksum)
  }

  package var document: [UInt8] {
    XMLWriter.document("CompleteMultipartUploadResult") { writer in
      writer.element("Location", location)
      writer.element("Bucket", bucket)
      writer.element("Key", String(decoding: key, as: UTF8.self))
      writer.element("ETag", "\"\(tag)\"")
      writer.element(checksum)
    }
  }
}

/// The result of CopyObject or UploadPartCopy.
package struct S3CopyResult: Equatable, Sendable {
  /// The ETag, without quotes.
  package let tag: String
  package let modified: HTTPDate
  package let checksum: S3Checksum?

  package init(tag: String, modified: HTTPDate, checksum: S3Checksum? = nil) {
    (self.tag, self.modified, self.checksum) = (tag, modified, checksum)
  }

  /// Returns the response document for a copied object or part.
  package func document(isPart: Bool) -> [UInt8] {
    XMLWriter.document(isPart ? "CopyPartResult" : "CopyObjectResult") { writer in
      writer.element("ETag", "\"\(tag)\"")
      writer.element("LastModified", modified)
      writer.element(checksum)
    }
  }
}

/// One entry of a DeleteObjects request, and its outcome.
package struct S3DeleteResult: Sendable {
  package let key: [UInt8]
  /// The version ID as the client sent it.
  package let version: String?
  /// Whether the client sent an empty version ID.
  package var hasEmptyVersion = false
  /// The ETag that the object must have, in quotes, or `*` for any.
  package let tag: String?
  /// The reason why the deletion failed; nil if the object was deleted or did not exist.
  package let error: S3Error?
  /// The delete marker that was added or removed.
  package var marker: VersionName?

  package init(key: [UInt8], version: String? = nil, tag: String? = nil, error: S3Error? = nil) {
    (self.key, self.version, self.tag, self.error) = (key, version, tag, error)
  }

  /// The parsed `version`, or nil if it is absent or invalid.
  package var versionName: VersionName? { version.flatMap { VersionName($0.utf8) } }

  /// Returns a copy of this entry that has failed with `error`.
  package func failing(_ error: S3Error) -> S3DeleteResult { Self(key: key, version: version, tag: tag, error: error) }

  /// Returns the DeleteObjects response. If `isQuiet` is true, successful deletions are omitted.
  package static func document(_ results: [S3DeleteResult], isQuiet: Bool) -> [UInt8] {
    XMLWriter.document("DeleteResult") { writer in
      for result in results where result.error != nil || !isQuiet {
        writer.element(result.error == nil ? "Deleted" : "Error") { writer in
          writer.element("Key", String(decoding: result.key, as: UTF8.self))
          writer.element("VersionId", ifPresent: result.version)
          if let marker = result.marker {
            writer.element("DeleteMarker", true)
            writer.element("DeleteMarkerVersionId", marker.description)
          }
          writer.element("Code", ifPresent: result.error?.code.rawValue)
          writer.element("Message", ifPresent: result.error?.message)
        }
      }
    }
  }
}

extension XMLWriter {
  fileprivate mutating func element(_ checksum: S3Checksum?) {
    guard let checksum else { return }
    element(checksum.algorithm.element, checksum.text)
    element("ChecksumType", checksum.kind.rawValue)
  }
}
