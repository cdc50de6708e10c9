import KVCore

/// The operation that an S3 client requests. The bucket and key are part of `S3Request`.
package enum S3Action: Equatable, Sendable {
  case listBuckets(S3BucketListing)
  case createBucket
  case headBucket
  case deleteBucket
  /// Reads a bucket setting.
  case bucketSetting(S3BucketSetting)
  /// Changes a bucket setting to the document in the body.
  case putBucketSetting(S3BucketSetting)
  /// Deletes a bucket setting. Nil stands for a setting that kvnode does not implement.
  case deleteBucketSetting(S3BucketSetting?)
  case getBucketTagging
  case putBucketTagging
  case deleteBucketTagging

  case listObjects(S3ObjectListing)
  /// A kvnode extension for followers. The prefix is relative to the bucket.
  case listSlots(SlotsRequest)
  /// kvnode's extension by which a follower identifies the site. `prefix` is the one that it follows.
  case describeSite(SiteRequest, prefix: [UInt8])
  /// The keys are in the body: `S3Deletions`.
  case deleteObjects

  case getObject(S3ReadOptions)
  case headObject(S3ReadOptions)
  case putObject
  /// The key is in the body, which is a form: `S3FormDecoder`.
  case postObject
  case copyObject(S3Copy)
  case deleteObject
  case objectAttributes(S3AttributesRequest)
  case getObjectTagging
  case putObjectTagging
  case deleteObjectTagging
  case getLock(S3LockPart)
  case putLock(S3LockPart)

  case createUpload
  case uploadPart(number: Int, uploadID: String)
  case copyPart(S3Copy, number: Int, uploadID: String)
  case listParts(S3PartListing)
  case listUploads(S3UploadListing)
  /// The parts are in the body: `S3Completion`.
  case completeUpload(uploadID: String)
  case abortUpload(uploadID: String)

  /// Reads the ACL of the object, or of the bucket if the request names no object.
  case getACL
  /// Sets a canned ACL such as `private`. If `canned` is nil, the ACL is in the body.
  case putACL(canned: String?)

  /// A call of the Security Token Service, which names its action in its parameters: `STSRequest`.
  case tokenService

  /// An S3 feature that kvnode does not implement.
  case notImplemented(String, header: String? = nil)
}

/// The parameters of a ListBuckets request.
package struct S3BucketListing: Equatable, Sendable {
  /// The largest page size that a client may request.
  package static let bucketsMax = 10_000
  /// The maximum number of buckets in a response without pagination.
  package static let unpagedBucketsMax = 100_000

  package let prefix: String
  /// The last bucket name of the previous page.
  package let after: String?
  /// The page size; nil if the client does not paginate.
  package let max: Int?

  init(_ query: S3Query) throws(S3Error) {
    prefix = query["prefix"] ?? ""
    after = try query["continuation-token"].flatMap { token throws(S3Error) in
      try S3ObjectListing.position(ofToken: token).map { String(decoding: $0, as: UTF8.self) }
    }
    max = try query.number("max-buckets", in: 1...Self.bucketsMax)
  }
}

/// The parameters of a request that lists objects or their versions.
package struct S3ObjectListing: Equatable, Sendable {
  /// The variant of the listing API, which determines the response format.
  package enum Form: Equatable, Sendable {
    case version1
    case version2
    /// All versions of each object.
    case versions
  }

  package static let keysMax = 1000

  package let form: Form
  package let prefix: [UInt8]
  /// The delimiter that groups keys into common prefixes; nil if keys are not grouped.
  package let delimiter: [UInt8]?
  /// The `marker` (version 1), `start-after` (version 2) or `key-marker` (versions) parameter, as sent.
  package let marker: [UInt8]?
  /// The `version-id-marker` parameter, as sent.
  package let versionMarker: String?
  /// The `continuation-token` parameter, as sent. Only version 2 has one.
  package let continuationToken: String?
  /// The key or common prefix after which the listing starts: from the continuation token if present, otherwise from
  /// the marker.
  package let after: [UInt8]?
  package let max: Int
  /// Whether keys are percent-encoded in the response, so that XML can represent every key.
  package let encodesKeys: Bool
  package let fetchesOwner: Bool

  init(_ query: S3Query) throws(S3Error) {
    form = query.contains("versions") ? .versions : query["list-type"] == "2" ? .version2 : .version1
    prefix = query.bytes("prefix") ?? []
    delimiter = query.bytes("delimiter").flatMap { $0.isEmpty ? nil : $0 }
    let markerName =
      switch form {
      case .version1: "marker"
      case .version2: "start-after"
      case .versions: "key-marker"
      }
    marker = query.bytes(markerName)
    versionMarker = query["version-id-marker"].flatMap { $0.isEmpty ? nil : $0 }
    continuationToken = form == .version2 ? query["continuation-token"] : nil
    let position = try continuationToken.flatMap { token throws(S3Error) in try Self.position(ofToken: token) }
    after = position ?? marker.flatMap { $0.isEmpty ? nil : $0 }
    max = min(try query.number("max-keys", in: 0...Int(Int32.max)) ?? Self.keysMax, Self.keysMax)
    encodesKeys = try query.encodesKeys
    fetchesOwner = form != .version2 || query["fetch-owner"]?.lowercased() == "true"
  }
}

