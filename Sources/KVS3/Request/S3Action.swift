import KVCore

/// What a client of S3 asks for. Where an object is needed, the request names one.
package enum S3Action: Equatable, Sendable {
  case listBuckets(S3BucketListing)
  case createBucket
  case headBucket
  case deleteBucket
  /// What a bucket is set to, or that there is no such setting.
  case bucketSetting(S3BucketSetting)
  /// The setting is in the body.
  case putBucketSetting(S3BucketSetting)
  /// Nil for a setting that cannot be asked for either.
  case deleteBucketSetting(S3BucketSetting?)
  case getBucketTagging
  case putBucketTagging
  case deleteBucketTagging

  case listObjects(S3ObjectListing)
  /// kvnode's own, for followers. Its prefix is within the bucket.
  case listSlots(SlotsRequest)
  /// The keys are in the body: `S3Deletions`.
  case deleteObjects

  case getObject(S3Reading)
  case headObject(S3Reading)
  case putObject
  /// The key is in the body, which is a form: `S3FormDecoder`.
  case postObject
  case copyObject(S3Copy)
  case deleteObject
  case objectAttributes(S3AttributesQuestion)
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

  /// Of the object, or of the bucket where the request names none.
  case getACL
  /// One of the usual lists by its name, as `private`; where there is none, the list is in the body.
  case putACL(canned: String?)

  /// Something that S3 has and we have not.
  case notImplemented(String, header: String? = nil)
}

/// The buckets that are asked for.
package struct S3BucketListing: Equatable, Sendable {
  /// The most that a client may ask for on one page.
  package static let bucketsMax = 10_000
  /// The most that an answer has if the client asks for no pages.
  package static let unpagedBucketsMax = 100_000

  package let prefix: String
  /// The name that the page before ended with.
  package let after: String?
  /// How many buckets a page has at most; nil if all are wanted at once.
  package let max: Int?

  init(_ query: S3Query) throws(S3Error) {
    prefix = query["prefix"] ?? ""
    after = try query["continuation-token"].flatMap { token throws(S3Error) in
      try S3ObjectListing.position(ofToken: token).map { String(decoding: $0, as: UTF8.self) }
    }
    max = try query.number("max-buckets", in: 1...Self.bucketsMax)
  }
}

/// The objects that are asked for.
package struct S3ObjectListing: Equatable, Sendable {
  /// What the answer has to look like.
  package enum Form: Equatable, Sendable {
    case version1
    case version2
    /// All versions of each object.
    case versions
  }

  package static let keysMax = 1000

  package let form: Form
  package let prefix: [UInt8]
  /// Nil if nothing is rolled up.
  package let delimiter: [UInt8]?
  /// The `marker` of version 1, the `start-after` of version 2, or the `key-marker` of versions, as it was said.
  package let marker: [UInt8]?
  /// The `version-id-marker` of versions, as it was said.
  package let versionMarker: String?
  /// As it was said; only version 2 has one.
  package let continuationToken: String?
  /// Only what comes behind this is wanted: a key, or a common prefix that the page before ended with. By the token where
  /// there is one, or else by the marker.
  package let after: [UInt8]?
  package let max: Int
  /// Whether keys are percent-encoded in the answer, so that XML can hold each.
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

/// How an object is to be read.
package struct S3Reading: Equatable, Sendable {
  /// Only this part, where the object was uploaded in parts. The first is the whole of any other object.
  package let part: Int?
  /// Whether the checksum is to be told.
  package let wantsChecksum: Bool
  /// Fields that the answer shall have instead of those that are kept, as `Content-Type`. The name is as HTTP writes it.
  package let overrides: [Override]

  /// One of them.
  package struct Override: Equatable, Sendable {
    package let name: String
    package let value: String
  }
}

/// Where the bytes of a new object or part come from.
package struct S3Copy: Equatable, Sendable {
  package let bucket: String
  package var key: [UInt8]
  /// Nil for the current one.
  package var version: VersionName?
  /// The key, if the pluses in it are no blanks: clients write them for both. It is meant only where there is no other.
  package let keyWithPluses: [UInt8]?
  /// The offsets of the first and last byte, or nil for all; only parts have them.
  package let range: ClosedRange<Int>?
  /// Whether the request says what is known of the object, and not the source.
  package let replacesMetadata: Bool
  /// Whether the request says what tags the object has, and not the source.
  package let replacesTags: Bool
  /// Who must own the source's bucket.
  package let expectedOwner: String?
}

/// What is asked about an object beside its bytes.
package struct S3AttributesQuestion: Equatable, Sendable {
  package enum Attribute: String, Sendable {
    case tag = "ETag"
    case checksum = "Checksum"
    case parts = "ObjectParts"
    case storageClass = "StorageClass"
    case size = "ObjectSize"
  }

  package let attributes: Set<Attribute>
  /// The number of the part before the first one wanted.
  package let afterPart: Int
  package let partsMax: Int
}

/// The parts of an upload that are asked for.
package struct S3PartListing: Equatable, Sendable {
  package static let partsMax = 1000

  package let uploadID: String
  /// The number of the part before the first one wanted.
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

/// The uploads that are asked for: those that have begun and not ended.
package struct S3UploadListing: Equatable, Sendable {
  package static let uploadsMax = 1000

  package let prefix: [UInt8]
  package let delimiter: [UInt8]?
  /// Only what comes behind this key is wanted, or, where there is an upload too, behind that upload of the key.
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
