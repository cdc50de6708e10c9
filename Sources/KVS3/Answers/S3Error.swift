import KVCore

/// An error response for an S3 client.
package struct S3Error: Error, Equatable, Sendable, CustomStringConvertible {
  package let code: Code
  /// A one-line, human-readable explanation.
  package let message: String
  /// Machine-readable details, such as the key or argument concerned.
  package let details: [Detail: String]

  /// Creates an error. If `message` is nil, the code's default message is used.
  package init(_ code: Code, _ message: String? = nil, details: [Detail: String] = [:]) {
    self.code = code
    self.details = details
    self.message = message ?? code.defaultMessage
  }

  /// Creates the error for a client's document that is not well-formed XML.
  package init(_ error: XMLError) { self.init(.malformedXML, "the document is not well-formed: \(error)") }

  package var status: Int { code.status }

  package var description: String { "\(code.rawValue): \(message)" }

  /// Returns the XML body of the error response. `resource` is the requested path.
  package func document(resource: String, requestID: String, nodeName: String) -> [UInt8] {
    XMLWriter.document("Error", namespace: nil) { writer in
      writer.element("Code", code.rawValue)
      writer.element("Message", message)
      for name in Detail.allCases where !name.isField { if let text = details[name] { writer.element(name, text) } }
      writer.element("Resource", resource)
      writer.element("RequestId", requestID)
      writer.element("HostId", nodeName)
    }
  }

  /// S3's codes, by which clients decide what to do next.
  package enum Code: String, CaseIterable, Sendable {
    case accessDenied = "AccessDenied"
    case authorizationHeaderMalformed = "AuthorizationHeaderMalformed"
    case authorizationQueryParametersError = "AuthorizationQueryParametersError"
    case badDigest = "BadDigest"
    case bucketNotEmpty = "BucketNotEmpty"
    case contentSHA256Mismatch = "XAmzContentSHA256Mismatch"
    case entityTooLarge = "EntityTooLarge"
    case entityTooSmall = "EntityTooSmall"
    case expiredToken = "ExpiredToken"
    case incompleteBody = "IncompleteBody"
    case insufficientStorage = "InsufficientStorage"
    case internalError = "InternalError"
    case invalidAccessKeyID = "InvalidAccessKeyId"
    case invalidAction = "InvalidAction"
    case invalidArgument = "InvalidArgument"
    case invalidBucketName = "InvalidBucketName"
    case invalidBucketState = "InvalidBucketState"
    case invalidDigest = "InvalidDigest"
    case invalidLocationConstraint = "InvalidLocationConstraint"
    case invalidPart = "InvalidPart"
    case invalidPartOrder = "InvalidPartOrder"
    case invalidPolicyDocument = "InvalidPolicyDocument"
    case invalidRange = "InvalidRange"
    case invalidRequest = "InvalidRequest"
    case invalidRetentionPeriod = "InvalidRetentionPeriod"
    case invalidStorageClass = "InvalidStorageClass"
    case invalidTag = "InvalidTag"
    case invalidToken = "InvalidToken"
    case invalidURI = "InvalidURI"
    case keyTooLong = "KeyTooLongError"
    case malformedPOSTRequest = "MalformedPOSTRequest"
    case malformedPolicy = "MalformedPolicy"
    case malformedPolicyDocument = "MalformedPolicyDocument"
    case malformedXML = "MalformedXML"
    case maxPostPreDataLengthExceeded = "MaxPostPreDataLengthExceededError"
    case metadataTooLarge = "MetadataTooLarge"
    case methodNotAllowed = "MethodNotAllowed"
    case missingContentLength = "MissingContentLength"
    case noSuchBucket = "NoSuchBucket"
    case noSuchBucketPolicy = "NoSuchBucketPolicy"
    case noSuchCORSConfiguration = "NoSuchCORSConfiguration"
    case noSuchKey = "NoSuchKey"
    case noSuchLifecycleConfiguration = "NoSuchLifecycleConfiguration"
    case noSuchObjectLockConfiguration = "NoSuchObjectLockConfiguration"
    case noSuchPublicAccessBlockConfiguration = "NoSuchPublicAccessBlockConfiguration"
    case noSuchTagSet = "NoSuchTagSet"
    case noSuchUpload = "NoSuchUpload"
    case noSuchVersion = "NoSuchVersion"
    case noSuchWebsiteConfiguration = "NoSuchWebsiteConfiguration"
    case notImplemented = "NotImplemented"
    case notModified = "NotModified"
    case objectLockConfigurationNotFound = "ObjectLockConfigurationNotFoundError"
    case operationAborted = "OperationAborted"
    case ownershipControlsNotFound = "OwnershipControlsNotFoundError"
    case packedPolicyTooLarge = "PackedPolicyTooLarge"
    case preconditionFailed = "PreconditionFailed"
    case quotaExceeded = "QuotaExceeded"
    case replicationConfigurationNotFound = "ReplicationConfigurationNotFoundError"
    case requestTimeout = "RequestTimeout"
    case requestTimeTooSkewed = "RequestTimeTooSkewed"
    case serverSideEncryptionConfigurationNotFound = "ServerSideEncryptionConfigurationNotFoundError"
    case serviceUnavailable = "ServiceUnavailable"
    case signatureDoesNotMatch = "SignatureDoesNotMatch"
    case slowDown = "SlowDown"
    case validationError = "ValidationError"
  }
}

