import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// The location and record of a version that was looked up by name.
struct FoundVersion: Sendable {
  /// The key under which the version is stored: the client's key for the current version, and a reserved key otherwise.
  /// This key can be read and copied like any other.
  let storedKey: Key
  /// Nil for a current value that was stored without versions.
  let record: VersionRecord?

  var isCurrent: Bool { !storedKey.isOldVersion }
  var isMarker: Bool { record?.isMarker == true }
  var s3Name: VersionName { record?.s3Name ?? .null }
}

/// The operations on a named version that all dialects share. Ordinary writes do not use this type, because the owners
/// themselves keep the version that a write replaces.
struct VersionedValues: Sendable {
  /// The maximum number of attempts of a request while other clients keep changing the key's history.
  static let attemptsMax = 64

  let values: LargeValues
  /// Selects S3's meaning of `null`, which names the current version of a key that only a keep rule covers. For other
  /// dialects, `null` does not name such a version if it has an ID.
  var isForS3 = false

  var singleFiles: ValueService { values.singleFiles }

  /// Returns the named version, or the current one if `name` is nil. Returns nil if there is none; the result may be a
  /// delete marker. Errors refer to `subject`, by default a GET of the key.
  func find(_ name: VersionName?, of key: Key, about subject: String? = nil) async throws(ExchangeError)
    -> FoundVersion?
  {
    let subject = subject ?? "GET \(key)"
    if values.current.value.topology.layout == nil { try await singleFiles.awaitJoining(about: subject) }
    guard values.current.value.topology.layout != nil else {
      guard name ?? .null == .null, try await values.head(key) != nil else { return nil }
      return FoundVersion(storedKey: key, record: nil)
    }
    var current = try await singleFiles.chosenValue(key, about: subject)
    for _ in 0..<Self.attemptsMax {
      let record = current?.versionRecord
      var number = record?.number
      if case .number(let named)? = name { number = named }
      if name == .null, let record {
        guard isForS3 || VersionPolicy(of: key.bytes, values.current.value.versionRules).versioning != nil else {
          return nil
        }
        number = record.nullNumber
      }
      if current != nil, number == record?.number { return FoundVersion(storedKey: key, record: record) }
      guard let number, let old = key.oldVersion(number) else { return nil }
      if let kept = try await singleFiles.chosenValue(old, about: subject) {
        return FoundVersion(storedKey: old, record: kept.record(asOldVersion: number))
      }
      // The version may have become the current one between the two reads.
      let before = exchange(&current, with: try await singleFiles.chosenValue(key, about: subject))
      if before == current { return nil }
    }
    throw Self.tooManyConcurrentWrites(subject)
  }

  /// Serves a GET or HEAD of a version. Returns nil if there is no such version; for a delete marker, `answer` is nil.
  func read(_ request: ValueRequest, _ name: VersionName) async throws(ExchangeError) -> (
    version: FoundVersion, answer: Answer?
  )? {
    for _ in 0..<Self.attemptsMax {
      guard let version = try await find(name, of: request.key) else { return nil }
      if version.isMarker { return (version, nil) }
      let asked = request.majorityRead(version.storedKey)
      let outcome = await Result(of: { () async throws(ExchangeError) in try await values.answerIfPresent(asked) })
      if case .success(nil) = outcome { continue }
      if version.isCurrent, try await !wasCurrentWhenRead(version, outcome) { continue }
      do throws(ExchangeError) { return (version, try outcome.get()) } catch {
        guard case .refused(var failure) = error else { throw error }
        failure.message = "\(request.subject): \(failure.reason(about: asked.subject))"
        throw .refused(failure)
      }
    }
    throw Self.tooManyConcurrentWrites(request.subject)
  }

  /// Returns whether `version` was still the key's current version when it was read.
  private func wasCurrentWhenRead(_ version: FoundVersion, _ outcome: Result<Answer?, ExchangeError>)
    async throws(ExchangeError)
    -> Bool
  {
    switch (try? outcome.get())?.response {
    case .value(let head)?, .notModified(let head)?: head.versionRecord?.number == version.record?.number
    default: try await find(nil, of: version.storedKey).map { $0.record?.number == version.record?.number } ?? false
    }
  }

