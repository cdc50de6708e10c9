import KVCore
import KVHTTP

/// The store that is followed and this cluster, as one task reaches them.
package protocol Sites {
  associatedtype Failure: Error

  /// The source's host and port. Imported versions are marked with it.
  var sourceName: String { get }

  /// This cluster's lifecycle may have removed a key's versions that were replaced before then; nil if it removes none.
  func expiredBeforeMilliseconds(_ key: [UInt8]) -> Int64?

  /// Newest first.
  func targetHistory(of key: [UInt8]) async throws(Failure) -> [TargetVersion]
  func sourceHistory(of key: [UInt8]) async throws(Failure) -> [SourceVersion]
  /// Whether the source itself answers that the key has no value, and no marker that its listing should have shown.
  func sourceLacks(_ key: [UInt8]) async throws(Failure) -> Bool
  /// That of the key's value here.
  func importMark(of key: [UInt8]) async throws(Failure) -> ImportMark?

  /// These return what the key holds afterwards; nil if either store no longer has what was listed.
  func copy(_ version: SourceVersion, over present: Expectation) async throws(Failure) -> Expectation?
  /// A deletion without an original gets the present time.
  func delete(_ key: [UInt8], as original: Original?, over present: Expectation) async throws(Failure) -> Expectation?
}

extension Sites {
  /// The writer of all imported versions. No access key has such a name.
  package var writer: VersionWriter { VersionWriter(tokenName: sourceName) }

  package func importMark(of key: [UInt8], _ fingerprint: Fingerprint) -> ImportMark {
    ImportMark(source: sourceName, key: key, storedAtMilliseconds: fingerprint.storedAtMilliseconds)
  }

  /// The fields of a follower's PUT or DELETE.
  package func fields(of original: Original, lock: VersionLock = VersionLock(), over present: Expectation) -> HTTPFields
  {
    var terms = VersionTerms()
    (terms.original, terms.lock, terms.writer) = (original, lock, writer)
    var fields: HTTPFields = [Original.field: terms.originalText ?? ""]
    switch present {
    case .nothing: fields.append("If-None-Match", "*")
    case .version(let number): fields.append(VersionTerms.expectedField, number.description)
    case .value(let checksum): fields.append("If-Match", "\"\(checksum.entityTag)\"")
    }
    return fields
  }
}

/// What a key must hold for a follower's write to be made. So a write that is repeated, or comes late, changes nothing.
package enum Expectation: Equatable, Sendable {
  case nothing
  case version(VersionNumber)
  /// One without an id.
  case value(ValueChecksum)

  /// Nil if no condition names it.
  init?(_ current: TargetVersion?) {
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
    let plan = KeyPlan(histories, expiredBeforeMilliseconds: sites.expiredBeforeMilliseconds(key))
    guard plan.writes else { return .reached(plan) }
    if let current = histories.current, try await !isImported(current) {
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
      guard case .reached(let plan) = outcome, plan.writes else { return outcome }
      guard let present = Expectation(histories.current) else { return .blocked(.unreadable) }
      if try await carryOut(plan, over: present) { return outcome }
    }
    return .changing
  }

  /// False if either store has changed meanwhile.
  private func carryOut(_ plan: KeyPlan, over first: Expectation) async throws(Stores.Failure) -> Bool {
    if plan.deletes { return try await sites.delete(key, as: nil, over: first) != nil }
    var present = first
    for version in plan.additions {
      let next =
        version.fingerprint.isMarker
        ? try await sites.delete(key, as: version.original, over: present)
        : try await sites.copy(version, over: present)
      guard let next else { return false }
      present = next
    }
    return true
  }

  /// A value without an id has no writer. Nor has the marker of an expiry, which may be replaced: that destroys nothing.
  private func isImported(_ version: TargetVersion) async throws(Stores.Failure) -> Bool {
    if let writer = version.writer { return writer == sites.writer }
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
