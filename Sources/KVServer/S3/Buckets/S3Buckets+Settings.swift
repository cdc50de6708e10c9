import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Bucket settings and ACLs. Some are stored as rules. For the others, kvnode reports a fixed configuration, and
/// accepts a change only if it matches that configuration.
extension S3Buckets {
  func answer(_ setting: S3BucketSetting, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let bucket = try await catalog.bucket(exchange)
    let (rules, settings) = (exchange.rules, exchange.cluster.settings)
    let document = try mappingFailures { () throws(S3Error) -> [UInt8] in
      if setting == .publicAccessBlock, let block = bucket.publicAccessBlock {
        return block.document(exchange.openness)
      }
      return switch setting {
      case .lifecycle: try rules.lifecycleDocument(settings)
      case .cors: try rules.corsDocument(settings)
      case .policy: try rules.policyDocument(settings)
      case .versioning: rules.versioningDocument(settings)
      case .objectLock: try rules.locksDocument(settings)
      case .policyStatus: exchange.openness.document
      default: try setting.document(region: exchange.cluster.configuration.s3.reportedRegion)
      }
    }
    var fields: HTTPFields = ["Content-Type": setting == .policy ? "application/json" : "application/xml"]
    if setting == .lifecycle { fields.append(Self.transitionMinimum.name, Self.transitionMinimum.value) }
    return .written(HTTPResponseHead(status: 200, fields: fields), document)
  }

  func change(
    _ setting: S3BucketSetting, _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let bucket = try await catalog.bucket(exchange)
    switch setting {
    case .lifecycle: return try await putLifecycle(exchange, document, at: client)
    case .cors: return try await putCORS(exchange, document, at: client)
    case .policy: return try await putPolicy(exchange, document, bucket, at: client)
    case .versioning, .objectLock: try await changeVersioning(setting, exchange, document, at: client)
    case .publicAccessBlock: try await blockPublicAccess(exchange, document, bucket, at: client)
    default:
      guard let wanted = try? XMLDocument.s3(document), setting.matchesFixedConfiguration(wanted) else {
        throw .notImplemented("changing ?\(setting.rawValue) of a bucket")
      }
    }
    return .written(HTTPResponseHead(status: 200), [])
  }

  /// Sets a PublicAccessBlock, which prevents S3 requests from making the bucket public. A block cannot revoke existing
  /// public access, so it is refused in that case.
  private func blockPublicAccess(
    _ exchange: S3Exchange, _ document: [UInt8], _ bucket: S3Properties, at client: borrowing Client
  )
    async throws(ExchangeError)
  {
    let block = try mappingFailures { () throws(S3Error) in try S3PublicAccessBlock(try XMLDocument.s3(document)) }
    guard block.blocked.isDisjoint(with: exchange.openness) else {
      throw ExchangeError(
        S3Error(
          .notImplemented,
          "a PublicAccessBlock cannot close a public bucket; first remove the policy, ACL, rule or Anonymous= that opens it"
        ))
    }
    try await setBlock(block, of: bucket, exchange, at: client)
  }

  /// Stores the block. Any writer may tighten a block, but relaxing it requires `manage`.
  private func setBlock(
    _ block: S3PublicAccessBlock?, of present: S3Properties, _ exchange: S3Exchange, at client: borrowing Client
  )
    async throws(ExchangeError)
  {
    let (mayLift, wanted) = (mayManage(exchange, at: client), block?.blocked ?? [])
    let text = { (ways: S3PublicAccessMechanisms) in
      let names = [(S3PublicAccessMechanisms.byACL, "ACLs"), (.byPolicy, "policies")].filter { ways.contains($0.0) }
        .map(\.1)
      return names.isEmpty ? AdministrativeChange.absent : "blocks \(names.listed)"
    }
    try await withChangeLogged(
      "public access block of", from: text(present.publicAccessBlock?.blocked ?? []), to: text(wanted), exchange
    ) {
      () async throws(ExchangeError) in
      var isChanged = false
      try await changeBucket(exchange) { bucket throws(ExchangeError) in
        guard mayLift || wanted.isSuperset(of: bucket.publicAccessBlock?.blocked ?? []) else {
          throw ExchangeError(S3Error(.accessDenied, "lifting a PublicAccessBlock needs manage permission"))
        }
        isChanged = isChanged || wanted != bucket.publicAccessBlock?.blocked ?? []
        bucket.publicAccessBlock = block
      }
      return isChanged
    }
  }

