import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore

/// Where a version lies.
struct FoundVersion: Sendable {
  /// The client's key if it is the current version, and else a reserved one. It can be read and copied like any value.
  let storedKey: Key
  /// Nil for a current value that was stored without versions.
  let record: VersionRecord?

  var isCurrent: Bool { !storedKey.isOldVersion }
  var isMarker: Bool { record?.isMarker == true }
  var s3Name: VersionName { record?.s3Name ?? .null }
}

/// What every dialect can do with a version that it names. Ordinary writes need nothing of this: their owners keep what they replace.
struct VersionedValues: Sendable {
  /// How often a request looks again because another client has changed the key's history.
  static let attemptsMax = 64

  let values: LargeValues
  /// For S3, `null` names the current version of a key that only a keep rule keeps. For others it names no version that has an id.
  var isForS3 = false

  var singleFiles: ValueService { values.singleFiles }

  /// A version, or without a name the current one; nil if there is none. It may be a marker.
  /// Errors have `subject` as their subject, by default a GET of the key.
  func find(_ name: VersionName?, of key: Key, about subject: String? = nil) async throws(ExchangeError)
    -> FoundVersion?
  {
    let subject = subject ?? "GET \(key)"
    if values.current.value.topology.layout == nil { try await singleFiles.awaitJoining(about: subject) }
    guard values.current.value.topology.layout != nil else {
      guard name ?? .null == .null, try await values.head(key) != nil else { return nil }
      return FoundVersion(storedKey: key, record: nil)
    }
    var current = try await singleFiles.chosen(key, about: subject)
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
      if let kept = try await singleFiles.chosen(old, about: subject) {
        return FoundVersion(storedKey: old, record: kept.record(asOldVersion: number))
      }
      // It may have become the current one in between.
      let before = exchange(&current, with: try await singleFiles.chosen(key, about: subject))
      if before == current { return nil }
    }
    throw Self.crowded(subject)
  }

  /// Answers a GET or HEAD of a version. For a marker `answer` is nil.
  func read(_ request: ValueRequest, _ name: VersionName) async throws(ExchangeError) -> (
    version: FoundVersion, answer: Answer?
  )? {
    for _ in 0..<Self.attemptsMax {
      guard let version = try await find(name, of: request.key) else { return nil }
      if version.isMarker { return (version, nil) }
      let asked = request.about(version.storedKey)
      let outcome = await Result(of: { () async throws(ExchangeError) in try await values.answerIfPresent(asked) })
      if case .success(nil) = outcome { continue }
      if version.isCurrent, try await !isAbout(version, outcome) { continue }
      do throws(ExchangeError) { return (version, try outcome.get()) } catch {
        guard case .refused(var failure) = error else { throw error }
        failure.message = "\(request.subject): \(failure.reason(about: asked.subject))"
        throw .refused(failure)
      }
    }
    throw Self.crowded(request.subject)
  }

  /// Whether the key still had that version when it was read.
  private func isAbout(_ version: FoundVersion, _ outcome: Result<Answer?, ExchangeError>) async throws(ExchangeError)
    -> Bool
  {
    switch (try? outcome.get())?.response {
    case .value(let head)?, .notModified(let head)?: head.versionRecord?.number == version.record?.number
    default: try await find(nil, of: version.storedKey).map { $0.record?.number == version.record?.number } ?? false
    }
  }

  /// Removes a version for good, and returns what it was; nil if there is none. If it is the current one, the newest before it that S3
  /// shows takes its place. Fails with 403 if it is locked.
  func remove(
    _ name: VersionName, of key: Key, bypassesGovernance: Bool = false, if conditions: Preconditions = Preconditions()
  ) async throws(ExchangeError) -> FoundVersion? {
    try await changing(name, of: key, about: "DEL \(key)", if: conditions) { version throws(ExchangeError) in
      let place: VersionRemoval.Place =
        version.isCurrent
        ? .current(predecessor: try await predecessor(of: version.record, key)) : .old(replacedAtMilliseconds: nil)
      return .remove(VersionRemoval(version.record?.number, place, bypassesGovernance: bypassesGovernance))
    }
  }

  /// Changes the lock of a version, or without a name that of the current one. Nil if there is none; a marker is returned as it is.
  /// Fails with 403 if the lock does not allow it.
  func change(
    _ change: VersionLock.Change, of name: VersionName?, _ key: Key, bypassesGovernance: Bool = false
  ) async throws(ExchangeError) -> FoundVersion? {
    try await changing(name, of: key, about: "PUT \(key)") {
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
      // First, since an undo that is repeated skips the keys that have their values.
      try await DeletedBuckets(values: singleFiles).restoreBucket(of: key)
      var request = put
      try request.takeFields(of: head, about: subject)
      do throws(ExchangeError) {
        let files = try await values.sources(0..<head.byteCount, of: version.storedKey, head.checksum, for: request)
        return try await values.copy(files, as: request)
      } catch {
        // The version has been replaced, and lies under another key now.
        guard error.kind == .conflict, version.isCurrent else { throw error }
      }
    }
    throw Self.crowded(subject)
  }

  /// Has the key's owners make a change. Returns why they did not, if another look at the history may help.
  func decide(
    _ change: VersionChange, of key: Key, about subject: String, if conditions: Preconditions = Preconditions()
  )
    async throws(ExchangeError) -> VersionRefusal?
  {
    let (shared, request) = (singleFiles.shared, ValueRequest(.delete, key))
    let order = Writes.Order(
      key: key, descriptor: .deletion(try await shared.newUpload(request), Instant.wallNanoseconds), content: nil,
      preconditions: conditions, change: change)
    switch await shared.writes.decide(order, preparing: { _ in }) {
    case .versioned, .done, .doneBefore: return nil
    case .declined(let refusal) where refusal == .absent || refusal == .outdated: return refusal
    case .declined(let refusal): throw .refused(Failure(refusal, about: subject))
    case .refused, .repeatedOtherwise: throw .refused(StoreError.preconditionFailed.failure(.delete, key))
    case .notWritten, .moved: throw .refused(shared.unavailable(request, about: subject))
    case .unknown: throw .refused(shared.unknown(request, about: subject))
    }
  }

  private func changing(
    _ name: VersionName?, of key: Key, about subject: String, if conditions: Preconditions = Preconditions(),
    _ change: (FoundVersion) async throws(ExchangeError) -> VersionChange?
  ) async throws(ExchangeError) -> FoundVersion? {
    var isTried = false
    do throws(ExchangeError) {
      for _ in 0..<Self.attemptsMax {
        guard let version = try await find(name, of: key, about: subject) else { return nil }
        guard let change = try await change(version) else { return version }
        if try await decide(change, of: key, about: subject, if: conditions) == nil { return version }
        isTried = true
      }
      throw Self.crowded(subject)
    } catch {
      // An attempt that found the history changed may have begun to change it before.
      guard isTried, case .refused(let failure) = error, failure.kind == .unavailable else { throw error }
      throw .refused(Failure(.unavailable, failure.message, outcome: .unknown))
    }
  }

  /// While a version is there, no earlier one can appear. So the owners need only check that the predecessor has not gone.
  private func predecessor(of record: VersionRecord?, _ key: Key) async throws(ExchangeError) -> VersionNumber? {
    guard let record else { return nil }
    return try await singleFiles.firstOldVersion(of: key, before: record.number, pageSize: 4) { old, listed in
      listed.versionRecord?.isShownToS3(current: record) ?? true ? old.versionOf?.number : nil
    }
  }

  static func crowded(_ subject: String) -> ExchangeError {
    .refused(Failure(.unavailable, "\(subject): too many concurrent writes; try again"))
  }
}

