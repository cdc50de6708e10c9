import KVCore
import KVHTTP

/// One follower task's access to the source (the store that is followed) and the target (this cluster).
package protocol Sites {
  associatedtype Failure: Error

  /// The source's host and port. Imported versions are marked with it.
  var sourceName: String { get }

  /// Returns a time such that this cluster's lifecycle rules may have removed the key's versions that were replaced
  /// before it; nil if they remove none.
  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64?

  /// Returns the second site's policy for the key; nil for an import.
  func policy(for key: [UInt8]) -> SitePolicy?
  /// The current time, since 1970.
  var nowMilliseconds: Int64 { get }
  /// Records that the source lacks exactly these versions of the key, and returns since when each has been missing.
  /// Returns nil if the source has no versioning.
  func missingSince(_ versions: [VersionName], of key: [UInt8]) -> [Int64]?

  /// Returns the key's versions in the target, newest first.
  func targetHistory(of key: [UInt8]) async throws(Failure) -> [TargetVersion]
  func sourceHistory(of key: [UInt8]) async throws(Failure) -> [SourceVersion]
  /// Returns whether the source confirms that the key has no value, and no delete marker that its listing should have
  /// shown.
  func sourceLacks(_ key: [UInt8]) async throws(Failure) -> Bool
  /// Returns the import mark of the key's value in the target, if it has one.
  func importMark(of key: [UInt8]) async throws(Failure) -> ImportMark?

  /// Copies a version to the target. Like `delete`, it returns the key's new state, or nil if either store no longer
  /// has what was listed.
  func copy(_ version: SourceVersion, over present: ExpectedKeyState) async throws(Failure) -> ExpectedKeyState?
  func delete(as marker: SourceVersion, over present: ExpectedKeyState) async throws(Failure) -> ExpectedKeyState?

  /// Updates a copy with the current metadata, tags and lock of its original.
  func amend(_ target: TargetVersion, like source: SourceVersion) async throws(Failure)
  /// Permanently removes a version from the target.
  func remove(_ version: TargetVersion) async throws(Failure)
}

extension Sites {
  /// The writer of all imported versions. No access key has such a name.
  package var writer: VersionWriter { VersionWriter(tokenName: sourceName) }

  package func importMark(of key: [UInt8], _ fingerprint: Fingerprint) -> ImportMark {
    ImportMark(source: sourceName, key: key, storedAtMilliseconds: fingerprint.storedAtMilliseconds)
  }

  package func plan(_ histories: KeyVersions) -> KeyPlan {
    KeyPlan(
      histories, expiredBeforeMilliseconds: expiredBeforeMilliseconds(histories.key),
      isSecondSite: policy(for: histories.key) != nil)
  }

  /// Returns the removals and amendments that a second site needs for the key; nil for an import.
  package func upkeep(_ histories: KeyVersions) -> KeyUpkeep? {
    policy(for: histories.key).map { KeyUpkeep(histories, $0) { missingSince($0, of: histories.key) } }
  }

  /// Returns the headers for a follower's PUT or DELETE.
  package func fields(of version: SourceVersion, lock: VersionLock = VersionLock(), over present: ExpectedKeyState)
    -> HTTPFields
  {
    var terms = VersioningOptions()
    (terms.sourceMetadata, terms.lock) = (version.sourceMetadata, lock)
    terms.writer =
      policy(for: version.key) == nil ? writer : version.isMisdated ? .followerWithUnreliableTime : .follower
    var fields: HTTPFields = [SourceMetadata.field: terms.originalText ?? ""]
    switch present {
    case .nothing: fields.append("If-None-Match", "*")
    case .version(let number): fields.append(VersioningOptions.expectedField, number.description)
    case .value(let checksum): fields.append("If-Match", "\"\(checksum.entityTag)\"")
    }
    return fields
  }
}

extension HTTPFields {
  /// The headers that identify a follower in a request that stores no version.
  package static var followerIdentification: HTTPFields {
    var terms = VersioningOptions()
    terms.sourceMetadata = SourceMetadata(storedAtMilliseconds: 0)
    return [SourceMetadata.field: terms.originalText ?? ""]
  }
}

/// The state that a key must have for a follower's write to be applied. It makes a repeated or delayed write harmless.
package enum ExpectedKeyState: Equatable, Sendable {
  case nothing
  case version(VersionID)
  /// A value without a version id, identified by its checksum.
  case value(ValueChecksum)

  /// Creates the expectation of the `current` version; returns nil if no condition can identify it.
  package init?(_ current: TargetVersion?) {
    switch (current?.name, current?.checksum) {
    case (nil, _): self = .nothing
    case (.number(let number)?, _): self = .version(number)
    case (.null?, let checksum?): self = .value(checksum)
    case (.null?, nil): return nil
    }
  }

  /// Creates the expectation from the response to a write. `checksum` is nil after a deletion.
  package init(after answer: HTTPFields, _ checksum: ValueChecksum?) {
    let number = answer[VersionRecord.numberField].flatMap { VersionID($0.utf8) }
    self = number.map(Self.version) ?? checksum.map(Self.value) ?? .nothing
  }
}