/// The options of a GetObject or HeadObject request.
package struct S3ReadOptions: Equatable, Sendable {
  /// The number of the requested part. For an object that was not uploaded in parts, part 1 is the whole object.
  package let part: Int?
  /// Whether the response should include the checksum.
  package let wantsChecksum: Bool
  /// Response headers, such as `Content-Type`, that replace the stored ones.
  package let overrides: [Override]

  /// A replacement response header, with its name as spelled in HTTP.
  package struct Override: Equatable, Sendable {
    package let name: String
    package let value: String
  }
}

/// The source and options of a CopyObject or UploadPartCopy request.
package struct S3Copy: Equatable, Sendable {
  package let bucket: String
  package var key: [UInt8]
  /// The source version; nil for the current version.
  package var version: VersionName?
  /// The key with plus signs taken literally instead of as spaces, since clients use them for both. Used only if no
  /// object exists under `key`.
  package let keyWithPluses: [UInt8]?
  /// The byte range to copy, or nil for the whole object. Only part copies have a range.
  package let range: ClosedRange<Int>?
  /// Whether the metadata comes from the request instead of the source.
  package let replacesMetadata: Bool
  /// Whether the tags come from the request instead of the source.
  package let replacesTags: Bool
  /// The required owner of the source bucket, if the client states one.
  package let expectedOwner: String?
}

/// The parameters of a GetObjectAttributes request.
package struct S3AttributesRequest: Equatable, Sendable {
  package enum Attribute: String, Sendable {
    case tag = "ETag"
    case checksum = "Checksum"
    case parts = "ObjectParts"
    case storageClass = "StorageClass"
    case size = "ObjectSize"
  }

  package let attributes: Set<Attribute>
  /// The part number after which the list of parts starts.
  package let afterPart: Int
  package let partsMax: Int
}

/// The parameters of a ListParts request.
package struct S3PartListing: Equatable, Sendable {
  package static let partsMax = 1000

  package let uploadID: String
  /// The part number after which the listing starts.
  package let afterPart: Int
  package let max: Int
  package let encodesKeys: Bool

  init(uploadID: String, _ query: S3Query) throws(S3Error) {
    self.uploadID = uploadID
    afterPart = try query.number("part-number-marker", in: 0...Int(Int32.max)) ?? 0
    max = min(try query.number("max-parts", in: 0...Int(Int32.max)) ?? Self.partsMax, Self.partsMax)
    encodesKeys = try query.encodesKeys
  }
}

/// The parameters of a ListMultipartUploads request, which lists uploads in progress.
package struct S3UploadListing: Equatable, Sendable {
  package static let uploadsMax = 1000

  package let prefix: [UInt8]
  package let delimiter: [UInt8]?
  /// The key after which the listing starts. If `afterUpload` is set, the listing starts after that upload of this key.
  package let afterKey: [UInt8]?
  package let afterUpload: String?
  package let max: Int
  package let encodesKeys: Bool

  init(_ query: S3Query) throws(S3Error) {
    prefix = query.bytes("prefix") ?? []
    delimiter = query.bytes("delimiter").flatMap { $0.isEmpty ? nil : $0 }
    afterKey = query.bytes("key-marker").flatMap { $0.isEmpty ? nil : $0 }
    afterUpload = afterKey == nil ? nil : query["upload-id-marker"].flatMap { $0.isEmpty ? nil : $0 }
    max = min(try query.number("max-uploads", in: 0...Int(Int32.max)) ?? Self.uploadsMax, Self.uploadsMax)
    encodesKeys = try query.encodesKeys
  }
}
