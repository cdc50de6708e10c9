import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// DELETE of one object or of many.
extension S3Objects {
  /// The error for an empty version ID. An unset variable in a script must not put a delete marker over the current
  /// version.
  private static let emptyVersion = S3Error(
    argument: "versionId", "", "versionId is empty; name a version, or leave it out")

  func deleteObject(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    if exchange.request.hasEmptyVersion, exchange.versioning != nil { throw ExchangeError(Self.emptyVersion) }
    try await catalog.checkBucket(exchange)
    let marker = try await delete(exchange.key, exchange.version, if: S3Condition(exchange.head), exchange)
    var fields: HTTPFields = [:]
    if let name = exchange.version ?? marker { fields.append(VersionName.s3Field, name.description) }
    if marker != nil { fields.append("x-amz-delete-marker", "true") }
    return fields.isEmpty
      ? .deleted(exchange.key, existed: true) : .written(HTTPResponseHead(status: 204, fields: fields), [])
  }

  /// The maximum number of attempts of a conditional deletion while other clients write the object.
  private static let deletionAttemptsMax = 16

  /// Deletes an object or removes one of its versions, and returns the marker that was added or removed. A condition
  /// applies to exactly the version that is deleted, because the same bytes stored again can have another ETag.
  private func delete(_ key: Key, _ name: VersionName?, if condition: S3Condition, _ exchange: S3Exchange)
    async throws(ExchangeError) -> VersionName?
  {
    var attempt = 0
    while true {
      attempt += 1
      let fence = condition.isEmpty ? Preconditions() : try await fence(key, name, condition)
      do throws(ExchangeError) {
        guard let name else { return try await deleteCurrent(key, if: fence, exchange) }
        // The caller has `purge`, or it could not name a version.
        let bypasses = exchange.head.asksToBypassGovernance
        let removed = try await logger.recording(by: exchange.author) { (found: FoundVersion??) in
          if case .some(nil) = found { nil } else { .removal(of: name, key, bypassesGovernance: bypasses) }
        } _: { () async throws(ExchangeError) in
          try await versions.remove(name, of: key, bypassesGovernance: bypasses, if: fence)
        }
        return removed?.isMarker == true ? name : nil
      } catch {
        guard attempt < Self.deletionAttemptsMax else { throw error }
        if error.kind == .forbidden, await hasJustBeenUnlocked(name, of: key) {
          _ = await IOExecutor.current.wait(until: .after(.milliseconds(300)))
        } else if error.kind != .preconditionFailed {
          throw error
        }
      }
    }
  }

  /// Returns whether the version's retention ended in the last five seconds. Clients remove a version as soon as its
  /// retention date passes, but the owners use a whole second that has certainly passed, and so agree slightly later.
  private func hasJustBeenUnlocked(_ name: VersionName?, of key: Key) async -> Bool {
    guard let lock = try? await versions.find(name, of: key)?.record?.lock, let retention = lock.retention else {
      return false
    }
    return !lock.hasLegalHold && (0..<5000).contains(Instant.wallMilliseconds - retention.untilMilliseconds)
  }

  /// Evaluates the client's condition, and returns preconditions that hold only while the evaluated version is
  /// unchanged.
  private func fence(_ key: Key, _ name: VersionName?, _ condition: S3Condition) async throws(ExchangeError)
    -> Preconditions
  {
    guard let name else {
      let present = try await values.singleFiles.state(of: key)
      var conditions = try condition.fields(given: present)
      if let value = present.value { conditions.requireUnchanged(value) }
      return try Preconditions(s3: conditions)
    }
    let head = try await catalog.version(name, of: key).0?.head
    _ = try condition.fields(given: CurrentValue(value: head, damage: nil))
    // A version number always names the same bytes. The owners identify a value in parts by its upload, not by its
    // checksum.
    guard name == .null, let upload = head?.blob else { return Preconditions() }
    return try Preconditions(s3: ["If-Match": "*", Preconditions.versionField: upload.text])
  }

