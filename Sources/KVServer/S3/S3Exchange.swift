import KVCore
import KVHTTP
import KVReplica
import KVS3

/// A request of a client of S3, and who sends it. A class, so that it is not copied into the frame of each call.
final class S3Exchange: Sendable {
  let arrival: S3Arrival
  let request: S3Request
  let caller: Caller
  let address: IPAddress?
  let payload: S3Payload
  /// What the chunks of the body are checked with, where they are signed.
  let seed: S3SigningSeed?
  let cluster: Cluster
  /// Whether a signature was verified.
  let isSigned: Bool

  init(
    _ arrival: S3Arrival, _ request: S3Request, _ caller: Caller, at address: IPAddress?, _ payload: S3Payload,
    seed: S3SigningSeed?,
    isSigned: Bool = false, head: HTTPRequestHead? = nil, _ cluster: Cluster
  ) {
    (self.arrival, self.request, self.caller, self.address) = (arrival, request, caller, address)
    (self.payload, self.seed, self.cluster) = (payload, seed, cluster)
    (self.isSigned, self.head) = (isSigned, head ?? arrival.head)
  }

  /// The head, with the conditions under which the request may be carried out.
  let head: HTTPRequestHead

  /// The same request, which makes the object only if there is none.
  func demandingAbsence() -> S3Exchange {
    var head = head
    head.fields.replace("If-None-Match", by: "*")
    return S3Exchange(
      arrival, request, caller, at: address, payload, seed: seed, isSigned: isSigned, head: head, cluster)
  }

  /// The bucket's name, where the request is about one.
  var bucket: String { request.bucket ?? "" }

  /// The object's key in the bucket.
  var objectKey: [UInt8] { request.key ?? [] }

  /// What the object's value is stored under.
  var key: Key { S3Name.object(objectKey, in: bucket) }

  /// An upload of the object.
  func upload(_ id: String) -> S3UploadName { S3UploadName(id, of: objectKey, in: bucket) }

  /// The request in words, for errors.
  var subject: String { "\(head.method) \(PrintableText.escape(head.target.path))" }

  var author: AdministrativeChange.Author { caller.author(at: address, cluster) }

  /// Who sends it, as S3 names people. What a client makes without a name belongs to the cluster.
  var owner: S3Owner {
    let name = caller.name ?? "kvnode"
    return S3Owner(id: name, displayName: name)
  }

  /// Whose something is that has these properties; what no owner is named for belongs to the client that looks.
  func owner(_ properties: S3Properties) -> S3Owner {
    properties.owner.map { S3Owner(id: $0, displayName: $0) } ?? owner
  }

  /// The digests that are to be computed and kept of what is stored: this checksum, and the MD5 if the configuration says so or
  /// the client knows it already.
  func kept(_ checksum: S3Checksum.Algorithm?, hasMD5: Bool) -> [StatedDigest.Algorithm] {
    (hasMD5 || cluster.configuration.s3.entityTag == .md5 ? [.md5] : []) + [checksum].compactMap { $0?.digest }
  }

  /// What the caller must be allowed with at least one key of the bucket, so that the request's document is worth receiving.
  var needForAnyKey: Need? {
    switch request.action {
    case .deleteObjects: Need(.delete, keys: Array("\(bucket)/".utf8))
    case .createBucket: Need(.create, keys: Array("\(bucket)/".utf8))
    default: nil
    }
  }

  /// Through S3, a follower changes only tags and locks.
  private var isOfFollower: Bool {
    switch request.action {
    case .putObjectTagging, .putLock: head.fields.contains(Original.field)
    default: false
    }
  }

  /// Refuses a change of an object that follows another store.
  func checkFollowing() throws(ExchangeError) {
    guard request.key != nil, head.method != "GET", head.method != "HEAD" else { return }
    if case .abortUpload = request.action { return }
    try cluster.checkFollowing(key, from: caller, isFollower: isOfFollower, about: subject)
  }

  /// Whether it chooses headers of its response.
  var overridesResponse: Bool {
    switch request.action {
    case .getObject(let reading), .headObject(let reading): !reading.overrides.isEmpty
    default: false
    }
  }

  /// Whether it reads or sets the bucket's rules. Then `manage` does in the place of what it `needs`.
  var isAboutRules: Bool {
    switch request.action {
    case .bucketSetting(let setting), .putBucketSetting(let setting), .deleteBucketSetting(let setting?):
      [.lifecycle, .cors, .policy, .policyStatus, .publicAccessBlock, .versioning, .objectLock].contains(setting)
    case .getACL, .putACL: request.key == nil
    default: false
    }
  }

  /// Whether a public rule can allow it. Such a rule opens objects, not the bucket itself, locks or the uploads of other
  /// clients. A request that names or lists versions is checked further.
  var mayBePublic: Bool {
    switch request.action {
    case .bucketSetting(let setting): setting == .location
    case .deleteBucket, .putBucketSetting, .deleteBucketSetting, .getBucketTagging, .putBucketTagging,
      .deleteBucketTagging, .getACL, .putACL, .listUploads, .listSlots, .getLock, .putLock:
      false
    case .getObject, .headObject, .objectAttributes, .getObjectTagging, .listObjects: true
    case .copyObject, .copyPart: !head.statesLock
    default: !reachesOldVersions && !head.statesLock
    }
  }

  /// What it takes. A key that can only add values cannot lock them.
  var needs: [Need] {
    if isOfFollower { return needsOfAction + [Need(.manage, keys: key.bytes)] }
    return request.key != nil && head.statesLock ? needsOfAction + [Need(.write, keys: key.bytes)] : needsOfAction
  }

  private var needsOfAction: [Need] {
    let object = Array("\(bucket)/".utf8) + objectKey
    return switch request.action {
    // Each bucket is shown to a client that may list it.
    case .listBuckets, .notImplemented: []
    // More is needed only if it does not exist.
    case .createBucket: []
    case .putBucketTagging, .deleteBucketTagging, .putBucketSetting, .deleteBucketSetting, .putACL:
      [Need(.write, keys: object)]
    case .deleteObject where version != nil: [Need(.purge, keys: object)]
    case .deleteBucket, .deleteObject: [Need(.delete, keys: object)]
    // Libraries ask for it before all else.
    case .bucketSetting(.location) where !rules.openings(in: cluster.settings).isEmpty: []
    case .headBucket, .bucketSetting, .getBucketTagging, .listUploads: [Need(.list, keys: object)]
    case .listObjects(let listing): [Need(.list, keys: object + listing.prefix)]
    // The digests show when other keys change.
    case .listSlots(let request): [Need(.list, keys: object + request.prefix), Need(.status)]
    // Each key is looked at by itself, once it is known.
    case .deleteObjects, .postObject: []
    case .getACL: [Need(request.key == nil ? .list : .read, keys: object)]
    case .getObject, .headObject, .objectAttributes, .getObjectTagging, .getLock: [Need(.read, keys: object)]
    case .copyObject(let copy), .copyPart(let copy, _, _):
      [Need(.create, keys: object)]
        + [copy.key, copy.keyWithPluses].compactMap { $0 }.map { Need(.read, keys: Array("\(copy.bucket)/".utf8) + $0) }
    case .putObject, .createUpload, .uploadPart, .listParts, .completeUpload, .abortUpload:
      [Need(.create, keys: object)]
    case .putObjectTagging, .deleteObjectTagging, .putLock: [Need(.write, keys: object)]
    }
  }
}
