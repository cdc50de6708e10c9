import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The actions that set a bucket's rules: lifecycle, CORS, policy and ACL. They change the same settings record as
/// `kvctl rule`.
extension S3Buckets {
  /// A change of the rules of one bucket.
  typealias RulesEdit = (inout SharedSettings) throws(S3Error) -> Void

  /// A header that AWS returns with every lifecycle configuration. OpenTofu waits until it sees this header.
  static let transitionMinimum = (
    name: "x-amz-transition-default-minimum-object-size", value: "all_storage_classes_128K"
  )

  func putLifecycle(_ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client)
    async throws(ExchangeError) -> Response
  {
    let (name, value) = Self.transitionMinimum
    guard exchange.head.fields[name] ?? value == value else {
      throw .notImplemented("another \(name)", header: name)
    }
    let rules = exchange.rules
    let lifecycle = try mappingFailures { () throws(S3Error) in
      try S3Lifecycle(try XMLDocument.s3(document), for: rules)
    }
    try await setRules(exchange, at: client) { settings throws(S3Error) in
      try rules.setLifecycle(lifecycle, in: &settings)
    }
    return .written(HTTPResponseHead(status: 200, fields: [name: value]), [])
  }

  func putCORS(_ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client)
    async throws(ExchangeError) -> Response
  {
    let rules = exchange.rules
    let cors = try mappingFailures { () throws(S3Error) in try S3CORS(try XMLDocument.s3(document), for: rules) }
    try await setRules(exchange, at: client) { settings throws(S3Error) in try rules.setCORS(cors, in: &settings) }
    return .written(HTTPResponseHead(status: 200), [])
  }

  func putPolicy(_ exchange: S3Exchange, _ document: [UInt8], _ bucket: S3Properties, at client: borrowing Client)
    async throws(ExchangeError) -> Response
  {
    let rules = exchange.rules
    // Without `manage`, a client may only repeat the current state.
    if !mayManage(exchange, at: client), document != exchange.cluster.settings.policyTexts[exchange.bucket],
      !S3BucketPolicy.hasNoEffect(document, on: rules)
    {
      try await checkMayManage(exchange, at: client)
    }
    let policy = try mappingFailures { () throws(S3Error) in
      try S3BucketPolicy(document, for: rules, present: exchange.cluster.settings.rules)
    }
    try exchange.checkDenialsAreEnforceable(policy)
    if policy.rules.contains(where: { $0.publicAccess != nil }) { try Self.check(.byPolicy, isNotBlockedIn: bucket) }
    try await setRules(exchange, at: client) { rules.setPolicy(policy, in: &$0) }
    return .written(HTTPResponseHead(status: 204), [])
  }

  func setACL(_ acl: S3BucketACL, _ exchange: S3Exchange, _ bucket: S3Properties, at client: borrowing Client)
    async throws(ExchangeError)
  {
    if acl != .private { try Self.check(.byACL, isNotBlockedIn: bucket) }
    try await setRules(exchange, at: client, isSo: exchange.has(acl)) { exchange.rules.setACL(acl, in: &$0) }
  }

  private static func check(_ way: S3PublicAccessMechanisms, isNotBlockedIn bucket: S3Properties) throws(ExchangeError)
  {
    guard bucket.publicAccessBlock?.blocked.contains(way) == true else { return }
    throw ExchangeError(
      S3Error(.accessDenied, "the bucket's PublicAccessBlock forbids public access; change that first"))
  }

  /// Sets the rules of a bucket that the caller has just found. If the bucket has been deleted meanwhile, removes the
  /// rules again and throws NoSuchBucket.
  func setRules(
    _ exchange: S3Exchange, at client: borrowing Client, isSo: Bool = false, isAboutVersions: Bool = false,
    _ edit: RulesEdit
  )
    async throws(ExchangeError)
  {
    guard try await changeRules(exchange, at: client, isSo: isSo, isAboutVersions: isAboutVersions, edit),
      try await values.head(try Key(s3: S3Name.bucket(exchange.bucket)), consistency: .majority) == nil
    else { return }
    try await removeRules(exchange)
    throw ExchangeError(S3Error(.noSuchBucket))
  }

