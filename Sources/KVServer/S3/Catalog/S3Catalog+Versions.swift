import KVCore
import KVHTTP
import KVReplica
import KVS3

/// A version of an object that has a value.
struct S3Version {
  /// The object's key if it is the current version, and else a reserved one.
  let storedKey: Key
  /// It has a record exactly if the bucket has versioning.
  let head: ValueHead
  /// Whether the store has a record of it, also if S3 shows none.
  let isRecorded: Bool

  init(_ head: ValueHead, at storedKey: Key, hasVersioning: Bool) {
    (self.storedKey, isRecorded) = (storedKey, head.versionRecord != nil)
    self.head = head.shownToS3(hasVersioning: hasVersioning)
  }

  /// The header that names it, if any.
  var fields: HTTPFields {
    var fields: HTTPFields = [:]
    fields.append(version: head.versionRecord)
    return fields
  }
}

/// What a write of an object means for its key's versions.
struct S3WriteTerms {
  var terms = VersionTerms()
  var keepsVersions = false
  /// Whether the request or its bucket has a lock for the new version.
  var isLocked = false

  /// A version's record takes some of the room beside a value.
  var fieldsBytesMax: Int { keepsVersions ? VersionRecord.fieldsBytesMax : ValueFields.attributeBytesMax }
}

extension S3Exchange {
  /// Nil if the bucket has never had versioning.
  var versioning: BucketVersioning? { cluster.settings.versioning(ofBucket: bucket) }

  /// The version that is named. Without versioning, `null` is just the object.
  var version: VersionName? { request.version.flatMap { versioning == nil ? nil : $0 } }

  /// Whether it may read what is not current any more.
  var reachesOldVersions: Bool {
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
    return write
  }

  /// The terms of a new version, with that lock or else the one that the request states.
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
  /// Fails if the value was stored without the lock that it was to get: its bucket was deleted while the bytes came.
  func checkLock(of response: Response) throws(ExchangeError) {
    guard options.expectsLock, case .stored = response, response.writtenVersion == nil else { return }
    throw ExchangeError(S3Error(.operationAborted, "the bucket was deleted meanwhile, and the object has no lock"))
  }
}

/// Finds and lists the versions of objects.
extension S3Catalog {
  var versions: VersionedValues { VersionedValues(values: values, isForS3: true) }

  /// The version that a request is about, or why there is none.
  func object(_ exchange: S3Exchange) async throws(ExchangeError) -> S3Version {
    if let name = exchange.version {
      let (version, marker) = try await self.version(name, of: exchange.key)
      guard let version else { throw await absence(marker, exchange) }
      return version
    }
    guard let head = try await values.head(exchange.key) else { throw await absenceOfCurrent(exchange) }
    return S3Version(head, at: exchange.key, hasVersioning: exchange.versioning != nil)
  }

  /// A version in a bucket with versioning, or the marker of that name, or neither.
  func version(_ name: VersionName, of key: Key) async throws(ExchangeError) -> (S3Version?, marker: VersionRecord?) {
    var request = ValueRequest(.head, key)
    request.options.isInternal = true
    guard let (found, answer) = try await versions.read(request, name) else { return (nil, nil) }
    guard case .value(let head)? = answer?.response else { return (nil, found.record) }
    return (S3Version(head, at: found.storedKey, hasVersioning: true), nil)
  }

  /// Why the object has no value: a marker may be its current version.
  func absenceOfCurrent(_ exchange: S3Exchange) async -> ExchangeError {
    let current: FoundVersion?
    do throws(ExchangeError) {
      current = exchange.versioning == nil ? nil : try await versions.find(nil, of: exchange.key)
    } catch { return error }
    let marker = current?.record.flatMap { $0.isMarker && $0.isShownToS3(current: $0) ? $0 : nil }
    return await absence(marker, exchange)
  }

  /// Why the version that a request is about has no value: it is a marker, or there is none, or there is no bucket.
  func absence(_ marker: VersionRecord?, _ exchange: S3Exchange) async -> ExchangeError {
    do throws(ExchangeError) { try await bucket(exchange) } catch { return error }
    let isNamed = exchange.version != nil
    guard let marker else { return ExchangeError(S3Error(isNamed ? .noSuchVersion : .noSuchKey)) }
    return ExchangeError(S3Error(marker: marker, isNamed: isNamed, method: exchange.head.method))
  }

  func listVersions(_ listing: S3ObjectListing, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let owner = exchange.owner(try await bucket(exchange))
    var request = VersionListRequest(prefix: exchange.rules.prefix + listing.prefix)
    (request.delimiter, request.limit) = (listing.delimiter ?? [], listing.max)
    request.from = try await start(of: listing, exchange)
    let page = listing.max == 0 ? VersionPage() : try await versions.shownToS3(request)
    return .xml(listing.document(bucket: exchange.bucket, page, owner: owner))
  }

  private func start(of listing: S3ObjectListing, _ exchange: S3Exchange) async throws(ExchangeError) -> VersionPlace {
    let key = exchange.rules.prefix + (listing.after ?? [])
    guard let text = listing.versionMarker else { return listing.after == nil ? .start(of: key) : .end(of: key) }
    guard listing.after != nil, let name = VersionName(text.utf8) else {
      let reason = "a version-id-marker must be the id of a version, and needs a key-marker"
      throw ExchangeError(S3Error(argument: "version-id-marker", text, reason))
    }
    if case .number(let number) = name { return VersionPlace(key, after: number) }
    // If the version null has gone, so has its place. Then the key is listed again rather than left out.
    guard let whole = try? Key(key), let found = try await versions.find(.null, of: whole) else {
      return .start(of: key)
    }
    return VersionPlace(key, after: found.record?.number ?? .unnumbered)
  }
}
