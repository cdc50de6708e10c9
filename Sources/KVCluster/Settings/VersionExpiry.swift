import KVCore
import KVHTTP

/// Which of a key's old versions and markers the rules have removed. Each `now` is a time that has certainly come.
package struct VersionExpiry: Sendable {
  /// How long a hidden version stays after its rule was removed. This host may not know yet of a new rule that it was kept for.
  package static let unruledSeconds = 10
  private static let countingSpanSecondsMin = 20
  /// A date that is so far ahead comes from a wrong clock, and is not waited for.
  private static let misdatedSeconds = 3600

  private let policy: VersionPolicy
  private let expiries: [Expiry]

  /// Whether it was decided that hidden versions go: by the removal of their rule, or by suspending versioning.
  private let isReleased: Bool
  /// An import brings old times, and must be complete before anything uses them. At a second site only the follower removes versions.
  private let isFollowed: Bool

  package init(of key: [UInt8], _ settings: SharedSettings) {
    policy = VersionPolicy(of: key, settings.rules)
    isFollowed = FollowedPrefixes(settings.rules).contains(key)
    isReleased = settings.releasedPrefixes.contains { key.starts(with: $0) } || policy.versioning?.isEnabled == false
    expiries = settings.rules.compactMap { key.starts(with: $0.prefix) ? $0.expiry : nil }.filter(\.isEnabled)
  }

  /// How often the versions below a rule's prefix are looked at; nil if the rule removes none.
  package static func periodSeconds(of rule: PrefixRule) -> Int? {
    var span = rule.keepSeconds
    if let expiry = rule.expiry, expiry.isEnabled, expiry.isAboutVersions || expiry.moment != nil {
      // A rule that only counts versions would have its pages listed every second.
      span =
        expiry.oldVersionSeconds.map { max($0, expiry.newerVersionCount == nil ? 0 : Self.countingSpanSecondsMin) }
        ?? 86_400
    }
    return span.flatMap { ExpirySchedule(Expiry(.after(seconds: $0)))?.periodSeconds }
  }

  /// Whether the fate of an old version depends on the key's current one.
  package func needsCurrent(for record: VersionRecord) -> Bool { record.isNull && policy.versioning != nil }

  /// Whether S3 shows an old version.
  package func isShown(_ record: VersionRecord, current: VersionRecord?) -> Bool {
    !record.isNull || policy.versioning != nil && record.isShownToS3(current: current)
  }

  /// An old version is due if it has all tags of one of these lists. `newerCount` old versions that S3 shows come before it.
  package func tagLists(
    removing old: ListedValue, current: VersionRecord?, newerCount: Int, at now: HTTPDate
  ) -> [[Expiry.Tag]] {
    guard !isFollowed, let record = old.versionRecord, let replacedAt = record.replacedAtMilliseconds,
      !record.lock.forbidsRemoval(at: now, bypassesGovernance: false)
    else { return [] }
    // If it was replaced before it was stored, either clock was wrong. The later date counts, unless it is far ahead.
    let storedAt = record.storedAtMilliseconds
    let age = Self.age(
      of: Self.age(of: storedAt, at: now) >= -Self.misdatedSeconds ? max(replacedAt, storedAt) : replacedAt, at: now)
    guard isShown(record, current: current) else { return releasesHidden(ofAge: age) ? [[]] : [] }
    guard age >= policy.keepSeconds ?? 0 else { return [] }
    return expiries.filter {
      age >= $0.oldVersionSeconds ?? .max && newerCount >= $0.newerVersionCount ?? 0
        && $0.fits(byteCount: old.byteCount)
    }.map(\.tags)
  }

  /// Whether a current marker is due if its key has no old version.
  package func removesLone(_ marker: VersionRecord, at now: HTTPDate) -> Bool {
    if isFollowed { return false }
    // Its value may have been removed early. An undo must still see that the key had one.
    let age = Self.age(of: marker.storedAtMilliseconds, at: now)
    guard isShown(marker, current: marker) else { return releasesHidden(ofAge: age) }
    guard age >= policy.keepSeconds ?? .min else { return false }
    let storedAt = HTTPDate(millisecondsSince1970: marker.storedAtMilliseconds)
    return expiries.contains { expiry in
      guard !expiry.isFiltered else { return false }
      return expiry.removesLoneMarkers == true || expiry.end(ofBytes: 0, storedAt: storedAt).map { $0 < now } == true
    }
  }

  /// The seconds at which the time alone can make an old version, or a current marker, due.
  package func moments(of record: VersionRecord) -> [Int] {
    let seconds = { HTTPDate(millisecondsSince1970: $0).secondsSince1970 }
    let storedAt = HTTPDate(millisecondsSince1970: record.storedAtMilliseconds)
    var spans = [policy.keepSeconds, isReleased ? Self.unruledSeconds : nil].compactMap(\.self)
    var moments = record.lock.retention.map { [seconds($0.untilMilliseconds + 999)] } ?? []
    var starts = [storedAt.secondsSince1970]
    if let replacedAt = record.replacedAtMilliseconds.map(seconds) {
      starts = [replacedAt] + starts.filter { $0 > replacedAt }
      spans += expiries.compactMap(\.oldVersionSeconds)
    } else {
      moments += expiries.compactMap { $0.end(ofBytes: 0, storedAt: storedAt).map { $0.secondsSince1970 + 1 } }
    }
    return moments + starts.flatMap { start in spans.map { start + $0 + ExpirySchedule.marginSeconds } }
  }

  /// Whether an old version stays although no rule keeps it, so that its rule may have been lost.
  package func lacksRule(_ record: VersionRecord, current: VersionRecord?) -> Bool {
    policy.keepSeconds == nil && (isShown(record, current: current) ? policy.versioning == nil : !isReleased)
  }

  private func releasesHidden(ofAge seconds: Int) -> Bool {
    if let keepSeconds = policy.keepSeconds { return seconds >= keepSeconds }
    return isReleased && (seconds >= Self.unruledSeconds || seconds < -Self.misdatedSeconds)
  }

  private static func age(of milliseconds: Int64, at now: HTTPDate) -> Int {
    now.secondsSince1970 - HTTPDate(millisecondsSince1970: milliseconds).secondsSince1970 - ExpirySchedule.marginSeconds
  }
}