  /// Removes a version permanently and returns it, or nil if there is none. If it is the current version, the newest
  /// earlier version that S3 shows becomes current. Fails with 403 if the version is locked.
  func remove(
    _ name: VersionName, of key: Key, bypassesGovernance: Bool = false, if conditions: Preconditions = Preconditions()
  ) async throws(ExchangeError) -> FoundVersion? {
    try await changeVersion(name, of: key, about: "DEL \(key)", if: conditions) { version throws(ExchangeError) in
      let place: VersionRemoval.Place =
        version.isCurrent
        ? .current(predecessor: try await predecessor(of: version.record, key)) : .old(replacedAtMilliseconds: nil)
      return .remove(VersionRemoval(version.record?.number, place, bypassesGovernance: bypassesGovernance))
    }
  }

  /// Changes the lock of the named version, or of the current one if `name` is nil. Returns nil if there is none; a
  /// delete marker is returned unchanged. Fails with 403 if the lock does not allow the change.
  func change(
    _ change: VersionLock.Change, of name: VersionName?, _ key: Key, bypassesGovernance: Bool = false
  ) async throws(ExchangeError) -> FoundVersion? {
    try await changeVersion(name, of: key, about: "PUT \(key)") {
      $0.isMarker ? nil : .lock($0.record?.number, change, bypassesGovernance: bypassesGovernance)
    }
  }

  /// Stores a copy of a version as the key's value, with its fields.
  func restore(_ name: VersionName, as put: ValueRequest) async throws(ExchangeError) -> Response {
    let (key, subject) = (put.key, "RESTORE \(put.key)")
    for _ in 0..<Self.attemptsMax {
      guard let (version, answer) = try await read(ValueRequest(.head, key), name) else {
        throw .refused(Failure(.absent, about: subject))
      }
      guard case .value(let head)? = answer?.response else {
        throw .refused(Failure(.badRequest, "\(subject): that version is a deletion; name one with a value"))
      }
      // The bucket is restored first, because a repeated undo skips the keys that already have their values.
      try await DeletedBuckets(values: singleFiles).restoreBucket(of: key)
      var request = put
      try request.copyFields(of: head, about: subject)
      do throws(ExchangeError) {
        let files = try await values.sources(0..<head.byteCount, of: version.storedKey, head.checksum, for: request)
        return try await values.copy(files, as: request)
      } catch {
        // The version has been replaced, and is now stored under a different key.
        guard error.kind == .conflict, version.isCurrent else { throw error }
      }
    }
    throw Self.tooManyConcurrentWrites(subject)
  }

  /// Runs the owners' vote on a change of the history. Returns nil on success, or the refusal if reading the history
  /// again may resolve it. Throws for other failures.
  func voteOnChange(
    _ change: VersionChange, of key: Key, about subject: String, if conditions: Preconditions = Preconditions()
  )
    async throws(ExchangeError) -> VersionRefusal?
  {
    let (shared, request) = (singleFiles.replicated, ValueRequest(.delete, key))
    let order = Writes.Command(
      key: key, registerValue: .deletion(try await shared.newBlobID(request), Instant.wallNanoseconds), content: nil,
      preconditions: conditions, change: change)
    switch await shared.writes.decide(order, preparing: { _ in }) {
    case .versioned, .done, .doneBefore: return nil
    case .declined(let refusal) where refusal == .absent || refusal == .outdated: return refusal
    case .declined(let refusal): throw .refused(Failure(refusal, about: subject))
    case .refused, .idempotencyConflict: throw .refused(StoreError.preconditionFailed.failure(.delete, key))
    case .notWritten, .moved, .ownersFull(_, mayBeWritten: false):
      throw .refused(shared.unavailableFailure(request, about: subject))
    case .unknown, .ownersFull: throw .refused(shared.unknownOutcomeFailure(request, about: subject))
    }
  }

  private func changeVersion(
    _ name: VersionName?, of key: Key, about subject: String, if conditions: Preconditions = Preconditions(),
    _ change: (FoundVersion) async throws(ExchangeError) -> VersionChange?
  ) async throws(ExchangeError) -> FoundVersion? {
    var isTried = false
    do throws(ExchangeError) {
      for _ in 0..<Self.attemptsMax {
        guard let version = try await find(name, of: key, about: subject) else { return nil }
        guard let change = try await change(version) else { return version }
        if try await voteOnChange(change, of: key, about: subject, if: conditions) == nil { return version }
        isTried = true
      }
      throw Self.tooManyConcurrentWrites(subject)
    } catch {
      // An attempt that found the history changed may already have begun to change it, so the outcome is unknown.
      guard isTried, case .refused(let failure) = error, failure.kind == .unavailable else { throw error }
      throw .refused(Failure(.unavailable, failure.message, outcome: .unknown))
    }
  }

