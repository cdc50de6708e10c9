import KVHTTP

extension S3Error {
  /// The names of the elements that S3 adds to an error, in the order in which they are written. Clients depend on
  /// some: AWS's CRT interprets a 416 as an empty object only if `ActualObjectSize` is 0.
  package enum Detail: String, CaseIterable, Sendable {
    case bucketName = "BucketName"
    case key = "Key"
    case versionID = "VersionId"
    case uploadID = "UploadId"
    case partNumber = "PartNumber"
    case entityTag = "ETag"
    case partNumberRequested = "PartNumberRequested"
    case actualPartCount = "ActualPartCount"
    case rangeRequested = "RangeRequested"
    case actualObjectSize = "ActualObjectSize"
    case condition = "Condition"
    case size = "Size"
    case proposedSize = "ProposedSize"
    case minSizeAllowed = "MinSizeAllowed"
    case maxSizeAllowed = "MaxSizeAllowed"
    case argumentName = "ArgumentName"
    case argumentValue = "ArgumentValue"
    case method = "Method"
    case resourceType = "ResourceType"
    case header = "Header"
    case uri = "URI"
    case tagKey = "TagKey"
    case locationConstraint = "LocationConstraint"
    case storageClassRequested = "StorageClassRequested"
    case contentMD5 = "Content-MD5"
    case expectedDigest = "ExpectedDigest"
    case clientComputedContentSHA256 = "ClientComputedContentSHA256"
    case accessKey = "AWSAccessKeyId"
    case stringToSign = "StringToSign"
    case signatureProvided = "SignatureProvided"
    case canonicalRequest = "CanonicalRequest"
    case headersNotSigned = "HeadersNotSigned"
    case requestTime = "RequestTime"
    case expirySeconds = "X-Amz-Expires"
    case expires = "Expires"
    case serverTime = "ServerTime"
    case maxAllowedSkewMilliseconds = "MaxAllowedSkewMilliseconds"
    case deleteMarkerField = "x-amz-delete-marker"
    case versionField = "x-amz-version-id"
    case modifiedField = "Last-Modified"

    /// The details that are sent as response headers instead of XML elements.
    static let fields: [Detail] = [.deleteMarkerField, .versionField, .modifiedField]

    var isField: Bool { Self.fields.contains(self) }
  }

  /// Creates the error for an invalid parameter or header. `value` is nil if the argument is missing.
  package init(argument name: String, _ value: String?, _ message: String) {
    var details: [Detail: String] = [.argumentName: name]
    details[.argumentValue] = value
    self.init(.invalidArgument, message, details: details)
  }

  /// Returns the error with additional details. Existing details take precedence.
  package func with(_ more: [Detail: String]) -> S3Error {
    S3Error(code, message, details: details.merging(more) { own, _ in own })
  }

  /// Returns the error with the details that can be derived from its code and the request.
  func withDerivedDetails(for head: HTTPRequestHead, _ request: S3Request?) -> S3Error {
    with(statedDetails(head, request).compactMapValues { $0 })
  }

  private func statedDetails(_ head: HTTPRequestHead, _ request: S3Request?) -> [Detail: String?] {
    let query = try? S3Query(head.target)
    let key = request?.key.map { String(decoding: $0, as: UTF8.self) }
    switch code {
    case .noSuchKey: return [.key: key]
    case .noSuchVersion where !head.fields.contains("x-amz-copy-source"):
      return [.key: key, .versionID: query?["versionId"]]
    case .noSuchBucket, .bucketNotEmpty, .noSuchBucketPolicy,
      .noSuchCORSConfiguration, .noSuchLifecycleConfiguration, .noSuchPublicAccessBlockConfiguration, .noSuchTagSet,
      .noSuchWebsiteConfiguration, .objectLockConfigurationNotFound, .ownershipControlsNotFound,
      .replicationConfigurationNotFound, .serverSideEncryptionConfigurationNotFound:
      return [.bucketName: request?.bucket]
    case .noSuchUpload, .invalidPart, .invalidPartOrder: return [.uploadID: query?["uploadId"]]
    case .invalidRange: return [.rangeRequested: head.fields["x-amz-copy-source-range"] ?? head.fields["Range"]]
    case .preconditionFailed: return [.condition: Self.failedCondition(head)]
    case .entityTooLarge:
      return [.proposedSize: head.fields["x-amz-decoded-content-length"] ?? head.fields["Content-Length"]]
    case .invalidURI: return [.uri: String(decoding: head.target.path, as: UTF8.self)]
    case .invalidDigest: return [.contentMD5: head.fields["Content-MD5"]]
    case .badDigest: return [.expectedDigest: head.fields["Content-MD5"]]
    case .contentSHA256Mismatch: return [.clientComputedContentSHA256: head.fields[S3Payload.field]]
    default: return [:]
    }
  }

  /// Returns the request's first conditional header in the order of RFC 9110 section 13.2.2. The default is
  /// If-None-Match, which also applies implicitly to writes with a create-only access key.
  private static func failedCondition(_ head: HTTPRequestHead) -> String {
    ["If-Match", "If-Unmodified-Since"].first { head.fields.contains($0) } ?? "If-None-Match"
  }
}