  private func deleteCurrent(_ key: Key, if fence: Preconditions, _ exchange: S3Exchange) async throws(ExchangeError)
    -> VersionName?
  {
    var request = ValueRequest(.delete, key)
    request.preconditions = fence
    request.options.versionTerms.writer = exchange.cluster.writer(exchange.caller.name)
    request.options.versionTerms.addsMarkerIfAbsent = exchange.versioning != nil
    let marker = try await values.answerIfPresent(request)?.response.writtenVersion
    // A delete marker that only a keep rule caused is hidden from S3.
    return marker.flatMap { $0.isShownToS3(current: $0) ? $0.s3Name : nil }
  }

  func deleteObjects(
    _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let controls = ControlCharacters(document)
    let wanted = try mappingFailures { () throws(S3Error) in
      try S3Deletions(try XMLDocument.s3(controls.document), bucket: exchange.bucket, controls)
    }
    let hasVersioning = exchange.versioning != nil
    var objects: [S3DeleteResult] = []
    var timeSlice = TimeSlice()
    for object in wanted.objects {
      objects.append(refusal(ofDeleting: object, exchange, at: client).map(object.failing) ?? object)
      // Each key may be compared with hundreds of wildcards, so let other connections run in between.
      await timeSlice.moved(object.key.count)
    }
    // A session that may delete none of the keys must not learn whether the bucket exists.
    if exchange.caller.session?.policy == nil || objects.contains(where: { $0.error == nil }) {
      try await catalog.checkBucket(exchange)
    }
    // Handle each key's entries sequentially: concurrent changes of one key would only preempt each other.
    let outcomes = await S3Deletions.positionsByKey(objects).requestEach { [objects] positions in
      var results: [(Int, S3DeleteResult)] = []
      for position in positions {
        results.append((position, await self.delete(objects[position], hasVersioning, exchange)))
      }
      return results
    }
    var results = objects
    for outcome in outcomes { for (position, result) in try outcome.get() { results[position] = result } }
    return .xml(S3DeleteResult.document(results, isQuiet: wanted.isQuiet))
  }

  /// Returns the reason why one entry of a DeleteObjects request is not carried out, if there is one.
  private func refusal(ofDeleting object: S3DeleteResult, _ exchange: S3Exchange, at client: borrowing Client)
    -> S3Error?
  {
    if let error = object.error { return error }
    let hasVersioning = exchange.versioning != nil
    if object.hasEmptyVersion, hasVersioning { return Self.emptyVersion }
    if case .number? = object.versionName, !hasVersioning { return S3Error(.noSuchVersion) }
    let permission: Permission = hasVersioning && object.version != nil ? .purge : .delete
    let need = RequiredPermission(permission, keyOrPrefix: S3Name.object(object.key, in: exchange.bucket).bytes)
    guard access.permits(need, to: exchange.caller, at: client, exchange.cluster.access) else {
      let holder = exchange.caller.name.map { "the access key \($0)" } ?? "a client without an access key"
      return S3Error(.accessDenied, "\(holder) lacks \(permission) permission")
    }
    return exchange.caller.session?.refusal(
      of: PolicyRequest.deletion(
        of: object.key, in: exchange.bucket, isOfVersion: object.version != nil, isConditional: object.tag != nil,
        exchange.head))
  }

  private func delete(_ object: S3DeleteResult, _ hasVersioning: Bool, _ exchange: S3Exchange) async -> S3DeleteResult {
    guard object.error == nil else { return object }
    let (key, name) = (S3Name.object(object.key, in: exchange.bucket), hasVersioning ? object.versionName : nil)
    var result = object
    do throws(ExchangeError) {
      try exchange.cluster.checkFollowing(key, from: exchange.caller, isFollower: false, about: exchange.subject)
      result.marker = try await delete(key, name, if: S3Condition(ifMatch: object.tag), exchange)
    } catch {
      return object.failing(S3Error(error))
    }
    return result
  }
}

extension S3Error {
  /// Converts the failure of an internal request to the error that the client sees.
  fileprivate init(_ error: ExchangeError) {
    if case .refused(let failure) = error { self.init(failure) } else { self.init(.internalError) }
  }
}

extension Response {
  /// Returns a 200 response with an XML body and the additional headers `more`.
  static func xml(_ document: [UInt8], _ more: HTTPFields = [:]) -> Response {
    var fields: HTTPFields = ["Content-Type": "application/xml"]
    fields.append(contentsOf: more)
    return .written(HTTPResponseHead(status: 200, fields: fields), document)
  }
}
