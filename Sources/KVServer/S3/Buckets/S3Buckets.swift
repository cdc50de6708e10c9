import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import Logging

/// Handles the actions on buckets. Each bucket is stored as an empty value under a reserved key, with its owner and
/// tags as metadata.
struct S3Buckets: Sendable {
  /// The maximum number of attempts to change a bucket that other clients are changing concurrently.
  private static let changeAttemptsMax = 16

  let catalog: S3Catalog
  let access: AccessControl
  let record: SettingsRecord
  let logger: Logger

  var values: LargeValues { catalog.values }

  func settings(_ exchange: S3Exchange) -> SettingsRecord { record.attributed(to: exchange.author) }

  /// Runs `change`, which returns whether it changed the bucket, and logs it as an administrative change.
  @discardableResult
  func withChangeLogged(
    _ what: String, from before: String, to after: String, _ exchange: S3Exchange,
    _ change: () async throws(ExchangeError) -> Bool
  ) async throws(ExchangeError) -> Bool {
    try await logger.recording(by: exchange.author) { (isMade: Bool?) in
      isMade == false ? nil : AdministrativeChange("\(what) \(exchange.bucket)", before: before, after: after)
    } _: { () async throws(ExchangeError) in
      try await change()
    }
  }

  func listBuckets(
    _ listing: S3BucketListing, _ exchange: S3Exchange, at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    // Public rules are ignored here: they do not make a bucket appear in the list.
    let access = exchange.cluster.configuration.access
    guard !access.checksPermissions || access.grantsForEveryClient != Grants.none || exchange.caller.name != nil else {
      throw ExchangeError(S3Error(.accessDenied))
    }
    var buckets: [(name: String, created: HTTPDate)] = []
    var request = ListRequest(prefix: S3Name.buckets + listing.prefix.utf8)
    if let after = listing.after { request.from = S3Name.buckets + after.utf8 + [0] }
    request.limit = S3BucketListing.bucketsMax
    let shownMax = listing.max ?? S3BucketListing.unpagedBucketsMax
    // A page may end before its limit, and the caller may be allowed to see none of its buckets.
    while buckets.count <= shownMax {
      let page = try await catalog.page(request, exchange.cluster)
      for case .value(let value) in page.entries {
        let name = String(decoding: value.key.dropFirst(S3Name.buckets.count), as: UTF8.self)
        let need = RequiredPermission(.list, keyOrPrefix: Array("\(name)/".utf8))
        if self.access.permits(need, to: exchange.caller, at: client, access) {
          buckets.append((name, value.modifiedAt))
        }
      }
      guard let next = page.next else { break }
      request.from = next
    }
    // A client that does not paginate would mistake the first page for the whole list.
    guard listing.max != nil || buckets.count <= shownMax else {
      throw ExchangeError(
        S3Error(.invalidRequest, "there are more than \(shownMax) buckets: list them with max-buckets"))
    }
    let shown = Array(buckets.prefix(shownMax))
    let next = shown.count < buckets.count ? shown.last?.name : nil
    return .xml(listing.document(shown, owner: exchange.owner, next: next))
  }

  /// Creates a bucket. If it already exists, the request succeeds without a change for any client that may write to it,
  /// because many applications create their bucket at every start.
  func createBucket(
    _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let tags = try mappingFailures { () throws(S3Error) in try Self.checkedTags(in: document, exchange) }
    if !tags.isEmpty { try exchange.checkSessionPolicy(allows: [exchange.policyRequest("TagResource")]) }
    let acl = try Self.acl(named: exchange.head.fields["x-amz-acl"] ?? "", exchange)
    let isSo = acl == .private || exchange.has(acl)
    if !isSo { try await checkMayManage(exchange, at: client) }
    let hasLocks = try mappingFailures { () throws(S3Error) in try exchange.head.asksForLocks }
    // Create the bucket before setting its ACL: if the node is killed in between, nothing is public.
    let isNew = try await createIfAbsent(exchange, tags: tags, hasLocks: hasLocks, at: client)
    if hasLocks { try await finishEnablingObjectLock(exchange) }
    if isNew {
      if acl != .private { try await setACL(acl, exchange, S3Properties(), at: client) }
    } else if !isSo {
      // Some tools create their bucket before each upload, with the ACL that they mean for the object.
      throw ExchangeError(S3Error(.notImplemented, "the bucket exists with another ACL; change that with PutBucketAcl"))
    }
    return .written(HTTPResponseHead(status: 200, fields: ["Location": "/\(exchange.bucket)"]), [])
  }

  /// Checks the region in the body of CreateBucket, and returns its tags.
  private static func checkedTags(in document: [UInt8], _ exchange: S3Exchange) throws(S3Error) -> [S3Tags.Tag] {
    guard !document.isEmpty else { return [] }
    let configuration = try XMLDocument.s3(document)
    if let wanted = try S3BucketLocation.region(configuration), let region = exchange.cluster.configuration.s3.region,
      wanted != region
    {
      throw S3Error(
        .invalidLocationConstraint, "the region is \(region) (Region=)", details: [.locationConstraint: wanted])
    }
    return try S3Tags(ofNewBucket: configuration).tags
  }

