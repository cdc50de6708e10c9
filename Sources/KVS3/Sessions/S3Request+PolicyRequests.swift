import KVCore
import KVHTTP

/// Maps S3 requests to the IAM actions that AWS requires for them.
extension S3Request {
  /// Returns what a session policy must allow for this request, or nil if no policy can allow it. The handlers check
  /// what depends on the body or on stored data: the keys of DeleteObjects, a form, and tags that are not in a header.
  package func policyRequests(_ head: HTTPRequestHead) -> [PolicyRequest]? {
    let name = bucket ?? "*"
    switch action {
    case .listObjects(let listing):
      // No key is longer, and both texts are compared with every pattern of the policy.
      guard max(listing.prefix.count, listing.delimiter?.count ?? 0) <= Key.bytesMax else { return nil }
      var context: [PolicyRequest.ConditionKey: [UInt8]] = [.prefix: listing.prefix]
      context[.delimiter] = listing.delimiter
      let action = listing.form == .versions ? "ListBucketVersions" : "ListBucket"
      return [PolicyRequest(action, bucket: name, context: context)]
    case .deleteObject:
      return PolicyRequest.deletion(
        of: key ?? [], in: name, isOfVersion: version != nil, isConditional: head.fields.contains("If-Match"), head)
    default:
      guard let actions = policyActions(head) else { return nil }
      let ofSource = action.operands.source?.policyRequests() ?? []
      return actions.map { PolicyRequest($0, bucket: name, key: key) } + ofSource
    }
  }

  /// The switch has no `default`, so that every new action must state its names.
  private func policyActions(_ head: HTTPRequestHead) -> [String]? {
    let object = version == nil ? "Object" : "ObjectVersion"
    let target = key == nil ? "Bucket" : object
    switch action {
    case .listBuckets: return ["ListAllMyBuckets"]
    case .createBucket:
      let locks = (try? head.asksForLocks) == true ? ["PutBucketObjectLockConfiguration", "PutBucketVersioning"] : []
      return ["CreateBucket"] + locks
    case .headBucket: return ["ListBucket"]
    case .deleteBucket: return ["DeleteBucket"]
    case .bucketSetting(let setting): return ["Get\(setting.policyName)"]
    case .deleteBucketSetting(let setting?) where setting == .policy || setting == .website:
      return ["Delete\(setting.policyName)"]
    case .putBucketSetting(let setting), .deleteBucketSetting(let setting?): return ["Put\(setting.policyName)"]
    case .getBucketTagging, .getObjectTagging: return ["Get\(target)Tagging"]
    case .putBucketTagging, .deleteBucketTagging, .putObjectTagging: return ["Put\(target)Tagging"]
    case .deleteObjectTagging: return ["Delete\(object)Tagging"]
    case .getACL: return ["Get\(target)Acl"]
    case .putACL: return ["Put\(target)Acl"]
    case .getObject, .headObject: return ["Get\(object)"]
    case .objectAttributes: return ["Get\(object)", "Get\(object)Attributes"]
    case .getLock(let part): return ["Get\(part.policyName)"]
    case .putLock(let part):
      return ["Put\(part.policyName)"] + (head.asksToBypassGovernance ? ["BypassGovernanceRetention"] : [])
    case .putObject, .copyObject, .createUpload, .completeUpload: return ["PutObject"] + Self.actionsOfHeaders(head)
    case .uploadPart, .copyPart: return ["PutObject"]
    case .listParts: return ["ListMultipartUploadParts"]
    case .listUploads: return ["ListBucketMultipartUploads"]
    case .abortUpload: return ["AbortMultipartUpload"]
    case .deleteObjects, .postObject, .tokenService, .notImplemented: return []
    case .listSlots, .describeSite, .deleteBucketSetting(nil): return nil
    case .listObjects, .deleteObject: preconditionFailure("these have their own mapping")
    }
  }

  /// Returns the further actions that the headers of a write imply.
  private static func actionsOfHeaders(_ head: HTTPRequestHead) -> [String] {
    let actionsByHeader = [
      ("x-amz-tagging", "PutObjectTagging"), ("x-amz-object-lock-mode", "PutObjectRetention"),
      ("x-amz-object-lock-legal-hold", "PutObjectLegalHold"), ("If-Match", "GetObject"),
    ]
    return actionsByHeader.filter { header, _ in head.fields.all(header).contains { !$0.isEmpty } }.map(\.1)
  }
}

extension S3LockPart {
  /// The name of the IAM action without `Get` or `Put`.
  package var policyName: String { self == .retention ? "ObjectRetention" : "ObjectLegalHold" }
}

extension S3BucketSetting {
  /// The name of the IAM action without `Get` or `Put`.
  fileprivate var policyName: String {
    switch self {
    case .location: "BucketLocation"
    case .versioning: "BucketVersioning"
    case .logging: "BucketLogging"
    case .notification: "BucketNotification"
    case .requestPayment: "BucketRequestPayment"
    case .accelerate: "AccelerateConfiguration"
    case .policyStatus: "BucketPolicyStatus"
    case .policy: "BucketPolicy"
    case .lifecycle: "LifecycleConfiguration"
    case .cors: "BucketCORS"
    case .encryption: "EncryptionConfiguration"
    case .objectLock: "BucketObjectLockConfiguration"
    case .website: "BucketWebsite"
    case .replication: "ReplicationConfiguration"
    case .ownershipControls: "BucketOwnershipControls"
    case .publicAccessBlock: "BucketPublicAccessBlock"
    }
  }
}
