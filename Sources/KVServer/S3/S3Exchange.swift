import KVCore
import KVHTTP
import KVReplica
import KVS3

/// An S3 request with its caller and cluster snapshot. This is a class so that it is not copied into the frame of each
/// call.
final class S3Exchange: Sendable {
  let arrival: S3Arrival
  let request: S3Request
  let caller: Caller
  let address: IPAddress?
  let payload: S3Payload
  /// The seed for verifying chunk signatures; nil without a verified version 4 signature.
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

  /// The request's head, including any condition that the caller's permissions impose.
  let head: HTTPRequestHead

  /// Returns the request with `If-None-Match: *`, so that it can create the object but not overwrite it.
  func requiringAbsence() -> S3Exchange {
    var head = head
    head.fields.replace("If-None-Match", by: "*")
    return S3Exchange(
      arrival, request, caller, at: address, payload, seed: seed, isSigned: isSigned, head: head, cluster)
  }

  /// The bucket's name; empty if the request names none.
  var bucket: String { request.bucket ?? "" }

  /// The object's key in the bucket.
  var objectKey: [UInt8] { request.key ?? [] }

  /// The store's key for the object.
  var key: Key { S3Name.object(objectKey, in: bucket) }

  /// Returns the name of the object's multipart upload with the given ID.
  func upload(_ id: String) -> S3UploadName { S3UploadName(id, of: objectKey, in: bucket) }

  /// The request's method and path, for error messages.
  var subject: String { "\(head.method) \(PrintableText.escape(head.target.path))" }

  var author: AdministrativeChange.Author { caller.author(at: address, cluster) }

  /// The caller as an S3 owner. Anything that an anonymous client creates belongs to the cluster.
  var owner: S3Owner {
    let name = caller.name ?? "kvnode"
    return S3Owner(id: name, displayName: name)
  }

  /// Returns the owner recorded in `properties`, or the caller if none is recorded.
  func owner(_ properties: S3Properties) -> S3Owner {
    properties.owner.map { S3Owner(id: $0, displayName: $0) } ?? owner
  }

  /// Returns the digests to compute and store with a value: `checksum`, and the MD5 if the configuration requires it or
  /// the client already knows it.
  func digestsToStore(_ checksum: S3Checksum.Algorithm?, hasMD5: Bool) -> [StatedDigest.Algorithm] {
    (hasMD5 || cluster.configuration.s3.entityTag == .md5 ? [.md5] : []) + [checksum].compactMap { $0?.digest }
  }

  /// The permission that the caller needs on at least one key of the bucket before the request's document is received.
  var permissionForAnyKey: RequiredPermission? {
    guard case .anyKey(let permission) = request.profile.requirement else { return nil }
    return RequiredPermission(permission, keyOrPrefix: Array("\(bucket)/".utf8))
  }

  /// Whether a follower sent the request. Through S3, a follower changes only tags and locks.
  private var isFromFollower: Bool {
    request.profile.has(.usedByFollower) && head.fields.contains(SourceMetadata.field)
  }

  /// Refuses a change of an object that follows another store.
  func checkFollowerFence() throws(ExchangeError) {
    guard request.key != nil, head.method != "GET", head.method != "HEAD" else { return }
    if request.profile.has(.allowedWhileFollowing) { return }
    try cluster.checkFollowing(key, from: caller, isFollower: isFromFollower, about: subject)
  }

  /// Whether the request chooses headers of its response.
  var overridesResponse: Bool { request.action.operands.overridesResponse }

  /// Whether the request reads or sets the bucket's rules. If so, `manage` can replace the permissions in `needs`.
  var isAboutRules: Bool { request.profile.has(.concernsRules) }

  /// Whether a public rule can allow the request. A request that names or lists versions is checked further.
  var mayBePublic: Bool {
    switch request.profile.publicUse {
    case .never: false
    case .currentVersion: !mayAccessOldVersions && !head.statesLock
    case .unlessLocking: !head.statesLock
    case .always: true
    }
  }

  /// The permissions that the request requires. Setting a lock needs `write`, so a create-only access key cannot lock
  /// values.
  var needs: [RequiredPermission] {
    if isFromFollower { return needsOfAction + [RequiredPermission(.manage, keyOrPrefix: key.bytes)] }
    return request.key != nil && head.statesLock
      ? needsOfAction + [RequiredPermission(.write, keyOrPrefix: key.bytes)] : needsOfAction
  }

  private var needsOfAction: [RequiredPermission] {
    let operands = request.action.operands
    let keys = Array("\(bucket)/".utf8) + objectKey + operands.listedPrefix
    let needs: [RequiredPermission] =
      switch request.profile.requirement {
      case .permission(let permission): [RequiredPermission(permission, keyOrPrefix: keys)]
      case .deleteOrPurge: [RequiredPermission(version == nil ? .delete : .purge, keyOrPrefix: keys)]
      case .listAndStatus: [RequiredPermission(.list, keyOrPrefix: keys), RequiredPermission(.status)]
      case .listUnlessPublic:
        rules.publicAccessRules(in: cluster.settings).isEmpty ? [RequiredPermission(.list, keyOrPrefix: keys)] : []
      case .anyKey, .checkedByHandler: []
      }
    guard let copy = operands.source else { return needs }
    let sources = [copy.key, copy.keyWithPluses].compactMap { $0 }
    return needs + sources.map { RequiredPermission(.read, keyOrPrefix: Array("\(copy.bucket)/".utf8) + $0) }
  }
}
