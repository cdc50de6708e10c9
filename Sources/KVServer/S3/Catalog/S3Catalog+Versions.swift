import KVCore
import KVHTTP
import KVReplica
import KVS3

/// A version of an object that is not a delete marker.
struct S3Version {
  /// The object's key for the current version, and a reserved key for an old one.
  let storedKey: Key
  /// The version's head, which has a version record if and only if the bucket has versioning.
  let head: ValueHead
  /// Whether the store has a version record, even if it is hidden from S3.
  let hasVersionRecord: Bool

  init(_ head: ValueHead, at storedKey: Key, hasVersioning: Bool) {
    (self.storedKey, hasVersionRecord) = (storedKey, head.versionRecord != nil)
    self.head = head.shownToS3(hasVersioning: hasVersioning)
  }

  /// The `x-amz-version-id` header, if the bucket has versioning.
  var fields: HTTPFields {
    var fields: HTTPFields = [:]
    fields.append(version: head.versionRecord)
    return fields
  }
}

/// The versioning and lock parameters of a write of an object.
struct S3WriteTerms {
  var terms = VersioningOptions()
  var keepsVersions = false
  /// Whether the request or its bucket has a lock for the new version.
  var isLocked = false
  /// The value for `S3Properties.session`.
  var session: String?

  /// The space available for metadata, which is smaller if a version record has to be stored too.
  var fieldsBytesMax: Int { keepsVersions ? VersionRecord.fieldsBytesMax : ValueFields.attributeBytesMax }
}

extension S3Exchange {
  /// The bucket's versioning state; nil if it has never had versioning.
  var versioning: BucketVersioning? { cluster.settings.versioning(ofBucket: bucket) }

  /// The version that the request names. Nil in a bucket without versioning, where `null` means the object itself.
  var version: VersionName? { request.version.flatMap { versioning == nil ? nil : $0 } }

  /// Whether the request may access versions other than the current one.
  var mayAccessOldVersions: Bool {
    let operands = request.action.operands
    if let copy = operands.source, copy.version != nil, cluster.settings.versioning(ofBucket: copy.bucket) != nil {
      return true
    }
    return version != nil || operands.listsVersions && versioning != nil
  }

  /// The terms of a write to the object, without a lock.
  var writeTerms: S3WriteTerms {
    var write = S3WriteTerms()
    write.terms.writer = cluster.writer(caller.name)
    write.keepsVersions = !cluster.versionRules.isEmpty && !VersionPolicy(of: key.bytes, cluster.versionRules).isOff
    if write.keepsVersions { write.session = caller.session.map { "\($0.parent)/\($0.name)" } }
    return write
  }

  /// Returns the terms of a new version with `lock`, or with the lock in the request's headers if `lock` is nil.
  func newVersionTerms(_ lock: VersionLock? = nil) throws(ExchangeError) -> S3WriteTerms {
    var write = writeTerms
    write.terms.lock = if let lock { lock } else { try statedLock }
    if !write.terms.lock.isEmpty { try checkHasLocks() }
    write.isLocked = !write.terms.lock.isEmpty || versioning?.defaultRetention != nil
    return write
  }

  var statedLock: VersionLock {
    get throws(ExchangeError) {
      try mappingFailures { () throws(S3Error) in try VersionLock(s3: head.fields, now: .now) }
    }
  }

  func checkHasLocks() throws(ExchangeError) {
    guard versioning?.hasLocks != true else { return }
    throw ExchangeError(
      S3Error(.invalidRequest, "the bucket has no Object Lock; enable it with PutObjectLockConfiguration"))
  }
}

extension ValueRequest {
  /// Throws if the value was stored without its expected lock, which happens if the bucket was deleted during the
  /// transfer.
  func checkLock(of response: Response) throws(ExchangeError) {
    guard options.expectsLock, case .stored = response, response.writtenVersion == nil else { return }
    throw ExchangeError(S3Error(.operationAborted, "the bucket was deleted meanwhile, and the object has no lock"))
  }
}