  /// Returns the ID of the newest version before `record` that S3 shows. No earlier version can appear while a version
  /// exists, so the owners need only check that the predecessor has not been removed.
  private func predecessor(of record: VersionRecord?, _ key: Key) async throws(ExchangeError) -> VersionID? {
    guard let record else { return nil }
    return try await singleFiles.firstOldVersion(of: key, before: record.number, pageSize: 4) { old, listed in
      listed.versionRecord?.isShownToS3(current: record) ?? true ? old.clientKeyAndVersion?.number : nil
    }
  }

  static func tooManyConcurrentWrites(_ subject: String) -> ExchangeError {
    .refused(Failure(.unavailable, "\(subject): too many concurrent writes; try again"))
  }
}

extension VersionedValues {
  /// Serves a version request in the native HTTP dialect.
  func answer(_ request: VersionRequest) async throws(ExchangeError) -> Answer {
    let absent = ExchangeError.refused(Failure(.absent, about: request.subject))
    switch request {
    case .list(let request): return Answer(.json(try await list(request).json.bytes))
    case .read(let asked, let name):
      guard let (_, answer) = try await read(asked, name) else { throw absent }
      guard let answer else { throw .refused(Failure(.notFound, "\(request.subject): that version is a deletion")) }
      return answer
    case .remove(let key, .null, _)
    where values.current.value.topology.isStandalone && values.current.value.topology.layout == nil:
      guard try await singleFiles.delete(key) else { throw absent }
      return Answer(.deleted(key, existed: true))
    case .remove(let key, let name, _):
      guard try await remove(name, of: key) != nil else { throw absent }
      return Answer(.deleted(key, existed: true))
    case .restore(let put, let name): return Answer(try await restore(name, as: put))
    }
  }
}

extension ValueRequest {
  /// Returns this read request for a different key, with majority consistency.
  fileprivate func majorityRead(_ other: Key) -> ValueRequest {
    var request = ValueRequest(operation, other)
    (request.preconditions, request.options, request.consistency) = (preconditions, options, .majority)
    return request
  }

  /// Copies the fields of `head` to this PUT, and requests the same digests.
  mutating func copyFields(of head: ValueHead, about subject: String) throws(ExchangeError) {
    var kept: HTTPFields = [:]
    head.fields.append(to: &kept)
    options.wantedDigests = StatedDigest.storedDigests(in: head.fields.digests).map(\.algorithm)
    do throws(HTTPSyntaxError) { options.fields = try ValueFields(kept, digests: options.wantedDigests) } catch {
      throw .refused(Failure(.badRequest, "\(subject): \(error.reason)"))
    }
  }
}

extension AdministrativeChange {
  static func removal(of name: VersionName, _ key: Key, bypassesGovernance: Bool = false) -> AdministrativeChange {
    let after = bypassesGovernance ? "removed, bypassing governance" : "removed"
    return AdministrativeChange("version \(name)", of: key.bytes, before: "stored", after: after)
  }

  /// Describes a change of a version's lock. `found` is the version before the change, if it is known.
  static func lockChange(_ found: FoundVersion?, _ key: Key, by change: VersionLock.Change) -> AdministrativeChange {
    let text = { (retention: VersionLock.Retention?) in
      retention.map { "\($0.mode) until \(HTTPDate(secondsSince1970: Int($0.untilMilliseconds / 1000)).timestamp)" }
        ?? absent
    }
    let (lock, version) = (
      found.map { $0.record?.lock ?? VersionLock() }, "version \(found?.s3Name.description ?? "?")"
    )
    return switch change {
    case .legalHold(let isOn):
      AdministrativeChange(
        "legal hold of \(version)", of: key.bytes, before: lock.map { $0.hasLegalHold ? "on" : "off" } ?? "?",
        after: isOn ? "on" : "off")
    case .retention(let wanted):
      AdministrativeChange(
        "retention of \(version)", of: key.bytes, before: lock.map { text($0.retention) } ?? "?",
        after: "\(text(wanted)), bypassing governance")
    }
  }
}
