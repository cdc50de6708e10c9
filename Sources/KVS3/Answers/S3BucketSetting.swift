import KVCore

/// A bucket subresource, named as in the query string. Lifecycle, CORS, policy, versioning and Object Lock are stored
/// as rules (`S3BucketRules`). Most others always have S3's default value, and exist because clients query them
/// routinely.
package enum S3BucketSetting: String, CaseIterable, Sendable {
  case location, versioning, logging, notification, requestPayment, accelerate
  case policyStatus, policy, lifecycle, cors, encryption, objectLock = "object-lock", website, replication
  case ownershipControls, publicAccessBlock

  /// Returns the default document for a bucket in `region`, or throws the error that S3 reports when the setting is
  /// absent.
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

  /// Returns whether `wanted` requests only the fixed configuration that every bucket already has.
  package func matchesFixedConfiguration(_ wanted: XMLElement) -> Bool {
    func says(_ root: String, _ allowed: [String: [String]] = [:]) -> Bool {
      wanted.name == root && wanted.children.allSatisfy { allowed[$0.name]?.contains($0.trimmedText) ?? false }
    }
    switch self {
    case .accelerate: return says("AccelerateConfiguration", ["Status": ["Suspended"]])
    case .requestPayment: return says("RequestPaymentConfiguration", ["Payer": ["BucketOwner"]])
    case .logging: return says("BucketLoggingStatus")
    case .notification: return says("NotificationConfiguration")
    case .ownershipControls:
      // Objects have no owners or access lists of their own.
      return wanted.name == "OwnershipControls" && wanted.children.count == 1
        && wanted["Rule"]?["ObjectOwnership"]?.trimmedText == "BucketOwnerEnforced"
    case .location, .policyStatus, .policy, .lifecycle, .cors, .publicAccessBlock, .encryption, .objectLock, .website,
      .replication, .versioning:
      return false
    }
  }

  /// Returns the location document. S3 reports its original region, us-east-1, as an empty string.
  private func locationDocument(_ region: String) -> [UInt8] {
    let first = "us-east-1"
    return XMLWriter.document("LocationConstraint", text: region == first ? "" : region)
  }
}
