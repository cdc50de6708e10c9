import KVCore
import KVHTTP

/// Decides which of a key's old versions and delete markers the rules remove. Every `now` must be a time that has
/// certainly passed.
package struct VersionExpiry: Sendable {
  /// The time for which a hidden version stays after its rule was removed. It may have been kept for a new rule that
  /// this host does not know yet.
  package static let ruleRemovalGraceSeconds = 10
  private static let countingSpanSecondsMin = 20
  /// A date that is more than this far in the future comes from a wrong clock, and is not waited for.
  private static let futureDateToleranceSeconds = 3600

  private let policy: VersionPolicy
  private let expiries: [Expiry]

  /// Whether hidden versions may be removed, because their rule was removed or closed, or versioning was suspended.
  private let mayRemoveHiddenVersions: Bool
  /// Whether a follower writes the key, in which case nothing expires. An import brings old times, and must be complete
  /// before any rule acts on them. At a second site, only the follower removes versions.
  private let isWrittenByFollower: Bool

  package init(of key: [UInt8], _ settings: SharedSettings) {
    policy = VersionPolicy(of: key, settings.rules)
    isWrittenByFollower = FollowedPrefixes(settings.rules).contains(key)
    mayRemoveHiddenVersions =
      settings.releasedPrefixes.contains { key.starts(with: $0) } || policy.versioning?.isEnabled == false
      || !policy.temporaryKeeps.isEmpty
    expiries = settings.rules.compactMap { key.starts(with: $0.prefix) ? $0.expiry : nil }.filter(\.isEnabled)
  }

  /// Returns the interval between scans of the versions below a rule's prefix; nil if the rule removes none.
  package static func periodSeconds(of rule: PrefixRule) -> Int? {
    var span = rule.keepSeconds ?? rule.temporaryKeep?.seconds
    if let expiry = rule.expiry, expiry.isEnabled, expiry.isAboutVersions || expiry.moment != nil {
      // Without a minimum, a rule that only counts versions would list its pages every second.
      span =
        expiry.oldVersionSeconds.map { max($0, expiry.newerVersionCount == nil ? 0 : Self.countingSpanSecondsMin) }
        ?? 86_400
    }
    return span.flatMap { ExpirySchedule(Expiry(.after(seconds: $0)))?.periodSeconds }
  }

  /// Returns whether deciding about an old version requires the key's current version.
  package func needsCurrent(for record: VersionRecord) -> Bool { record.isNull && policy.versioning != nil }

  /// Returns whether an old version is visible through S3.
  package func isVisibleInS3(_ record: VersionRecord, current: VersionRecord?) -> Bool {
    !record.isNull || policy.versioning != nil && record.isShownToS3(current: current)
  }

  /// Returns the tag lists that make an old version due: it is removed if it has all tags of any one list. `newerCount`
  /// is the number of newer old versions that are visible through S3.
  package func tagLists(
    removing old: ListedValue, current: VersionRecord?, newerCount: Int, at now: HTTPDate
  ) -> [[Expiry.Tag]] {
    guard !isWrittenByFollower, let record = old.versionRecord, let replacedAt = record.replacedAtMilliseconds,
      !record.lock.forbidsRemoval(at: now, bypassesGovernance: false)
    else { return [] }
    // If the version was replaced before it was stored, one of the clocks was wrong. The later date counts, unless it
    // is far in the future.
    let storedAt = record.storedAtMilliseconds
    let age = Self.age(
      of: Self.age(of: storedAt, at: now) >= -Self.futureDateToleranceSeconds ? max(replacedAt, storedAt) : replacedAt,
      at: now)
    let keepSeconds = policy.keepSeconds(ifReplacedAtMilliseconds: replacedAt)
    guard isVisibleInS3(record, current: current) else {
      return mayRemoveHiddenVersion(ofAge: age, keepSeconds) ? [[]] : []
    }
    guard age >= keepSeconds ?? 0 else { return [] }
    return expiries.filter {
      age >= $0.oldVersionSeconds ?? .max && newerCount >= $0.newerVersionCount ?? 0
        && $0.appliesToSize(byteCount: old.byteCount)
    }.map(\.tags)
  }

  /// Returns whether a current delete marker is due, provided that its key has no old versions.
  package func removesLoneMarker(_ marker: VersionRecord, at now: HTTPDate) -> Bool {
    if isWrittenByFollower { return false }
    // Keep the marker for the keep time even if the value was removed early, so that an undo can see that the key had a
    // value.
    let age = Self.age(of: marker.storedAtMilliseconds, at: now)
    let keepSeconds = policy.keepSeconds(ifReplacedAtMilliseconds: marker.storedAtMilliseconds)
    guard isVisibleInS3(marker, current: marker) else { return mayRemoveHiddenVersion(ofAge: age, keepSeconds) }
    guard age >= keepSeconds ?? .min else { return false }
    let storedAt = HTTPDate(millisecondsSince1970: marker.storedAtMilliseconds)
    return expiries.contains { expiry in
      guard !expiry.isFiltered else { return false }
      return expiry.removesLoneMarkers == true
        || expiry.expirationDate(ofBytes: 0, storedAt: storedAt).map { $0 < now } == true
    }
  }

  /// Returns the seconds at which the passage of time alone can make an old version or a current delete marker due.
  package func possibleDueTimes(of record: VersionRecord) -> [Int] {
    let seconds = { HTTPDate(millisecondsSince1970: $0).secondsSince1970 }
    let storedAt = HTTPDate(millisecondsSince1970: record.storedAtMilliseconds)
    var spans = [policy.keepSeconds, mayRemoveHiddenVersions ? Self.ruleRemovalGraceSeconds : nil].compactMap(\.self)
    spans += policy.temporaryKeeps.map(\.seconds)
    var moments = record.lock.retention.map { [seconds($0.untilMilliseconds + 999)] } ?? []
    var starts = [storedAt.secondsSince1970]
    if let replacedAt = record.replacedAtMilliseconds.map(seconds) {
      starts = [replacedAt] + starts.filter { $0 > replacedAt }
      spans += expiries.compactMap(\.oldVersionSeconds)
    } else {
      moments += expiries.compactMap {
        $0.expirationDate(ofBytes: 0, storedAt: storedAt).map { $0.secondsSince1970 + 1 }
      }
    }
    return moments + starts.flatMap { start in spans.map { start + $0 + ExpirySchedule.marginSeconds } }
  }

  /// Returns whether an old version stays although no rule keeps it, which suggests that its rule was lost.
  package func lacksRule(_ record: VersionRecord, current: VersionRecord?) -> Bool {
    policy.keepSeconds == nil
      && (isVisibleInS3(record, current: current) ? policy.versioning == nil : !mayRemoveHiddenVersions)
  }

  private func mayRemoveHiddenVersion(ofAge seconds: Int, _ keepSeconds: Int?) -> Bool {
    if let keepSeconds { return seconds >= keepSeconds }
    return mayRemoveHiddenVersions
      && (seconds >= Self.ruleRemovalGraceSeconds || seconds < -Self.futureDateToleranceSeconds)
  }

  private static func age(of milliseconds: Int64, at now: HTTPDate) -> Int {
    now.secondsSince1970 - HTTPDate(millisecondsSince1970: milliseconds).secondsSince1970 - ExpirySchedule.marginSeconds
  }
}