/// Finds and lists the versions of objects.
extension S3Catalog {
  var versions: VersionedValues { VersionedValues(values: values, isForS3: true) }

  /// Returns the version that the request addresses, or throws the S3 error that explains its absence.
  func object(_ exchange: S3Exchange) async throws(ExchangeError) -> S3Version {
    if let name = exchange.version {
      let (version, marker) = try await self.version(name, of: exchange.key)
      guard let version else { throw await notFoundError(marker, exchange) }
      return version
    }
    guard let head = try await values.head(exchange.key) else { throw await notFoundErrorForCurrent(exchange) }
    return S3Version(head, at: exchange.key, hasVersioning: exchange.versioning != nil)
  }

  /// Looks up a named version in a bucket with versioning. Returns the version, or the delete marker with that name, or
  /// neither.
  func version(_ name: VersionName, of key: Key) async throws(ExchangeError) -> (S3Version?, marker: VersionRecord?) {
    var request = ValueRequest(.head, key)
    request.options.isInternal = true
    guard let (found, answer) = try await versions.read(request, name) else { return (nil, nil) }
    guard case .value(let head)? = answer?.response else { return (nil, found.record) }
    return (S3Version(head, at: found.storedKey, hasVersioning: true), nil)
  }

  /// Returns the error for an object without a current value, which reports a current delete marker if there is one.
  func notFoundErrorForCurrent(_ exchange: S3Exchange) async -> ExchangeError {
    let current: FoundVersion?
    do throws(ExchangeError) {
      current = exchange.versioning == nil ? nil : try await versions.find(nil, of: exchange.key)
    } catch { return error }
    let marker = current?.record.flatMap { $0.isMarker && $0.isShownToS3(current: $0) ? $0 : nil }
    return await notFoundError(marker, exchange)
  }

  /// Returns the error for a missing value, distinguishing a missing bucket, a delete marker, and a missing key or
  /// version.
  func notFoundError(_ marker: VersionRecord?, _ exchange: S3Exchange) async -> ExchangeError {
    do throws(ExchangeError) { try await bucket(exchange) } catch { return error }
    let isNamed = exchange.version != nil
    // Such a key is served if it exists. Otherwise the response is that of S3, which rejects the key.
    if marker == nil, !isNamed, exchange.head.method == "GET", S3ObjectKey.hasC1Control(exchange.key.bytes) {
      return ExchangeError(S3Error(.invalidURI))
    }
    guard let marker else { return ExchangeError(S3Error(isNamed ? .noSuchVersion : .noSuchKey)) }
    return ExchangeError(S3Error(marker: marker, isNamed: isNamed, method: exchange.head.method))
  }

  func listVersions(_ listing: S3ObjectListing, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let owner = exchange.owner(try await bucket(exchange))
    var request = VersionListRequest(prefix: exchange.rules.prefix + listing.prefix)
    (request.delimiter, request.limit) = (listing.delimiter ?? [], listing.max)
    request.from = try await start(of: listing, exchange)
    let page = listing.max == 0 ? VersionPage() : try await versions.pageVisibleToS3(request)
    return .xml(listing.document(bucket: exchange.bucket, page, owner: owner))
  }

  private func start(of listing: S3ObjectListing, _ exchange: S3Exchange) async throws(ExchangeError) -> VersionCursor {
    let key = exchange.rules.prefix + (listing.after ?? [])
    guard let text = listing.versionMarker else { return listing.after == nil ? .start(of: key) : .end(of: key) }
    guard listing.after != nil, let name = VersionName(text.utf8) else {
      let reason = "a version-id-marker must be the id of a version, and needs a key-marker"
      throw ExchangeError(S3Error(argument: "version-id-marker", text, reason))
    }
    if case .number(let number) = name { return VersionCursor(key, after: number) }
    // If the `null` version is gone, its position is unknown. List the key again rather than skip versions.
    guard let whole = try? Key(key), let found = try await versions.find(.null, of: whole) else {
      return .start(of: key)
    }
    return VersionCursor(key, after: found.record?.number ?? .unnumbered)
  }
}