  func deleteSetting(
    _ setting: S3BucketSetting?, _ exchange: S3Exchange, at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let (bucket, rules) = (try await catalog.bucket(exchange), exchange.rules)
    switch setting {
    case .lifecycle:
      try await changeRules(exchange, at: client) { settings throws(S3Error) in
        try rules.setLifecycle(nil, in: &settings)
      }
    case .cors:
      try await changeRules(exchange, at: client) { settings throws(S3Error) in try rules.setCORS(nil, in: &settings) }
    case .policy: try await changeRules(exchange, at: client) { rules.setPolicy(nil, in: &$0) }
    case .publicAccessBlock where bucket.publicAccessBlock != nil:
      try await setBlock(nil, of: bucket, exchange, at: client)
    default: break
    }
    return .written(HTTPResponseHead(status: 204), [])
  }

  /// Returns the ACL of a bucket or object. Permissions come from access keys, so the list shows only the owner's full
  /// control and, for a bucket, its canned ACL.
  func accessList(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let (bucket, fields) = try await bucketAndObject(exchange)
    let owner = exchange.owner(bucket)
    let acl = exchange.request.key == nil ? exchange.rules.acl(in: exchange.cluster.settings) : .private
    return .xml(
      try mappingFailures { () throws(S3Error) in try S3AccessList(canned: acl.rawValue, owner: owner).document },
      fields)
  }

  func changeAccess(
    to canned: String?, _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let (bucket, fields) = try await bucketAndObject(exchange)
    let name = canned ?? (try? S3AccessList(try XMLDocument.s3(document)))?.cannedName(owner: exchange.owner(bucket))
    let acl = try Self.acl(named: name, exchange)
    if exchange.request.key == nil { try await setACL(acl, exchange, bucket, at: client) }
    return .written(HTTPResponseHead(status: 200, fields: fields), [])
  }

  /// Refuses to create an object with an ACL that would not be enforced.
  func checkAccessList(_ exchange: S3Exchange) throws(ExchangeError) {
    guard exchange.request.profile.has(.createsObject) else { return }
    _ = try Self.acl(named: exchange.head.fields["x-amz-acl"] ?? "", exchange)
  }

  /// Returns the requested ACL. Throws unless a bucket supports it or, for an object, it is already in effect.
  static func acl(named name: String?, _ exchange: S3Exchange) throws(ExchangeError) -> S3BucketACL {
    guard !exchange.head.fields.contains(prefix: "x-amz-grant-"), let acl = name.flatMap(S3BucketACL.init(canned:))
    else {
      throw .notImplemented("an ACL other than private, public-read and public-read-write")
    }
    guard exchange.request.key != nil, acl != .private else { return acl }
    let anonymous = exchange.cluster.access.anonymousGrants(isOwnHost: false)
    guard acl == .publicRead, anonymous.permit(RequiredPermission(.read, keyOrPrefix: exchange.key.bytes)) else {
      throw ExchangeError(
        S3Error(
          .notImplemented,
          "an object has no ACL of its own: public-read is accepted once a bucket policy or kvctl rule has made its key public"
        ))
    }
    return acl
  }

  /// Returns the bucket's properties. If the request names an object, that object must exist, and the returned headers
  /// name its version.
  private func bucketAndObject(_ exchange: S3Exchange) async throws(ExchangeError) -> (S3Properties, HTTPFields) {
    (try await catalog.bucket(exchange), exchange.request.key == nil ? [:] : try await catalog.object(exchange).fields)
  }
}