/// Brings one key of the target up to date with the source. It keeps no state, so it can simply be run again after any
/// failure.
package struct KeyImport<Stores: Sites> {
  private static var racesMax: Int { 8 }

  package let key: [UInt8]
  package let sites: Stores

  package init(of key: [UInt8], _ sites: Stores) { (self.key, self.sites) = (key, sites) }

  /// Lists the key's versions in both stores. The source is listed last, so that nothing is replaced by an older
  /// version.
  package func histories() async throws(Stores.Failure) -> KeyVersions {
    let target = try await sites.targetHistory(of: key)
    return KeyVersions(key: key, source: try await sites.sourceHistory(of: key), target: target)
  }

  /// Returns the outcome that `run` would have, without changing anything.
  package func decide(_ histories: KeyVersions) async throws(Stores.Failure) -> KeyOutcome {
    let plan = sites.plan(histories)
    guard plan.writes else { return .reached(plan) }
    // A second site may replace a client's value, because it keeps that value as an old version.
    if sites.policy(for: key) == nil, let current = histories.current, try await !isImported(current) {
      return histories.source.isEmpty ? .onlyHere : .writtenHere
    }
    if plan.deletes, try await !sites.sourceLacks(key) { return .blocked(.unlisted) }
    return .reached(plan)
  }

  /// Makes the key match the source. Passing the `listed` histories saves the first two requests.
  package func run(listed: KeyVersions? = nil) async throws(Stores.Failure) -> KeyOutcome {
    var listed = listed
    for _ in 0..<Self.racesMax {
      let histories = if let listed = listed.take() { listed } else { try await histories() }
      let outcome = try await decide(histories)
      guard case .reached(let plan) = outcome else { return outcome }
      let upkeep = sites.upkeep(histories)
      // Remove versions first, so that a full site frees space.
      guard try await remove(upkeep?.removals ?? [], histories) else { return .blocked(.unlisted) }
      if plan.writes {
        guard let present = ExpectedKeyState(histories.current) else { return .blocked(.unreadable) }
        guard try await carryOut(plan, over: present, histories.current) else { continue }
      }
      for (source, target) in upkeep?.amendments ?? [] { try await sites.amend(target, like: source) }
      return outcome
    }
    return .changing
  }

  /// Removes `versions` from the target. Returns false, and removes nothing, if the source has the key although its
  /// listing does not show it.
  private func remove(_ versions: [TargetVersion], _ histories: KeyVersions) async throws(Stores.Failure) -> Bool {
    if !versions.isEmpty, histories.source.isEmpty, try await !sites.sourceLacks(key) { return false }
    for version in versions { try await sites.remove(version) }
    return true
  }

  /// Performs the plan's writes. Returns false if either store has changed meanwhile.
  private func carryOut(_ plan: KeyPlan, over first: ExpectedKeyState, _ current: TargetVersion?)
    async throws(Stores.Failure) -> Bool
  {
    var (present, previous) = (first, current?.fingerprint.storedAtMilliseconds)
    let deletion = SourceVersion(deletionOf: key, atMilliseconds: sites.nowMilliseconds)
    for var version in plan.deletes ? [deletion] : plan.additions {
      version.isMisdated =
        sites.policy(for: key)?.isMisdated(version, afterMilliseconds: previous, at: sites.nowMilliseconds) == true
      let next =
        version.fingerprint.isMarker
        ? try await sites.delete(as: version, over: present) : try await sites.copy(version, over: present)
      guard let next else { return false }
      (present, previous) = (next, version.fingerprint.storedAtMilliseconds)
    }
    return true
  }

  /// Returns whether an import may replace `version`.
  ///
  /// A value without an id, or one written for a second site, has no writer that names its source, so its import mark
  /// is checked. A delete marker from an expiry has no writer either, but replacing it destroys nothing.
  private func isImported(_ version: TargetVersion) async throws(Stores.Failure) -> Bool {
    if let writer = version.writer, !writer.isFollower { return writer == sites.writer }
    if version.fingerprint.isMarker { return true }
    let mark = try await sites.importMark(of: key)
    return mark?.matches(sites.importMark(of: key, version.fingerprint)) == true
  }
}

/// The result of updating a key, or the predicted result in a dry run.
package enum KeyOutcome: Equatable, Sendable {
  /// The plan was carried out, as far as its obstacle allows.
  case reached(KeyPlan)
  case blocked(KeyPlan.Obstacle)
  /// A client has written the key in this cluster, so it is left alone. The source has nothing under the key
  /// (`onlyHere`), or something different (`writtenHere`).
  case onlyHere, writtenHere
  /// One of the stores has kept changing, or the source does not deliver what it lists.
  case changing
}
