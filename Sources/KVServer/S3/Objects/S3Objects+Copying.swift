import KVCore
import KVDialect
import KVHTTP
import KVReplica
import KVS3

/// Copies of objects and parts. The bytes travel from the source's owner to the destination's owners through this node.
extension S3Objects {
  func copyObject(
    _ copy: S3Copy, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Response {
    let copy = try await resolvedSource(copy, exchange)
    // A copy of a named version onto its key restores that version.
    let isOntoItself = copy.bucket == exchange.bucket && copy.key == exchange.objectKey && copy.version == nil
    guard !isOntoItself || copy.replacesMetadata || copy.replacesTags else {
      throw ExchangeError(S3Error(.invalidRequest, "a copy of an object to itself has to change its metadata or tags"))
    }
    let (stated, wanted) = try mappingFailures { () throws(S3Error) in
      (try S3Tags(exchange.head).tags, try S3ChecksumRequest(exchange.head)?.algorithm)
    }
    let digests = try mappingFailures { () throws(S3Error) in try S3StatedBody(exchange).objectDigests }
    try await catalog.bucket(exchange)
    let write = try exchange.newVersionTerms()
    return try await answer(copy, exchange, isPart: false) { version throws(ExchangeError) in
      let source = version.head
      let conditions = try await S3Condition(exchange.head).fields(for: exchange.key, values)
      var kept: HTTPFields = [:]
      if copy.replacesMetadata {
        kept = S3Answer.storedFields(of: exchange.head)
      } else {
        source.fields.append(to: &kept)
      }
      let known = S3Object(source)
      let tags = copy.replacesTags ? stated : known.properties.tags
      if !copy.replacesTags, !tags.isEmpty {
        try exchange.checkSessionPolicy(
          allows: copy.policyRequests(reading: "Tagging") + [exchange.policyRequest("PutObjectTagging")])
      }
      if isOntoItself, digests.isEmpty, wanted == nil || wanted == known.checksum?.algorithm {
        var change = S3FieldsChange(
          storedFields: kept, properties: known.properties, conditions: conditions, write: write)
        change.properties.tags = tags
        // The upload created the earlier version, not this one.
        if exchange.versioning != nil { change.properties.uploadID = nil }
        return try await rewrite(version, change, exchange)
      }
      var new = S3Transfer(to: exchange.key, write)
      (new.storedFields, new.properties.tags, new.conditions) = (kept, tags, conditions)
      if isOntoItself { new.conditions.requireUnchanged(source) }
      (new.checksum, new.digests) = (wanted ?? known.checksum?.algorithm, digests)
      return try await transfer(version.storedKey, source, new, exchange)
    }
  }

  /// The maximum number of attempts to copy a named version that moves to another stored key meanwhile.
  private static let copyAttemptsMax = 16
  private static let sourceCondition = "x-amz-copy-source-If-Match"

  /// Finds the source version, calls `make` to copy it, and returns the response.
  func answer(
    _ copy: S3Copy, _ exchange: S3Exchange, isPart: Bool, _ make: (S3Version) async throws(ExchangeError) -> ValueHead
  ) async throws(ExchangeError) -> Response {
    var attempt = 0
    while true {
      attempt += 1
      let source = try await source(of: copy, exchange)
      do throws(ExchangeError) {
        let made = try await make(source)
        var fields: HTTPFields = [:]
        fields.append(newVersion: made.versionRecord)
        fields.append(version: source.head.versionRecord, as: "x-amz-copy-source-version-id")
        return .xml(S3CopyResult(made).document(isPart: isPart), fields)
      } catch {
        guard copy.version != nil, attempt < Self.copyAttemptsMax, case .refused(let failure) = error,
          S3Error(failure).details[.condition] == Self.sourceCondition
        else { throw error }
      }
    }
  }

  /// Resolves the source of a copy: decides by which key exists whether a plus sign means a space, and drops the
  /// version `null` in a bucket without versioning.
  func resolvedSource(_ copy: S3Copy, _ exchange: S3Exchange) async throws(ExchangeError) -> S3Copy {
    var copy = copy
    if let name = copy.version, !exchange.mayAccessOldVersions {
      guard name == .null else { throw ExchangeError(S3Error(.noSuchVersion, details: [.versionID: name.description])) }
      copy.version = nil
    }
    guard let keyWithPluses = copy.keyWithPluses else { return copy }
    let key = S3Name.object(copy.key, in: copy.bucket)
    let isThere =
      copy.version == nil ? try await values.head(key) != nil : try await versions.find(copy.version, of: key) != nil
    if !isThere { copy.key = keyWithPluses }
    return copy
  }

  private func version(of copy: S3Copy, _ exchange: S3Exchange) async throws(ExchangeError) -> S3Version {
    let (key, text) = (S3Name.object(copy.key, in: copy.bucket), String(decoding: copy.key, as: UTF8.self))
    guard let name = copy.version else {
      guard let head = try await values.head(key) else {
        throw ExchangeError(S3Error(.noSuchKey, details: [.key: text]))
      }
      return S3Version(head, at: key, hasVersioning: exchange.cluster.settings.versioning(ofBucket: copy.bucket) != nil)
    }
    let (version, marker) = try await catalog.version(name, of: key)
    if let version { return version }
    if marker != nil {
      throw ExchangeError(S3Error(.invalidRequest, "the source is a delete marker; name a version with a value"))
    }
    throw ExchangeError(S3Error(.noSuchVersion, details: [.key: text, .versionID: name.description]))
  }

  /// Returns the version to copy, after checking the expected bucket owner and the source conditions.
  private func source(of copy: S3Copy, _ exchange: S3Exchange) async throws(ExchangeError) -> S3Version {
    guard let bucket = try await catalog.head(S3Name.bucket(copy.bucket)) else {
      throw ExchangeError(S3Error(.noSuchBucket, details: [.bucketName: copy.bucket]))
    }
    if let expected = copy.expectedOwner, expected != S3Properties(bucket.fields).owner {
      throw ExchangeError(S3Error(.accessDenied, "the source's bucket belongs to somebody else"))
    }
    let source = try await version(of: copy, exchange)
    let conditions = S3Conditions.ofSource(exchange.head)
    let preconditions = try Preconditions(s3: conditions)
    let verdict = preconditions.evaluate(source.head.stateWithTags, for: .get)
    guard verdict == .proceed else {
      let names = verdict == .notModified ? ("If-None-Match", "If-Modified-Since") : ("If-Match", "If-Unmodified-Since")
      let name = conditions.contains(names.0) ? names.0 : names.1
      throw ExchangeError(S3Error(.preconditionFailed, details: [.condition: "x-amz-copy-source-\(name)"]))
    }
    return source
  }

  /// Copies the bytes of `source`, stored under `key`, to a new value. Throws if the source was replaced meanwhile.
  func transfer(
    _ key: Key, _ source: ValueHead, _ new: S3Transfer, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> ValueHead {
    var properties = new.properties
    properties.hasMD5Checksum = new.checksum == .md5
    var request = try ValueRequest(
      storing: new.key, new.storedFields, properties, if: new.conditions,
      wanted: exchange.digestsToStore(new.checksum, hasMD5: source.fields.md5 != nil), new.write)
    (request.options.digests, request.options.storedAtNanoseconds) = (new.digests, new.storedAtNanoseconds)
    request.options.idempotencyKey = S3Condition(exchange.head).idempotencyKey
    let offsets = new.range.map { Range($0) } ?? 0..<source.byteCount
    do throws(ExchangeError) {
      let files = try await values.sources(offsets, of: key, source.checksum, for: request)
      return try await storedHead(by: request, try await values.copy(files, as: request))
    } catch {
      guard error.kind == .conflict else { throw S3StatedBody.translatedError(error, .unsigned) }
      throw ExchangeError(
        S3Error(
          .preconditionFailed, "the source was replaced meanwhile", details: [.condition: Self.sourceCondition])
      )
    }
  }

  /// Returns the head of the value that `request` stored, even if another client has replaced or deleted it since.
  func storedHead(by request: ValueRequest, _ response: Response) async throws(ExchangeError) -> ValueHead {
    guard case .stored(_, let checksum, _, let digests, _) = response else {
      throw .broken(reason: "nothing was stored")
    }
    try request.checkLock(of: response)
    let present = try? await values.head(request.key)
    let fields = request.options.fields.with(StatedDigest.storedDigests(in: digests))
    let storedAt = present.flatMap { $0.checksum == checksum ? $0.modifiedAt : nil } ?? .now
    var head = ValueHead(byteCount: request.valueBytes ?? 0, checksum: checksum, modifiedAt: storedAt, fields: fields)
    head.versionRecord = response.writtenVersion
    return head
  }
}

/// The destination and options of a copy of one value's bytes to another.
struct S3Transfer {
  let key: Key
  let write: S3WriteTerms
  var range: ClosedRange<Int>?
  var storedFields: HTTPFields = [:]
  var properties = S3Properties()
  var conditions: HTTPFields = [:]
  var checksum: S3Checksum.Algorithm?
  /// The digests that the client states for the copied bytes.
  var digests: [StatedDigest] = []
  /// The new value's timestamp; nil for the current time.
  var storedAtNanoseconds: Int64?

  init(to key: Key, _ write: S3WriteTerms) { (self.key, self.write) = (key, write) }
}

extension S3CopyResult {
  fileprivate init(_ made: ValueHead) {
    let object = S3Object(made)
    self.init(tag: object.tag, modified: made.modifiedAt, checksum: object.checksum)
  }
}
