import KVHTTP

/// The combined effect of all rules on the versions of one key.
package struct VersionPolicy: Equatable, Sendable {
  /// The minimum time for which a replaced version is kept: the longest time among the matching keep rules.
  package private(set) var keepSeconds: Int?
  package private(set) var versioning: BucketVersioning?
  /// The matching temporary keep rules, which still hold versions after they are closed.
  package private(set) var temporaryKeeps: [TemporaryKeep] = []

  /// Combines the rules that match `key`. Reserved keys are never versioned, whatever the rules' prefixes.
  package init(of key: [UInt8], _ rules: [PrefixRule]) {
    for rule in rules where key.starts(with: rule.prefix) && !Key.isReserved(key) {
      if let seconds = rule.keepSeconds { keepSeconds = max(keepSeconds ?? 0, seconds) }
      if let temporary = rule.temporaryKeep { temporaryKeeps.append(temporary) }
      versioning = rule.versioning ?? versioning
    }
  }

  package var isOff: Bool { keepSeconds == nil && versioning == nil }

  /// Whether a rule keeps some old versions for a time.
  package var holdsOldVersions: Bool { keepSeconds != nil || !temporaryKeeps.isEmpty }

  /// Returns the minimum time for which a version that was replaced at the given time is kept.
  package func keepSeconds(ifReplacedAtMilliseconds time: Int64) -> Int? {
    let held = temporaryKeeps.filter { $0.holdsVersion(replacedAtMilliseconds: time) }.map(\.seconds)
    return (held + [keepSeconds].compactMap(\.self)).max()
  }

  /// Returns whether the current version is kept when it is replaced. A version that has an S3 version ID or a lock is
  /// kept regardless of the rules.
  package func keepsWhenReplaced(_ current: VersionRecord?) -> Bool {
    keepSeconds != nil || versioning?.isEnabled == true || current.map { !$0.isNull || !$0.lock.isEmpty } == true
  }

  /// Returns the record for a write that follows `previous`, or nil if the key is no longer versioned.
  package func record(
    _ number: VersionID, after previous: VersionRecord?, isMarker: Bool, atMilliseconds now: Int64,
    _ terms: VersioningOptions
  ) -> VersionRecord? {
    guard !isOff || keepsWhenReplaced(previous) else { return nil }
    let following = (previous?.storedAtMilliseconds ?? -1) + 1
    let storedAt = min(
      following - VersionRecord.clockSkewMillisecondsMax > now ? now : max(now, following), HTTPDate.millisecondsMax)
    var record = VersionRecord(
      number: number, storedAtMilliseconds: terms.sourceMetadata?.storedAtMilliseconds ?? storedAt)
    // While versioning is enabled, no write supersedes a version, so a follower's second `null` version gets an ID.
    let mayBeNull = versioning?.isEnabled != true || terms.sourceMetadata?.isNull == true && previous?.nullNumber == nil
    let isNull = mayBeNull && (versioning == nil || terms.sourceMetadata?.isNull != false)
    (record.isMarker, record.isNull, record.writer) = (isMarker, isNull, terms.writer)
    // In a bucket without versioning, delete markers are not visible to S3.
    record.nullNumber = !record.isNull ? previous?.nullNumber : isMarker && versioning == nil ? nil : number
    guard !isMarker else { return record }
    record.lock = terms.lock
    if record.lock.retention == nil, terms.sourceMetadata == nil, let standard = versioning?.defaultRetention {
      let start = min(now, HTTPDate.millisecondsMax)
      record.lock.retention = .init(standard.mode, untilMilliseconds: start + Int64(standard.days) * 86_400_000)
    }
    return record
  }
}

extension SharedSettings {
  /// The rules that make writes keep versions, or that still hold some.
  package var versionRules: [PrefixRule] { rules.filter { $0.holdsOldVersions || $0.versioning != nil } }
}