  /// Returns whether this request has created the bucket.
  private func createIfAbsent(_ exchange: S3Exchange, tags: [S3Tags.Tag], hasLocks: Bool, at client: borrowing Client)
    async throws(ExchangeError) -> Bool
  {
    let name = S3Name.bucket(exchange.bucket)
    guard try await values.head(try Key(s3: name), consistency: .majority) == nil else { return false }
    let need = RequiredPermission(.create, keyOrPrefix: exchange.rules.prefix)
    try await access.check([need], exchange.subject, from: exchange.caller, at: client, exchange.cluster)
    try access.checkWithoutRules([need], exchange, at: client)
    if hasLocks { try await checkMayEnableObjectLock(exchange, at: client) }
    // The deletion of an earlier bucket may have been interrupted.
    try await removeVersioning(exchange)
    var properties = S3Properties()
    properties.tags = tags
    (properties.owner, properties.pendingLockRuleName) = (exchange.owner.id, hasLocks ? Self.newRuleName() : nil)
    return try await withChangeLogged("bucket", from: AdministrativeChange.absent, to: "exists", exchange) {
      () async throws(ExchangeError) in
      try await catalog.put(name, properties, if: ["If-None-Match": "*"])
    }
  }

  func headBucket(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await catalog.bucket(exchange)
    let region = exchange.cluster.configuration.s3.reportedRegion
    return .written(HTTPResponseHead(status: 200, fields: ["x-amz-bucket-region": region]), [])
  }

  /// Deletes a bucket. Responds only after all leases on it have expired, even on failure, since another request may
  /// have deleted it.
  func deleteBucket(_ exchange: S3Exchange, at client: borrowing Client) async throws(ExchangeError) -> Response {
    let outcome: Result<Response, ExchangeError>
    do throws(ExchangeError) { outcome = .success(try await removeBucket(exchange, at: client)) } catch {
      outcome = .failure(error)
    }
    _ = await IOExecutor.current.wait(until: .after(BucketLeases.deletionDelay))
    let response = try outcome.get()
    // The bucket is gone even if this fails, and creating it again repeats the cleanup.
    try? await removeVersioning(exchange)
    return response
  }

  private func removeBucket(_ exchange: S3Exchange, at client: borrowing Client) async throws(ExchangeError) -> Response
  {
    let bucket = try await catalog.bucketHead(exchange)
    guard try await isEmpty(exchange) else {
      let reason = exchange.versioning == nil ? nil : "The bucket is not empty: remove all versions and delete markers."
      throw ExchangeError(S3Error(.bucketNotEmpty, reason))
    }
    // Require `manage`, or a client could lift the block by deleting and recreating the bucket.
    if S3Properties(bucket.fields).publicAccessBlock?.blocked.isEmpty == false {
      try await checkMayManage(exchange, at: client)
    }
    // Remove the rules first: if the node is killed in between, a new bucket with this name inherits nothing.
    if exchange.versioning != nil || exchange.cluster.settings.rules.contains(where: exchange.rules.isRemovedWithBucket)
    {
      try await checkMayManage(exchange, at: client)
      try await removeRules(exchange)
    }
    try await DeletedBuckets(values: values.singleFiles).keep(bucket, of: Array(exchange.bucket.utf8))
    let isDeleted = try await withChangeLogged("bucket", from: "exists", to: AdministrativeChange.absent, exchange) {
      () async throws(ExchangeError) in
      try await values.delete(try Key(s3: S3Name.bucket(exchange.bucket)))
    }
    guard isDeleted else { throw ExchangeError(S3Error(.noSuchBucket)) }
    // Another request may have set rules meanwhile, while the bucket still existed.
    try await removeRules(exchange)
    return .written(HTTPResponseHead(status: 204), [])
  }

  func changeBucketTags(_ exchange: S3Exchange, _ document: [UInt8]) async throws(ExchangeError) -> Response {
    let present = try await catalog.bucket(exchange).tags
    var wanted: [S3Tags.Tag] = []
    switch exchange.request.action {
    case .getBucketTagging:
      guard !present.isEmpty else { throw ExchangeError(S3Error(.noSuchTagSet)) }
      return .xml(try mappingFailures { () throws(S3Error) in try S3Tags(present, of: .bucket) }.document)
    case .putBucketTagging:
      wanted = try mappingFailures { () throws(S3Error) in try S3Tags(try XMLDocument.s3(document), of: .bucket).tags }
    default: break
    }
    try await changeBucket(exchange) { $0.tags = wanted }
    return .written(HTTPResponseHead(status: 204), [])
  }

  /// Edits a bucket's properties by compare-and-swap, so that no concurrent change is lost. The bucket's timestamp
  /// changes as a result.
  func changeBucket(_ exchange: S3Exchange, _ edit: (inout S3Properties) throws(ExchangeError) -> Void)
    async throws(ExchangeError)
  {
    for _ in 0..<Self.changeAttemptsMax {
      let present = try await catalog.bucketHead(exchange)
      var (properties, conditions) = (S3Properties(present.fields), ["If-Match": "*"] as HTTPFields)
      try edit(&properties)
      conditions.requireUnchanged(present)
      if try await catalog.put(S3Name.bucket(exchange.bucket), properties, if: conditions) { return }
    }
    throw ExchangeError(S3Error(.operationAborted, "other clients keep changing the bucket; try again"))
  }
}
