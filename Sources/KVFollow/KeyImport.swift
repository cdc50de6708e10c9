import KVCore
import KVHTTP

/// The store that is followed and this cluster, as one task reaches them.
package protocol Sites {
  associatedtype Failure: Error

  /// The source's host and port. Imported versions are marked with it.
  var sourceName: String { get }

  /// This cluster's lifecycle may have removed a key's versions that were replaced before then; nil if it removes none.
  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64?

  /// Nil for an import.
  func policy(for key: [UInt8]) -> SitePolicy?
  /// Since 1970.
  var nowMilliseconds: Int64 { get }
  /// Remembers that the source lacks exactly these versions of the key. The result is as `KeyUpkeep` needs it.
  func missingSince(_ versions: [VersionName], of key: [UInt8]) -> [Int64]?

  /// Newest first.
  func targetHistory(of key: [UInt8]) async throws(Failure) -> [TargetVersion]
  func sourceHistory(of key: [UInt8]) async throws(Failure) -> [SourceVersion]
  /// Whether the source itself answers that the key has no value, and no marker that its listing should have shown.
  func sourceLacks(_ key: [UInt8]) async throws(Failure) -> Bool
  /// That of the key's value here.
  func importMark(of key: [UInt8]) async throws(Failure) -> ImportMark?

  /// These return what the key holds afterwards; nil if either store no longer has what was listed.
  func copy(_ version: SourceVersion, over present: Expectation) async throws(Failure) -> Expectation?
  func delete(as marker: SourceVersion, over present: Expectation) async throws(Failure) -> Expectation?

  /// Gives a copy the metadata, tags and lock that its original has now.
  func amend(_ target: TargetVersion, like source: SourceVersion) async throws(Failure)
  /// Removes a version here for good.
  func remove(_ version: TargetVersion) async throws(Failure)
}

extension Sites {
  /// The writer of all imported versions. No access key has such a name.
  package var writer: VersionWriter { VersionWriter(tokenName: sourceName) }

  package func importMark(of key: [UInt8], _ fingerprint: Fingerprint) -> ImportMark {
    ImportMark(source: sourceName, key: key, storedAtMilliseconds: fingerprint.storedAtMilliseconds)
  }

  package func plan(_ histories: Histories) -> KeyPlan {
    KeyPlan(
      histories, expiredBeforeMilliseconds: expiredBeforeMilliseconds(histories.key),
      isSecondSite: policy(for: histories.key) != nil)
  }

  /// Nil for an import.
  package func upkeep(_ histories: Histories) -> KeyUpkeep? {
    policy(for: histories.key).map { KeyUpkeep(histories, $0) { missingSince($0, of: histories.key) } }
  }

  /// The fields of a follower's PUT or DELETE.
  package func fields(of version: SourceVersion, lock: VersionLock = VersionLock(), over present: Expectation)
    -> HTTPFields
  {
    var terms = VersionTerms()
    (terms.original, terms.lock) = (version.original, lock)
    terms.writer = policy(for: version.key) == nil ? writer : version.isMisdated ? .followerOfMisdated : .follower
    var fields: HTTPFields = [Original.field: terms.originalText ?? ""]
    switch present {
    case .nothing: fields.append("If-None-Match", "*")
    case .version(let number): fields.append(VersionTerms.expectedField, number.description)
    case .value(let checksum): fields.append("If-Match", "\"\(checksum.entityTag)\"")
    }
    return fields
  }
}

extension HTTPFields {
  /// Those by which a follower is known in a request that stores no version.
  package static var ofFollower: HTTPFields {
    var terms = VersionTerms()
    terms.original = Original(storedAtMilliseconds: 0)
    return [Original.field: terms.originalText ?? ""]
  }
}

