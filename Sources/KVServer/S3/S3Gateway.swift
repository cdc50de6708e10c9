import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire

/// Authenticates and authorizes S3 requests, and dispatches them to `S3Buckets`, `S3Objects` or `S3Uploads`.
///
/// An object is the value of `bucket/key`. Every operation on it becomes a request that any client could make, so
/// placement, replication, conditions and repair know nothing of S3.
final class S3Gateway: Sendable {
  static let hashes = S3Hashes(
    sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) },
    signingKey: { signingKeys.value(secret: $0, text: $1, derive: $2) })
  /// A signing key takes four HMACs to derive from a secret and a scope, and is valid for a day.
  private static let signingKeys = DerivationCache<[UInt8]>(countMax: 2048, textBytesMax: 128)

  let values: LargeValues
  let sender: AnswerSender
  let access: AccessControl
  let record: RequestLog
  let catalog: S3Catalog
  private let settingsRecord: SettingsRecord
  private let settingsGate: SettingsGate
  let ruleListing: RuleListing

  var buckets: S3Buckets { S3Buckets(catalog: catalog, access: access, record: settingsRecord, logger: record.logger) }
  var objects: S3Objects { S3Objects(catalog: catalog, access: access, logger: record.logger) }
  private var uploads: S3Uploads { S3Uploads(objects: objects) }

  init(
    values: LargeValues, sender: AnswerSender, access: AccessControl, record: RequestLog,
    settingsRecord: SettingsRecord, settingsGate: SettingsGate, notices: RuleNotices
  ) {
    (self.values, self.sender, self.access) = (values, sender, access)
    (self.record, self.settingsRecord, self.settingsGate) = (record, settingsRecord, settingsGate)
    (catalog, ruleListing) = (S3Catalog(values), RuleListing(record: settingsRecord, notices: notices))
  }

  /// Serves one S3 request: admits the client, checks its access, responds, and logs the exchange.
  nonisolated(nonsending) func serve(_ arrival: S3Arrival, _ cluster: Cluster, of client: inout Client) async {
    let exchange = exchange(arrival, cluster, client)
    var completed: S3UploadName?
    await record.exchange(RequestLabels(arrival, exchange), of: &client) { client throws(ExchangeError) in
      try record.admit(&client, asPeer: false, cluster)
      switch exchange {
      case .success(let exchange):
        let answer = try await answer(to: exchange, of: &client)
        if case .completeUpload(let id) = exchange.request.action { completed = exchange.upload(id) }
        return try await sender.send(answer, to: &client)
      case .failure(let error):
        await access.delayResponse(to: client, after: error)
        throw ExchangeError(error)
      }
    }
    // Run on the connection's task, so that MaxConnections= bounds this work and a stopping node waits for it.
    if let completed { await uploads.removeParts(of: completed) }
  }

  /// Authorizes the request, and returns it with any condition that the caller's permissions impose.
  nonisolated(nonsending) func authorize(_ exchange: S3Exchange, at client: borrowing Client)
    async throws(ExchangeError)
    -> S3Exchange
  {
    let needs =
      exchange.isAboutRules && buckets.mayManage(exchange, at: client) ? [exchange.managePermission] : exchange.needs
    try await access.check(needs, exchange.subject, from: exchange.caller, at: client, exchange.cluster)
    try exchange.checkSessionPolicy()
    try checkOverrides(exchange, at: client)
    try exchange.checkFollowerFence()
    if !exchange.mayBePublic {
      try access.checkWithoutRules(needs, exchange, at: client)
    } else if exchange.mayAccessOldVersions {
      // The destination of a copy is never an old version.
      let reads = needs.filter { $0.permission != .create }
      if access.dependsOnRules(reads, exchange.caller, at: client, exchange.cluster) {
        try await checkVersionsArePublic(reads, exchange)
      }
    }
    if let need = exchange.permissionForAnyKey, !mayPurgeAny(exchange, at: client) {
      try access.checkPermitsAnyKey(
        need, exchange.subject, from: exchange.caller, at: client, exchange.cluster.access)
    }
    var exchange = exchange
    for need in needs where access.allowsOnlyCreating(need, to: exchange.caller, at: client, exchange.cluster) {
      exchange = exchange.requiringAbsence()
      try await uploads.checkCallerOwnsUpload(exchange)
    }
    return exchange
  }

  /// Throws unless the addressed version is public. The current version of a public object is also public by its ID.
  /// Other versions are public only if a rule allows it and they are visible through S3.
  private func checkVersionsArePublic(_ needs: [RequiredPermission], _ exchange: S3Exchange) async throws(ExchangeError)
  {
    let areVersionsOpen = needs.allSatisfy(exchange.cluster.access.publicGrantsOfVersions.permit)
    var (name, key) = (exchange.version, exchange.key)
    if let source = exchange.request.action.operands.source {
      let copy = try await objects.resolvedSource(source, exchange)
      (name, key) = (copy.version, S3Name.object(copy.key, in: copy.bucket))
    }
    if let name, let found = try await catalog.versions.find(name, of: key) {
      let (isCurrentValue, isShown) = (found.isCurrent && !found.isMarker, found.s3Name == name)
      if isCurrentValue || areVersionsOpen && isShown { return }
    } else if areVersionsOpen {
      return
    }
    throw ExchangeError(S3Error(.accessDenied, "\(exchange.subject): only the current versions of objects are public"))
  }

  /// Refuses `response-*` in a link that anyone could have made: it could make an image run as a page of this site.
  private func checkOverrides(_ exchange: S3Exchange, at client: borrowing Client) throws(ExchangeError) {
    guard !exchange.isSigned, exchange.overridesResponse else { return }
    let (head, granted) = (exchange.head, exchange.cluster.access)
    // A browser adds Basic credentials or a certificate to any link, but no other kind of Authorization.
    if head.fields["Authorization"]?.lowercased().hasPrefix("basic") == false { return }
    // Without access keys no signature can be verified. A client that may write could store such a page anyway.
    let need = RequiredPermission(.write, keyOrPrefix: exchange.key.bytes)
    if exchange.arrival.signedHead.target.isSigned, access.permits(need, to: exchange.caller, at: client, granted) {
      return
    }
    throw ExchangeError(S3Error(.invalidRequest, "response-* parameters need a signed request; use a presigned URL"))
  }

  /// Returns whether this is a DeleteObjects by a caller with `purge`, which needs no `delete` to remove versions.
  private func mayPurgeAny(_ exchange: S3Exchange, at client: borrowing Client) -> Bool {
    guard exchange.request.action == .deleteObjects, exchange.versioning != nil else { return false }
    return access.grants(of: exchange.caller, at: client, exchange.cluster).permitAny(
      .purge, below: exchange.rules.prefix)
  }

  /// Fails unless the request's snapshot has the cluster's rules. A host that was still joining when the request
  /// arrived had none.
  nonisolated(nonsending) func checkKnowsRules(_ exchange: S3Exchange) async throws(ExchangeError) {
    var isKnown = !settingsGate.lacksSettings
    if exchange.cluster.topology.layout == nil {
      try await values.singleFiles.awaitJoining(about: exchange.subject)
      isKnown = await settingsGate.awaitSettings() && values.current.value.settings == exchange.cluster.settings
    }
    guard isKnown else { throw .refused(.settingsUnknown(exchange.subject)) }
  }

  nonisolated(nonsending) private func answer(to exchange: S3Exchange, of client: inout Client)
    async throws(ExchangeError) -> Answer
  {
    if let reason = exchange.head.fields.unsupportedUpload { throw ExchangeError(S3Error(.notImplemented, reason)) }
    if exchange.request.action == .postObject { return try await postObject(exchange, from: &client) }
    if exchange.request.action == .tokenService {
      return Answer(try await TokenService(access: access, logger: record.logger).answer(to: exchange, of: &client))
    }
    let exchange = try await authorize(exchange, at: client)
    if exchange.hidesLocksFromSession
      || access.dependsOnRules(exchange.needs, exchange.caller, at: client, exchange.cluster)
    {
      client.restrictResponseToPublic()
    }
    try buckets.checkAccessList(exchange)
    if exchange.isAboutRules || exchange.request.version != nil || exchange.request.action == .deleteObjects {
      try await checkKnowsRules(exchange)
    }
    if case .number? = exchange.request.version, exchange.versioning == nil {
      throw ExchangeError(S3Error(.noSuchVersion))
    }
    switch exchange.request.action {
    case .getObject(let reading): return try await objects.read(.get, reading, exchange)
    case .headObject(let reading): return try await objects.read(.head, reading, exchange)
    case .putObject: return try await objects.putObject(exchange, &client.body)
    case .uploadPart(let number, let id): return try await uploads.putPart(number, of: id, exchange, &client.body)
    case .notImplemented(let what, let header): throw .notImplemented(what, header: header)
    default: break
    }
    let document = try await client.body.receiveDocument(exchange)
    guard exchange.request.profile.has(.mayTakeLong) else {
      return Answer(try await answer(to: exchange, document, at: client))
    }
    // The client's next request must not wait behind the removal of the parts.
    if case .completeUpload = exchange.request.action { client.closeAfterAnswer() }
    if exchange.versioning?.isEnabled == true { exchange.arrival.delayEarlyResponse() }
    let location = client.location(exchange.head.target.path, exchange)
    return Answer(
      try await client.keepInformed { () async throws(ExchangeError) in
        switch exchange.request.action {
        case .copyObject(let copy): try await self.objects.copyObject(copy, exchange)
        case .copyPart(let copy, let number, let id): try await self.uploads.copyPart(copy, number, of: id, exchange)
        case .completeUpload(let id): try await self.uploads.completeUpload(id, exchange, document, location)
        default: preconditionFailure("nothing else takes long")
        }
      })
  }

  /// Dispatches the actions that transfer no object data.
  nonisolated(nonsending) private func answer(
    to exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    switch exchange.request.action {
    case .listBuckets(let listing): try await buckets.listBuckets(listing, exchange, at: client)
    case .createBucket: try await buckets.createBucket(exchange, document, at: client)
    case .headBucket: try await buckets.headBucket(exchange)
    case .deleteBucket: try await buckets.deleteBucket(exchange, at: client)
    case .bucketSetting(let setting): try await buckets.answer(setting, exchange)
    case .putBucketSetting(let setting): try await buckets.change(setting, exchange, document, at: client)
    case .deleteBucketSetting(let setting): try await buckets.deleteSetting(setting, exchange, at: client)
    case .getBucketTagging, .putBucketTagging, .deleteBucketTagging:
      try await buckets.changeBucketTags(exchange, document)
    case .listObjects(let listing) where exchange.mayAccessOldVersions:
      try await catalog.listVersions(listing, exchange)
    case .listObjects(let listing): try await catalog.listObjects(listing, exchange)
    case .listSlots(let request): try await catalog.listSlots(request, exchange)
    case .describeSite(let request, _): try await describeSite(request, exchange, at: client)
    case .deleteObjects: try await objects.deleteObjects(exchange, document, at: client)
    case .deleteObject: try await objects.deleteObject(exchange)
    case .objectAttributes(let message): try await objects.objectAttributes(message, exchange)
    case .getObjectTagging, .putObjectTagging, .deleteObjectTagging: try await objects.changeTags(exchange, document)
    case .getLock(let part): try await objects.lock(part, exchange)
    case .putLock(let part): try await objects.changeLock(part, exchange, document, at: client)
    case .createUpload: try await uploads.createUpload(exchange)
    case .listParts(let listing): try await uploads.listParts(listing, exchange)
    case .listUploads(let listing): try await uploads.listUploads(listing, exchange)
    case .abortUpload(let id): try await uploads.abortUpload(id, exchange)
    case .getACL: try await buckets.accessList(exchange)
    case .putACL(let canned): try await buckets.changeAccess(to: canned, exchange, document, at: client)
    case .getObject, .headObject, .putObject, .postObject, .copyObject, .uploadPart, .copyPart, .completeUpload,
      .tokenService, .notImplemented:
      preconditionFailure("these are served elsewhere")
    }
  }

  /// Parses the request and authenticates its caller: by the signature if there is one, otherwise as for any client.
  private func exchange(
    _ arrival: S3Arrival, _ cluster: Cluster, _ client: borrowing Client
  ) -> Result<S3Exchange, S3Error> {
    let (access, address) = (cluster.access, client.ipAddress)
    do throws(S3Error) {
      let request = try arrival.request.get()
      // The signature of an STS call covers its body, so `TokenService` verifies it.
      if request.action == .tokenService {
        return .success(S3Exchange(arrival, request, .anonymous, at: address, .unsigned, seed: nil, cluster))
      }
      guard let signature = try S3Signature(arrival.signedHead) else {
        let payload = try S3Payload(unsigned: arrival.signedHead)
        return .success(
          S3Exchange(arrival, request, self.access.caller(client, cluster), at: address, payload, seed: nil, cluster))
      }
      // A cluster without access keys cannot verify a signature, and does not need one.
      guard access.hasTokens else {
        return .success(S3Exchange(arrival, request, .anonymous, at: address, signature.payload, seed: nil, cluster))
      }
      let signer = try S3Signer(signature.accessKey, sessionToken: arrival.signedHead.sessionToken, cluster)
      let seed = try signature.verify(secret: signer.secret, arrival.signedHead, of: request, now: .now, Self.hashes)
      return .success(
        S3Exchange(arrival, request, signer.caller, at: address, signature.payload, seed: seed, isSigned: true, cluster)
      )
    } catch {
      return .failure(error)
    }
  }
}

extension RequestLabels {
  /// Labels an S3 request for metrics and logs like the equivalent request of any other client.
  fileprivate init(_ arrival: S3Arrival, _ exchange: Result<S3Exchange, S3Error>) {
    let operation = Operation(method: arrival.head.method) ?? .put
    let key = (try? arrival.head.target.keyBytes()).flatMap { try? Key($0) }
    self.init(operation, key, (try? exchange.get())?.caller ?? .anonymous)
  }
}

extension ExchangeError {
  /// Creates a refusal that reports `error` to the S3 client.
  init(_ error: S3Error) { self = .refused(Failure(error)) }

  static func notImplemented(_ what: String, header: String? = nil) -> ExchangeError {
    ExchangeError(S3Error(.notImplemented, "\(what) is not implemented", details: header.map { [.header: $0] } ?? [:]))
  }
}

/// Runs `check`, and converts its `S3Error` to a refusal that is reported to the client.
func mappingFailures<Result>(_ check: () throws(S3Error) -> Result) throws(ExchangeError) -> Result {
  do throws(S3Error) { return try check() } catch { throw ExchangeError(error) }
}
