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
    guard case .anyKey(let permission) = request.profile.requirement else { return nil }
    return Need(permission, keys: Array("\(bucket)/".utf8))
  }

  /// Through S3, a follower changes only tags and locks.
  private var isOfFollower: Bool { request.profile.has(.usedByFollower) && head.fields.contains(Original.field) }

  /// Refuses a change of an object that follows another store.
  func checkFollowing() throws(ExchangeError) {
    guard request.key != nil, head.method != "GET", head.method != "HEAD" else { return }
    if request.profile.has(.allowedWhileFollowing) { return }
    try cluster.checkFollowing(key, from: caller, isFollower: isOfFollower, about: subject)
  }

  /// Whether the request chooses headers of its response.
  var overridesResponse: Bool { request.action.operands.overridesResponse }

  /// Whether the request reads or sets the bucket's rules. If so, `manage` can replace the permissions in `needs`.
  var isAboutRules: Bool { request.profile.has(.concernsRules) }

  /// Whether a public rule can allow the request. A request that names or lists versions is checked further.
  var mayBePublic: Bool {
    switch request.profile.publicUse {
    case .never: false
    case .currentVersion: !reachesOldVersions && !head.statesLock
    case .unlessLocking: !head.statesLock
    case .always: true
    }
  }

  /// What it takes. A key that can only add values cannot lock them.
  var needs: [Need] {
    if isOfFollower { return needsOfAction + [Need(.manage, keys: key.bytes)] }
    return request.key != nil && head.statesLock ? needsOfAction + [Need(.write, keys: key.bytes)] : needsOfAction
  }

  private var needsOfAction: [Need] {
    let operands = request.action.operands
    let keys = Array("\(bucket)/".utf8) + objectKey + operands.listedPrefix
    let needs: [Need] =
      switch request.profile.requirement {
      case .permission(let permission): [Need(permission, keys: keys)]
      case .deleteOrPurge: [Need(version == nil ? .delete : .purge, keys: keys)]
      case .listAndStatus: [Need(.list, keys: keys), Need(.status)]
      case .listUnlessPublic: rules.openings(in: cluster.settings).isEmpty ? [Need(.list, keys: keys)] : []
      case .anyKey, .checkedByHandler: []
      }
    guard let copy = operands.source else { return needs }
    let sources = [copy.key, copy.keyWithPluses].compactMap { $0 }
    return needs + sources.map { Need(.read, keys: Array("\(copy.bucket)/".utf8) + $0) }
  }
}
