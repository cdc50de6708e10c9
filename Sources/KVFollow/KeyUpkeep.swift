import KVCore

/// What a second site uses for one key in one pass. Its times are its own, since 1970: the first site's may be forged.
package struct SitePolicy: Equatable, Sendable {
  package var keepSeconds: Int
  package let nowMilliseconds: Int64
  /// Up to when the site was complete before this pass.
  package var completeMilliseconds: Int64?
  /// Whether no version may be removed for now.
  package var isHolding = false
  /// Whether each change of a key is noticed, also one of its tags or locks.
  package var seesDetails = false

  package init(keepSeconds: Int, nowMilliseconds: Int64) {
    (self.keepSeconds, self.nowMilliseconds) = (keepSeconds, nowMilliseconds)
  }

  /// Whether a version cannot have become current at its time. It would have come earlier, or it would be before its predecessor.
  func isMisdated(_ version: SourceVersion, afterMilliseconds previous: Int64?, at now: Int64) -> Bool {
    let (time, lead) = (version.fingerprint.storedAtMilliseconds, VersionRecord.leadMillisecondsMax)
    // The first copy of a value without versions does not show since when its key has had one.
    if previous == nil, completeMilliseconds == nil, version.id == nil { return true }
    return time < max(previous ?? .min, (completeMilliseconds ?? 0) - lead) || time > now + lead
  }
}

/// What a second site has to do about a key beside adding versions.
package struct KeyUpkeep: Sendable {
  /// When a removal that is held back is looked at again.
  static let laterMilliseconds: Int64 = 3_600_000
  /// The owners remove a locked version only once most clocks have passed its date.
  private static let lockMarginMilliseconds: Int64 = 60_000

  /// The values whose metadata, tags or locks may differ.
  package private(set) var amendments: [(source: SourceVersion, target: TargetVersion)] = []
  /// The versions that the source lacks, and that have been kept for long enough. Oldest first.
  package private(set) var removals: [TargetVersion] = []
  /// When time alone brings the next removal.
  package private(set) var dueMilliseconds: Int64?

  /// `missingSince` is given all versions that the source lacks, and says since when that is known of each; nil if the source has no
  /// versions, and so has lost each one when it was replaced.
  package init(_ histories: Histories, _ policy: SitePolicy, missingSince: ([VersionName]) -> [Int64]?) {
    guard !histories.isSourceAskew, histories.source.count <= Histories.versionsMax else { return }
    amendments = histories.pairs.filter { source, target in
      guard let hash = source.detailsHash, let lock = source.lock else {
        return policy.seesDetails && (source.isCurrent || histories.source.count <= SlotKey.versionsMax)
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
      plan(version, max(end, (times?[index] ?? 0) + Int64(policy.keepSeconds) * 1000), policy)
    }
    removals.reverse()
  }

  package var hasWork: Bool { !amendments.isEmpty || !removals.isEmpty }

  private mutating func plan(_ version: TargetVersion, _ end: Int64, _ policy: SitePolicy) {
    let isDue = end <= policy.nowMilliseconds
    if isDue, !policy.isHolding { return removals.append(version) }
    dueMilliseconds = min(dueMilliseconds ?? .max, isDue ? policy.nowMilliseconds + Self.laterMilliseconds : end)
  }

  /// Nil if it stays. Of current versions, only the marker of a key that has nothing else goes.
  private static func endMilliseconds(of version: TargetVersion, _ histories: Histories, _ policy: SitePolicy) -> Int64?
  {
    guard !version.lock.hasLegalHold, !version.isUndecided else { return nil }
    let isLoneMarker = version.fingerprint.isMarker && histories.target.count == 1 && histories.source.isEmpty
    let start =
      isLoneMarker ? version.fingerprint.storedAtMilliseconds : version.isCurrent ? nil : version.replacedAtMilliseconds
    let unlocked = version.lock.retention.map { $0.untilMilliseconds + lockMarginMilliseconds }
    return start.map { max($0 + Int64(policy.keepSeconds) * 1000, unlocked ?? 0) }
  }
}
