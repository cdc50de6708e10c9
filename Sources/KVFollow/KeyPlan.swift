import KVCore

/// The writes that make a key in the target match the source. A plan only adds versions, and depends only on the key's
/// two histories.
package struct KeyPlan: Equatable, Sendable {
  /// The reason why a key cannot be made to match the source.
  package enum Obstacle: Equatable, Sendable {
    /// The source's listing lacks the key or its current version.
    case unlisted
    /// A version in the target is damaged, or too few of its owners respond.
    case unreadable
    case tooManyVersions
    /// The target lacks `count` versions that are older than one that it has.
    case gap(count: Int)
  }

  /// The source's versions to add, oldest first.
  package private(set) var additions: [SourceVersion] = []
  /// Whether the key is to be deleted, because the source lists no version of it.
  package private(set) var deletes = false
  /// The source's versions that the target lacks, and that are older than one that it has. Oldest first.
  package private(set) var gaps: [SourceVersion] = []
  /// Whether the plan deletes the key, or replaces its value by one that is not newer, as after a restore of the
  /// source.
  package private(set) var goesBackInTime = false
  /// The reason why the key cannot fully match the source, if any. A gap does not prevent the additions.
  package private(set) var obstacle: Obstacle?

  /// Creates the plan. Missing versions that were replaced before `expiredBeforeMilliseconds` are not a gap, because
  /// between two runs the same lifecycle rule may act sooner in the target than in the source. At a second site a gap
  /// is no obstacle, and it treats a damaged version as missing.
  package init(_ histories: KeyVersions, expiredBeforeMilliseconds: Int64? = nil, isSecondSite: Bool = false) {
    obstacle = Self.obstacle(in: histories, toleratesDamage: isSecondSite)
    guard obstacle == nil else { return }
    // Two versions can have the same fingerprint in a store that keeps whole seconds. The older one was copied first.
    var present = Dictionary(histories.target.map { ($0.fingerprint, 1) }, uniquingKeysWith: +)
    for version in histories.source.reversed() {
      guard present[version.fingerprint, default: 0] > 0 else {
        additions.append(version)
        continue
      }
      present[version.fingerprint]? -= 1
      let replacedAt = (additions + [version]).dropFirst().map(\.fingerprint.storedAtMilliseconds)
      gaps += zip(additions, replacedAt).filter { $1 >= expiredBeforeMilliseconds ?? .min }.map(\.0)
      additions = []
    }
    if !gaps.isEmpty, !isSecondSite { obstacle = .gap(count: gaps.count) }
    let (wanted, current) = (histories.source.first, histories.current)
    if additions.isEmpty, wanted?.fingerprint.ofValue != current?.fingerprint.ofValue {
      // The source has permanently removed versions. They stay in the target, and the source's current state is added
      // on top.
      if let wanted { additions = [wanted] } else { deletes = true }
    }
    let currentTime = current?.fingerprint.storedAtMilliseconds ?? .min
    goesBackInTime = deletes || additions.contains { $0.fingerprint.storedAtMilliseconds <= currentTime }
  }

  package var writes: Bool { deletes || !additions.isEmpty }

  /// Whether the target has everything that the source has.
  package var isDone: Bool { !writes && obstacle == nil }

  private static func obstacle(in histories: KeyVersions, toleratesDamage: Bool) -> Obstacle? {
    if max(histories.source.count, histories.target.count) > KeyVersions.versionsMax { return .tooManyVersions }
    if histories.source.isInconsistent { return .unlisted }
    return histories.target.contains { $0.isUndecided || $0.isDamaged && !toleratesDamage } ? .unreadable : nil
  }
}

extension KeyVersions {
  /// The target's current version, which may be a delete marker.
  package var current: TargetVersion? { target.first(where: \.isCurrent) }

  /// The source's values that the target has, each paired with its newest copy that is not already paired with a newer
  /// value.
  package var pairs: [(source: SourceVersion, target: TargetVersion)] {
    var copies = Dictionary(grouping: target.reversed(), by: \.fingerprint)
    return source.filter { !$0.fingerprint.isMarker }.compactMap { version in
      copies[version.fingerprint]?.popLast().map { (version, $0) }
    }
  }
}

extension Fingerprint {
  /// The fingerprint of a value; nil for a delete marker, since all deletions look the same to a reader.
  fileprivate var ofValue: Fingerprint? { isMarker ? nil : self }
}