  /// Changes the bucket's rules, which requires `manage`. A request that changes nothing (according to `isSo` or this
  /// host's copy of the rules) needs neither that permission nor the settings record. Returns whether the record was
  /// reached.
  @discardableResult
  func changeRules(
    _ exchange: S3Exchange, at client: borrowing Client, isSo: Bool = false, isAboutVersions: Bool = false,
    _ edit: RulesEdit
  )
    async throws(ExchangeError) -> Bool
  {
    var edited = exchange.cluster.settings
    try mappingFailures { () throws(S3Error) in try edit(&edited) }
    let isSo = isSo || edited == exchange.cluster.settings
    if isSo, !mayManage(exchange, at: client) { return false }
    try await checkMayManage(exchange, at: client)
    let (record, subject) = (settings(exchange), exchange.subject)
    func change(_ settings: inout SharedSettings) throws(Failure) {
      do throws(S3Error) { try edit(&settings) } catch { throw Failure(error) }
    }
    if isAboutVersions {
      try await record.changeWriteRules(of: exchange.rules.prefix, .versions, subject, change)
      return true
    }
    do throws(ExchangeError) {
      // Do this even if nothing seems to change: a failed request may have changed the record without updating this
      // host.
      _ = try await record.change(subject, change)
      return true
    } catch {
      guard isSo, case .refused(let failure) = error, failure.isServerError else { throw error }
      return false
    }
  }

  /// Removes the rules that are deleted with the bucket, if this host's current settings have any.
  func removeRules(_ exchange: S3Exchange) async throws(ExchangeError) {
    let rules = exchange.rules
    guard values.current.value.settings.rules.contains(where: rules.isRemovedWithBucket) else { return }
    _ = try await settings(exchange).change(exchange.subject) { rules.removeAll(from: &$0) }
  }

  func mayManage(_ exchange: S3Exchange, at client: borrowing Client) -> Bool {
    access.permits(exchange.managePermission, to: exchange.caller, at: client, exchange.cluster.access)
  }

  func checkMayManage(_ exchange: S3Exchange, at client: borrowing Client) async throws(ExchangeError) {
    try await access.check(
      [exchange.managePermission], exchange.subject, from: exchange.caller, at: client, exchange.cluster)
  }
}

extension S3Exchange {
  var rules: S3BucketRules { S3BucketRules(of: bucket) }

  var managePermission: RequiredPermission { RequiredPermission(.manage, keyOrPrefix: rules.prefix) }

  /// The permissions that `Anonymous=` or an open cluster gives to clients on other hosts, regardless of rules.
  private var configuredGrants: Grants { cluster.configuration.access.anonymousGrants(isOwnHost: false) }

  /// Throws if the policy denies access that the configuration grants. A denial only restricts public rules.
  fileprivate func checkDenialsAreEnforceable(_ policy: S3BucketPolicy) throws(ExchangeError) {
    guard policy.deniesAny(of: configuredGrants) else { return }
    throw ExchangeError(
      S3Error(
        .notImplemented, "a Deny cannot close what Anonymous= or a cluster without access keys opens; nothing was set"))
  }

  var openness: S3PublicAccessMechanisms {
    S3PublicAccessMechanisms(of: rules, cluster.settings, configured: configuredGrants)
  }

  /// Returns whether the bucket has `acl`. `public-read` also counts if the configuration lets all clients list the
  /// bucket, which is what that ACL grants in S3.
  func has(_ acl: S3BucketACL) -> Bool {
    let present = rules.acl(in: cluster.settings)
    return acl == present
      || acl == .publicRead && present == .private
        && configuredGrants.permit(RequiredPermission(.list, keyOrPrefix: rules.prefix))
  }
}
