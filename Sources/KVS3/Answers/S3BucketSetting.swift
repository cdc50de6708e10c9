import KVCore

/// What S3 keeps of a bucket beside its objects, under its names in queries. Lifecycle, CORS, policy, versioning and
/// Object Lock are rules (`S3BucketRules`). Of most others all buckets have what new ones have in S3; clients ask in
/// passing, and go on.
package enum S3BucketSetting: String, CaseIterable, Sendable {
  case location, versioning, logging, notification, requestPayment, accelerate
  case policyStatus, policy, lifecycle, cors, encryption, objectLock = "object-lock", website, replication
  case ownershipControls, publicAccessBlock

  /// The document of a new bucket, or an error if S3 has one for what is not set. `region` is where buckets are.
  package func document(region: String) throws(S3Error) -> [UInt8] {
    switch self {
    case .location: locationDocument(region)
    case .versioning: XMLWriter.document("VersioningConfiguration")
    case .logging: XMLWriter.document("BucketLoggingStatus")
    case .notification: XMLWriter.document("NotificationConfiguration")
    case .accelerate: XMLWriter.document("AccelerateConfiguration")
    case .requestPayment:
      XMLWriter.document("RequestPaymentConfiguration") { $0.element("Payer", "BucketOwner") }
    case .policy, .policyStatus: throw S3Error(.noSuchBucketPolicy)
    case .lifecycle: throw S3Error(.noSuchLifecycleConfiguration)
    case .cors: throw S3Error(.noSuchCORSConfiguration)
    case .encryption: throw S3Error(.serverSideEncryptionConfigurationNotFound)
    case .objectLock: throw S3Error(.objectLockConfigurationNotFound)
    case .website: throw S3Error(.noSuchWebsiteConfiguration)
    case .replication: throw S3Error(.replicationConfigurationNotFound)
    case .ownershipControls: throw S3Error(.ownershipControlsNotFound)
    case .publicAccessBlock: throw S3Error(.noSuchPublicAccessBlockConfiguration)
    }
  }

  /// Whether a document asks for what holds for every bucket.
  package func isInForce(_ wanted: XMLElement) -> Bool {
    func says(_ root: String, _ allowed: [String: [String]] = [:]) -> Bool {
      wanted.name == root && wanted.children.allSatisfy { allowed[$0.name]?.contains($0.word) ?? false }
    }
    switch self {
    case .accelerate: return says("AccelerateConfiguration", ["Status": ["Suspended"]])
    case .requestPayment: return says("RequestPaymentConfiguration", ["Payer": ["BucketOwner"]])
    case .logging: return says("BucketLoggingStatus")
    case .notification: return says("NotificationConfiguration")
    case .ownershipControls:
      // Objects have no owners or access lists of their own.
      return wanted.name == "OwnershipControls" && wanted.children.count == 1
        && wanted["Rule"]?["ObjectOwnership"]?.word == "BucketOwnerEnforced"
    case .location, .policyStatus, .policy, .lifecycle, .cors, .publicAccessBlock, .encryption, .objectLock, .website,
      .replication, .versioning:
      return false
    }
  }

  /// The region that was there before all others has no name here.
  private func locationDocument(_ region: String) -> [UInt8] {
    let first = "us-east-1"
    return XMLWriter.document("LocationConstraint", text: region == first ? "" : region)
  }
}