extension VersionedValues {
  /// Answers a client of HTTP.
  func answer(_ request: VersionRequest) async throws(ExchangeError) -> Answer {
    let absent = ExchangeError.refused(Failure(.absent, about: request.subject))
    switch request {
    case .list(let request): return Answer(.json(try await list(request).json.bytes))
    case .read(let asked, let name):
      guard let (_, answer) = try await read(asked, name) else { throw absent }
      guard let answer else { throw .refused(Failure(.notFound, "\(request.subject): that version is a deletion")) }
      return answer
    case .remove(let key, .null, _)
    where values.current.value.topology.isAlone && values.current.value.topology.layout == nil:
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
  /// The same read of another key.
  fileprivate func about(_ other: Key) -> ValueRequest {
    var request = ValueRequest(operation, other)
    (request.preconditions, request.options, request.consistency) = (preconditions, options, .majority)
    return request
  }

  /// Has a PUT keep what is kept with that value, and compute the same digests.
  mutating func takeFields(of head: ValueHead, about subject: String) throws(ExchangeError) {
    var kept: HTTPFields = [:]
    head.fields.append(to: &kept)
    options.wantedDigests = StatedDigest.kept(in: head.fields.digests).map(\.algorithm)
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

  /// `found` is the version as it was, if that is known.
  static func unlocking(_ found: FoundVersion?, _ key: Key, by change: VersionLock.Change) -> AdministrativeChange {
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
