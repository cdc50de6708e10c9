import KVCore

/// The settings with which a second site updates one key in one pass. Times are since 1970 and come from the second
/// site's own clock, because the first site's may be forged.
package struct SitePolicy: Equatable, Sendable {
  package var keepSeconds: Int
  package let nowMilliseconds: Int64
  /// The time up to which the site was complete before this pass.
  package var completeUntilMilliseconds: Int64?
  /// Whether the removal of versions is paused.
  package var isRemovalPaused = false
  /// Whether the follower detects every change of a key, including changes of its tags or locks.
  package var detectsTagAndLockChanges = false

  package init(keepSeconds: Int, nowMilliseconds: Int64) {
    (self.keepSeconds, self.nowMilliseconds) = (keepSeconds, nowMilliseconds)
  }

  /// Returns whether a version cannot have become current at its stated time: the time is before its predecessor's, in
  /// the future, or in a span that was already complete.
  func isMisdated(_ version: SourceVersion, afterMilliseconds previous: Int64?, at now: Int64) -> Bool {
    let (time, lead) = (version.fingerprint.storedAtMilliseconds, VersionRecord.clockSkewMillisecondsMax)
    // The first copy of an unversioned value does not show since when the key has had a value.
    if previous == nil, completeUntilMilliseconds == nil, version.id == nil { return true }
    return time < max(previous ?? .min, (completeUntilMilliseconds ?? 0) - lead) || time > now + lead
  }
}

/// The work that a second site must do for a key besides adding versions: updating metadata, and removing versions that
/// the source no longer has.
package struct KeyUpkeep: Sendable {
  /// The delay after which a paused removal is checked again.
  static let recheckDelayMilliseconds: Int64 = 3_600_000
  /// An extra delay after the end of a lock, because the owners remove a locked version only once most clocks have
  /// passed its date.
  private static let lockMarginMilliseconds: Int64 = 60_000

  /// The values whose metadata, tags or locks may differ.
  package private(set) var amendments: [(source: SourceVersion, target: TargetVersion)] = []
  /// The versions that the source lacks, and that have been kept for long enough. Oldest first.
  package private(set) var removals: [TargetVersion] = []
  /// The time at which the next removal becomes due, if the key does not change.
  package private(set) var dueMilliseconds: Int64?

  /// Plans the upkeep. `missingSince` receives all versions that the source lacks, and returns since when each is known
  /// to be missing. The keep time starts no earlier than that, whatever the source's settings are.
  package init(_ histories: KeyVersions, _ policy: SitePolicy, missingSince: ([VersionName]) -> [Int64]) {
    guard !histories.source.isInconsistent, histories.source.count <= KeyVersions.versionsMax else { return }
    amendments = histories.pairs.filter { source, target in
      guard let hash = source.detailsHash, let lock = source.lock else {
        return policy.detectsTagAndLockChanges && (source.isCurrent || histories.source.count <= SlotKey.versionsMax)
      }
      return hash != target.detailsHash || !lock.parts(stricterThan: target.lock, at: policy.nowMilliseconds).isEmpty
    }
    var wanted = Dictionary(histories.source.map { ($0.fingerprint, 1) }, uniquingKeysWith: +)
    let missing = histories.target.filter { version in
      guard wanted[version.fingerprint, default: 0] > 0 else { return true }
      wanted[version.fingerprint]? -= 1
      return false
    }
    let times = missingSince(missing.map(\.name))
    for (index, version) in missing.enumerated() {
      guard let end = Self.endMilliseconds(of: version, histories, policy) else { continue }
      plan(version, max(end, times[index] + Int64(policy.keepSeconds) * 1000), policy)
    }
    removals.reverse()
  }

  package var hasWork: Bool { !amendments.isEmpty || !removals.isEmpty }

  private mutating func plan(_ version: TargetVersion, _ end: Int64, _ policy: SitePolicy) {
    let isDue = end <= policy.nowMilliseconds
    if isDue, !policy.isRemovalPaused { return removals.append(version) }
    dueMilliseconds = min(dueMilliseconds ?? .max, isDue ? policy.nowMilliseconds + Self.recheckDelayMilliseconds : end)
  }

  /// Returns the earliest time at which the version may be removed; nil if it must stay. A current version is removed
  /// only if it is a delete marker and the key has nothing else.
  private static func endMilliseconds(of version: TargetVersion, _ histories: KeyVersions, _ policy: SitePolicy)
    -> Int64?
  {
    guard !version.lock.hasLegalHold, !version.isUndecided else { return nil }
    let isLoneMarker = version.fingerprint.isMarker && histories.target.count == 1 && histories.source.isEmpty
    let start =
      isLoneMarker ? version.fingerprint.storedAtMilliseconds : version.isCurrent ? nil : version.replacedAtMilliseconds
    let unlocked = version.lock.retention.map { $0.untilMilliseconds + lockMarginMilliseconds }
    return start.map { max($0 + Int64(policy.keepSeconds) * 1000, unlocked ?? 0) }
  }
}
