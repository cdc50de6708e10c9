import KVHTTP

/// What the rules say about the versions of one key.
package struct VersionPolicy: Equatable, Sendable {
  /// For how long a replaced version stays at least: the longest time of the rules that fit.
  package private(set) var keepSeconds: Int?
  package private(set) var versioning: BucketVersioning?

  /// The nodes' own keys have none, whatever the rules' prefixes.
  package init(of key: [UInt8], _ rules: [PrefixRule]) {
    for rule in rules where key.starts(with: rule.prefix) && !Key.isReserved(key) {
      if let seconds = rule.keepSeconds { keepSeconds = max(keepSeconds ?? 0, seconds) }
      versioning = rule.versioning ?? versioning
    }
  }

  package var isOff: Bool { keepSeconds == nil && versioning == nil }

  /// Whether a current version is kept when it is replaced. What S3 has named or locked is kept whatever the rules say.
  package func keeps(_ current: VersionRecord?) -> Bool {
    keepSeconds != nil || versioning?.isEnabled == true || current.map { !$0.isNull || !$0.lock.isEmpty } == true
  }

  /// The record of a write that follows `previous`; nil if the key is to have no versions any more.
  package func record(
    _ number: VersionNumber, after previous: VersionRecord?, isMarker: Bool, atMilliseconds now: Int64,
    _ terms: VersionTerms
  ) -> VersionRecord? {
    guard !isOff || keeps(previous) else { return nil }
    let following = (previous?.storedAtMilliseconds ?? -1) + 1
    let storedAt = min(
      following - VersionRecord.leadMillisecondsMax > now ? now : max(now, following), HTTPDate.millisecondsMax)
    var record = VersionRecord(number: number, storedAtMilliseconds: terms.original?.storedAtMilliseconds ?? storedAt)
    // While versioning is enabled no write supersedes a version, so a follower's second `null` gets an id.
    let mayBeNull = versioning?.isEnabled != true || terms.original?.isNull == true && previous?.nullNumber == nil
    let isNull = mayBeNull && (versioning == nil || terms.original?.isNull != false)
    (record.isMarker, record.isNull, record.writer) = (isMarker, isNull, terms.writer)
    // A bucket without versioning has no markers for S3.
    record.nullNumber = !record.isNull ? previous?.nullNumber : isMarker && versioning == nil ? nil : number
    guard !isMarker else { return record }
    record.lock = terms.lock
    if record.lock.retention == nil, terms.original == nil, let standard = versioning?.defaultRetention {
      let start = min(now, HTTPDate.millisecondsMax)
      record.lock.retention = .init(standard.mode, untilMilliseconds: start + Int64(standard.days) * 86_400_000)
    }
    return record
  }
}

extension SharedSettings {
  /// The rules that make writes keep versions.
  package var versionRules: [PrefixRule] { rules.filter { $0.keepSeconds != nil || $0.versioning != nil } }
}
