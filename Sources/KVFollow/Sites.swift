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
  func missingSince(_ versions: [VersionName], of key: [UInt8]) -> [Int64]

  /// Returns the key's versions in the target, newest first.
  func targetHistory(of key: [UInt8]) async throws(Failure) -> [TargetVersion]
  func sourceHistory(of key: [UInt8]) async throws(Failure) -> [SourceVersion]
  /// Whether `sourceHistory` comes from a listing of versions.
  var listsVersions: Bool { get }
  /// Returns the key's current value as an application sees it, which is the second witness for a listing of versions.
  func sourceCurrent(of key: [UInt8]) async throws(Failure) -> SourceVersion?
  /// Throws if the source was restored, or replaced by another cluster, since the administrator accepted it.
  func confirmSourceIdentity() async throws(Failure)
  /// Returns the reason why `copy` would refuse the version; nil if it would not.
  func refusal(of version: SourceVersion) async throws(Failure) -> String?
  /// Returns whether the source confirms that the key has no value, and no delete marker that its listing should have
  /// shown.
  func sourceLacks(_ key: [UInt8]) async throws(Failure) -> Bool
  /// Returns the import mark of the key's value in the target, if it has one.
  func importMark(of key: [UInt8]) async throws(Failure) -> ImportMark?

  func copy(_ version: SourceVersion, over present: ExpectedKeyState) async throws(Failure) -> CopyResult
  /// Returns the key's new state, or nil if the target no longer has what was listed.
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
    // Below a keep rule, a marker's stated time is not the time at which it replaces the value. `kvctl undelete` allows
    // for that only if the writer is a follower.
    let isOwnDeletion = version.id == nil && version.fingerprint.isMarker
    let isImported = policy(for: version.key) == nil && !isOwnDeletion
    terms.writer = isImported ? writer : version.isMisdated ? .followerWithUnreliableTime : .follower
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

/// The result of an attempt to copy one version.
package enum CopyResult: Equatable, Sendable {
  case written(ExpectedKeyState)
  /// One of the stores no longer has what was listed.
  case changed
  /// The version can never be copied as it is. A timeout or a server error is thrown instead.
  case refused(reason: String)

  /// Creates the result of a write that returns nil if its condition failed.
  package init(_ state: ExpectedKeyState?) { self = state.map(Self.written) ?? .changed }
}