/// What a key must hold for a follower's write to be made. So a write that is repeated, or comes late, changes nothing.
package enum Expectation: Equatable, Sendable {
  case nothing
  case version(VersionNumber)
  /// One without an id.
  case value(ValueChecksum)

  /// Nil if no condition names it.
  package init?(_ current: TargetVersion?) {
    switch (current?.name, current?.checksum) {
    case (nil, _): self = .nothing
    case (.number(let number)?, _): self = .version(number)
    case (.null?, let checksum?): self = .value(checksum)
    case (.null?, nil): return nil
    }
  }

  /// What the answer to a write says. `checksum` is nil after a deletion.
  package init(after answer: HTTPFields, _ checksum: ValueChecksum?) {
    let number = answer[VersionRecord.numberField].flatMap { VersionNumber($0.utf8) }
    self = number.map(Self.version) ?? checksum.map(Self.value) ?? .nothing
  }
}

/// The work on one key. It keeps no state, so after any failure it is simply done again.
package struct KeyImport<Stores: Sites> {
  private static var racesMax: Int { 8 }

  package let key: [UInt8]
  package let sites: Stores

  package init(of key: [UInt8], _ sites: Stores) { (self.key, self.sites) = (key, sites) }

  /// Both histories as they are now. The source's is the later one, so that nothing is replaced by something older.
  package func histories() async throws(Stores.Failure) -> Histories {
    let target = try await sites.targetHistory(of: key)
    return Histories(key: key, source: try await sites.sourceHistory(of: key), target: target)
  }

  /// What is to be done, without doing it.
  package func decide(_ histories: Histories) async throws(Stores.Failure) -> KeyOutcome {
    let plan = sites.plan(histories)
    guard plan.writes else { return .reached(plan) }
    // A second site keeps what it replaces.
    if sites.policy(for: key) == nil, let current = histories.current, try await !isImported(current) {
      return histories.source.isEmpty ? .onlyHere : .writtenHere
    }
    if plan.deletes, try await !sites.sourceLacks(key) { return .blocked(.unlisted) }
    return .reached(plan)
  }

  /// Makes the key like the source's. `listed` saves the first two requests.
  package func run(listed: Histories? = nil) async throws(Stores.Failure) -> KeyOutcome {
    var listed = listed
    for _ in 0..<Self.racesMax {
      let histories = if let listed = listed.take() { listed } else { try await histories() }
      let outcome = try await decide(histories)
      guard case .reached(let plan) = outcome else { return outcome }
      let upkeep = sites.upkeep(histories)
      // First, so that a site that is full makes room.
      guard try await remove(upkeep?.removals ?? [], histories) else { return .blocked(.unlisted) }
      if plan.writes {
        guard let present = Expectation(histories.current) else { return .blocked(.unreadable) }
        guard try await carryOut(plan, over: present, histories.current) else { continue }
      }
      for (source, target) in upkeep?.amendments ?? [] { try await sites.amend(target, like: source) }
      return outcome
    }
    return .changing
  }

  /// False if the source has a key that its listing lacks.
  private func remove(_ versions: [TargetVersion], _ histories: Histories) async throws(Stores.Failure) -> Bool {
    if !versions.isEmpty, histories.source.isEmpty, try await !sites.sourceLacks(key) { return false }
    for version in versions { try await sites.remove(version) }
    return true
  }

  /// False if either store has changed meanwhile.
  private func carryOut(_ plan: KeyPlan, over first: Expectation, _ current: TargetVersion?)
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

  /// No writer names the source of a value without an id, or of a second site's. Nor has the marker of an expiry one, which may be
  /// replaced: that destroys nothing.
  private func isImported(_ version: TargetVersion) async throws(Stores.Failure) -> Bool {
    if let writer = version.writer, !writer.isFollower { return writer == sites.writer }
    if version.fingerprint.isMarker { return true }
    let mark = try await sites.importMark(of: key)
    return mark?.isLike(sites.importMark(of: key, version.fingerprint)) == true
  }
}

/// What has become of a key, or would.
package enum KeyOutcome: Equatable, Sendable {
  /// As far as the plan's obstacle allows.
  case reached(KeyPlan)
  case blocked(KeyPlan.Obstacle)
  /// A client has written it here, so it stays. The source has nothing under the key, or has something else.
  case onlyHere, writtenHere
  /// One of the stores has changed again and again, or the source does not send what it lists.
  case changing
}
