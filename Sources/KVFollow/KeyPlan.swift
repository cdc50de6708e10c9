import KVCore

/// What a key of the target needs to become that of the source. It only adds versions, and is decided from the two histories alone.
package struct KeyPlan: Equatable, Sendable {
  /// Why a key cannot be made like the source's.
  package enum Obstacle: Equatable, Sendable {
    /// The source's listing lacks the key or its current version.
    case unlisted
    /// A version here is damaged, or too few of its hosts answer.
    case unreadable
    case tooManyVersions
    /// So many versions are missing before one that is here.
    case gap(count: Int)
  }

  /// The source's versions to be added, oldest first.
  package private(set) var additions: [SourceVersion] = []
  /// Whether the key is to be deleted, as the source lists nothing of it.
  package private(set) var deletes = false
  /// A gap leaves the additions possible.
  package private(set) var obstacle: Obstacle?

  /// Versions that were replaced before that time leave no gap: between two runs, the same lifecycle may be quicker here than there.
  /// A second site knows no gaps, and takes a damaged version for a missing one.
  package init(_ histories: Histories, expiredBeforeMilliseconds: Int64? = nil, isSecondSite: Bool = false) {
    obstacle = Self.obstacle(in: histories, toleratesDamage: isSecondSite)
    guard obstacle == nil else { return }
    // Two versions can look alike in a store that counts whole seconds. The older one has come first.
    var present = Dictionary(histories.target.map { ($0.fingerprint, 1) }, uniquingKeysWith: +)
    var gapCount = 0
    for version in histories.source.reversed() {
      guard present[version.fingerprint, default: 0] > 0 else {
        additions.append(version)
        continue
      }
      present[version.fingerprint]? -= 1
      let replacedAt = (additions + [version]).dropFirst().map(\.fingerprint.storedAtMilliseconds)
      (gapCount, additions) = (gapCount + replacedAt.count { $0 >= expiredBeforeMilliseconds ?? .min }, [])
    }
    if gapCount > 0, !isSecondSite { obstacle = .gap(count: gapCount) }
    let (wanted, current) = (histories.source.first, histories.current)
    guard additions.isEmpty, wanted?.fingerprint.ofValue != current?.fingerprint.ofValue else { return }
    // The source has removed versions for good. They stay here.
    if let wanted { additions = [wanted] } else { deletes = true }
  }

  package var writes: Bool { deletes || !additions.isEmpty }

  /// Whether the target has all that the source has.
  package var isDone: Bool { !writes && obstacle == nil }

  private static func obstacle(in histories: Histories, toleratesDamage: Bool) -> Obstacle? {
    if max(histories.source.count, histories.target.count) > Histories.versionsMax { return .tooManyVersions }
    if histories.isSourceAskew { return .unlisted }
    return histories.target.contains { $0.isUndecided || $0.isDamaged && !toleratesDamage } ? .unreadable : nil
  }
}

extension Histories {
  /// The target's current version, which may be a marker.
  package var current: TargetVersion? { target.first(where: \.isCurrent) }

  /// Whether the source's listing does not begin with the one current version.
  var isSourceAskew: Bool { source.first?.isCurrent == false || source.dropFirst().contains(where: \.isCurrent) }

  /// Each value of the source that is here, with its newest copy that no newer value has taken.
  package var pairs: [(source: SourceVersion, target: TargetVersion)] {
    var copies = Dictionary(grouping: target.reversed(), by: \.fingerprint)
    return source.filter { !$0.fingerprint.isMarker }.compactMap { version in
      copies[version.fingerprint]?.popLast().map { (version, $0) }
    }
  }
}

extension Fingerprint {
  /// All deletions are alike to a reader.
  fileprivate var ofValue: Fingerprint? { isMarker ? nil : self }
}
