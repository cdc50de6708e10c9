import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The life cycle of a bucket's versioning and Object Lock rule.
///
/// The rule is set after the bucket's record is created, and removed after that record is deleted, so a bucket that was
/// acknowledged with locks never exists without them. Each rule has a random name, so a slow deletion cannot remove the
/// rule of a later bucket.
extension S3Buckets {
  static func newRuleName() -> String { Hexadecimal.digits([UInt8].random(count: 8)) }

  /// Handles PutBucketVersioning and PutObjectLockConfiguration.
  func changeVersioning(
    _ setting: S3BucketSetting, _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  )
    async throws(ExchangeError)
  {
    let change = try mappingFailures { () throws(S3Error) in
      let root = try XMLDocument.s3(document)
      return setting == .versioning ? try S3VersioningChange(versioning: root) : try S3VersioningChange(locks: root)
    }
    if change == .status(isEnabled: nil) { return }
    // For a client that cannot change the setting, a bucket without versioning counts as suspended.
    let isSo = exchange.versioning == nil && change == .status(isEnabled: false)
    let name = Self.newRuleName()
    try await setRules(exchange, at: client, isSo: isSo, isAboutVersions: true) { settings throws(S3Error) in
      try exchange.rules.change(change, name: name, in: &settings)
    }
  }

  /// Throws if a new bucket could not get Object Lock. Other dialects need no bucket, so the prefix may already be in
  /// use. Locks would permanently affect those values, so that case requires `manage`.
  func checkMayEnableObjectLock(_ exchange: S3Exchange, at client: borrowing Client) async throws(ExchangeError) {
    let absent = await settings(exchange).exchange.absentHosts()
    guard absent.isEmpty else {
      let reason =
        "Object Lock needs all hosts, and \(absent.listed) must be started; then repeat the request"
      throw .refused(Failure(.unavailable, "\(exchange.subject): \(reason)", outcome: WriteOutcome.none))
    }
    let prefix = exchange.rules.prefix
    let isKept = exchange.cluster.versionRules.contains { $0.holdsOldVersions && $0.overlaps(prefix) }
    if !isKept, try await isEmpty(exchange) { return }
    try await checkMayManage(exchange, at: client)
  }

  /// Enables Object Lock for a bucket that was created with it, and returns once all hosts know. Until then the
  /// bucket's record has `pendingLockRuleName`, which lets a repeated CreateBucket finish the work without `manage`.
  func finishEnablingObjectLock(_ exchange: S3Exchange) async throws(ExchangeError) {
    guard let record = try await values.head(try Key(s3: S3Name.bucket(exchange.bucket)), consistency: .majority)
    else {
      throw ExchangeError(S3Error(.operationAborted, "the bucket was deleted meanwhile; try again"))
    }
    guard let name = S3Properties(record.fields).pendingLockRuleName else {
      if values.current.value.settings.versioning(ofBucket: exchange.bucket)?.hasLocks == true { return }
      throw ExchangeError(
        S3Error(.invalidBucketState, "the bucket exists without Object Lock; enable it with PutObjectLockConfiguration")
      )
    }
    try await settings(exchange).changeWriteRules(of: exchange.rules.prefix, .versions, exchange.subject) {
      exchange.rules.enableObjectLock(name: name, in: &$0)
    }
    try await changeBucket(exchange) { if $0.pendingLockRuleName == name { $0.pendingLockRuleName = nil } }
  }

  /// Returns whether the bucket has no object, version or delete marker that is visible through S3.
  func isEmpty(_ exchange: S3Exchange) async throws(ExchangeError) -> Bool {
    guard exchange.versioning != nil else {
      var request = ListRequest(prefix: exchange.rules.prefix)
      request.limit = 1
      return try await catalog.page(request, exchange.cluster).entries.isEmpty
    }
    return try await !catalog.versions.hasVersionsVisibleToS3(below: exchange.rules.prefix)
  }

  /// Removes a deleted bucket's versioning rule, as of the request's snapshot. If a write overlapped the deletion, the
  /// rule stays, and a new bucket with that name shows the versions.
  func removeVersioning(_ exchange: S3Exchange) async throws(ExchangeError) {
    guard let rule = exchange.rules.versioningRule(in: exchange.cluster.settings), try await isEmpty(exchange) else {
      return
    }
    _ = try await settings(exchange).change(exchange.subject) { settings in
      settings.replaceRules(where: { $0.versioning != nil && $0.prefix == rule.prefix && $0.name == rule.name }, by: [])
    }
  }
}