extension S3Error.Code {
  /// The HTTP status of the code.
  package var status: Int {
    switch self {
    case .notModified: 304
    case .accessDenied, .invalidAccessKeyID, .quotaExceeded, .requestTimeTooSkewed, .signatureDoesNotMatch: 403
    case .noSuchBucket, .noSuchBucketPolicy, .noSuchCORSConfiguration, .noSuchKey, .noSuchLifecycleConfiguration,
      .noSuchObjectLockConfiguration, .noSuchPublicAccessBlockConfiguration, .noSuchTagSet, .noSuchUpload,
      .noSuchVersion, .noSuchWebsiteConfiguration, .objectLockConfigurationNotFound, .ownershipControlsNotFound,
      .replicationConfigurationNotFound, .serverSideEncryptionConfigurationNotFound:
      404
    case .methodNotAllowed: 405
    case .bucketNotEmpty, .invalidBucketState, .operationAborted: 409
    case .missingContentLength: 411
    case .preconditionFailed: 412
    case .invalidRange: 416
    case .internalError: 500
    case .notImplemented: 501
    case .serviceUnavailable, .slowDown: 503
    case .insufficientStorage: 507
    case .authorizationHeaderMalformed, .authorizationQueryParametersError, .badDigest, .contentSHA256Mismatch,
      .entityTooLarge, .entityTooSmall, .incompleteBody, .invalidArgument, .invalidBucketName, .invalidDigest,
      .invalidLocationConstraint, .invalidPart, .invalidPartOrder, .invalidPolicyDocument, .invalidRequest,
      .invalidStorageClass, .invalidTag, .invalidURI, .keyTooLong, .malformedPOSTRequest, .malformedPolicy,
      .malformedXML, .maxPostPreDataLengthExceeded, .metadataTooLarge, .requestTimeout, .invalidRetentionPeriod,
      .expiredToken, .invalidAction, .invalidToken, .malformedPolicyDocument, .packedPolicyTooLarge, .validationError:
      400
    }
  }

  /// The default message, used when no more specific one is given.
  fileprivate var defaultMessage: String {
    switch self {
    case .accessDenied: "Access Denied"
    case .badDigest: "The digest that you stated is not that of what came."
    case .bucketNotEmpty: "The bucket is not empty."
    case .contentSHA256Mismatch: "The body does not have the x-amz-content-sha256 that was signed."
    case .entityTooLarge: "The body is larger than what is taken."
    case .entityTooSmall: "A part other than the last has less than 5 MiB."
    case .incompleteBody: "The body ended before all that was announced had come."
    case .insufficientStorage, .quotaExceeded: "There is no space left for this."
    case .internalError: "Something went wrong here. Please try again."
    case .invalidAccessKeyID: "The access key is not known here."
    case .invalidBucketName: "The name is not one that a bucket may have."
    case .invalidPart: "A part was not found, or has another tag."
    case .invalidPartOrder: "The parts must be listed by their numbers."
    case .invalidRange: "The range holds no byte of the object."
    case .invalidURI: "Couldn't parse the specified URI."
    case .keyTooLong: "The name of the bucket and the key are too long together."
    case .malformedXML: "The document is not well-formed, or not what belongs here."
    case .methodNotAllowed: "The method does not go with this resource."
    case .missingContentLength: "The length of the body must be announced."
    case .noSuchBucket: "The bucket does not exist."
    case .noSuchKey: "The key does not exist."
    case .noSuchTagSet: "The bucket has no tags."
    case .noSuchUpload: "The upload does not exist: it was completed, aborted or never begun."
    case .noSuchVersion: "The version does not exist."
    case .notImplemented: "This is not implemented."
    case .notModified: "Not Modified"
    case .preconditionFailed: "A condition of the request does not hold."
    case .requestTimeout: "The body did not come in time."
    case .requestTimeTooSkewed: "The time of the request is more than 15 minutes from the time here."
    case .serviceUnavailable, .slowDown: "Please try again later."
    case .signatureDoesNotMatch: "The signature does not match: check the secret key and how the request is signed."
    case .noSuchBucketPolicy, .noSuchCORSConfiguration, .noSuchLifecycleConfiguration, .noSuchObjectLockConfiguration,
      .noSuchPublicAccessBlockConfiguration, .noSuchWebsiteConfiguration, .objectLockConfigurationNotFound,
      .ownershipControlsNotFound, .replicationConfigurationNotFound, .serverSideEncryptionConfigurationNotFound:
      "There is no such configuration."
    case .authorizationHeaderMalformed, .authorizationQueryParametersError, .invalidArgument, .invalidDigest,
      .invalidLocationConstraint, .invalidPolicyDocument, .invalidRequest, .invalidStorageClass, .invalidTag,
      .malformedPOSTRequest, .malformedPolicy, .maxPostPreDataLengthExceeded, .metadataTooLarge, .operationAborted,
      .invalidBucketState, .invalidRetentionPeriod, .expiredToken, .invalidAction, .invalidToken,
      .malformedPolicyDocument, .packedPolicyTooLarge, .validationError:
      "The request is not valid."
    }
  }
}
