import KVCore
import KVS3

/// The changes by which a follower makes a bucket's settings follow the source's.
///
/// An attacker at the source must not be able to open the copy or to let it expire. So a follower only closes access,
/// removes expiry and enables versioning, and it removes only settings that it has copied.
package struct SettingsUpkeep: Equatable, Sendable {
  /// One request to the target.
  package enum Change: Equatable, Sendable {
    case put(BucketSettings.Kind, document: [UInt8])
    case delete(BucketSettings.Kind)
    /// Removes the public rules of a prefix except that of a canned ACL, which never makes another key public.
    case close(prefix: [UInt8])
  }

  package private(set) var changes: [Change] = []
  /// The settings that count as copied once the changes are made, in addition to the earlier ones.
  package private(set) var newlyCopied: [String] = []

  /// Plans the changes. `copied` has the `BucketSettings.lines` of the settings that came from the source.
  package init(source: BucketSettings, target: BucketSettings, copied: Set<String>) {
    if source.versioning?.isEnabled == true, target.versioning?.isEnabled == false,
      let document = source.settings[.versioning]?.document
    {
      changes.append(.put(.versioning, document: document))
    }
    let known = Set(BucketSettings.Kind.allCases).subtracting(source.unknownKinds).subtracting(target.unknownKinds)
    if known.contains(.policy), let present = target.settings[.policy] {
      closeAccess(wanted: source.settings[.policy], present) { copied.contains(BucketSettings.line(.policy, $0)) }
    }
    if known.contains(.lifecycle), let present = target.settings[.lifecycle] {
      let dropped = copied.subtracting(source.lines(of: [.lifecycle]))
      removeExpiry(from: present) { dropped.contains(BucketSettings.line(.lifecycle, $0)) }
    }
  }

  private mutating func closeAccess(
    wanted: BucketSettings.Setting?, _ present: BucketSettings.Setting, isCopied: (PrefixRule) -> Bool
  ) {
    let wantedRules = wanted?.rules ?? []
    let open = present.rules.filter { $0.publicAccess != nil }
    let closed = open.filter { !Self.policy(wantedRules, allowsAllOf: $0, under: present.rules) }
    guard closed.contains(where: isCopied) else { return }
    let isNarrower = wantedRules.allSatisfy {
      $0.publicAccess == nil || Self.policy(present.rules, allowsAllOf: $0, under: wantedRules)
    }
    // A denial may also restrict public rules outside the policy, so none may be lost.
    let keepsDenials = present.rules.allSatisfy { $0.denial == nil || wantedRules.contains($0) }
    if let wanted, isNarrower, keepsDenials, present.rules.allSatisfy(isCopied) {
      changes.append(.put(.policy, document: wanted.document))
      newlyCopied = wanted.rules.map { BucketSettings.line(.policy, $0) }
      return
    }
    if closed == present.rules, closed.allSatisfy(isCopied) { return changes.append(.delete(.policy)) }
    for prefix in Set(closed.map(\.prefix)).sorted(by: { $0.lexicographicallyPrecedes($1) })
    where open.allSatisfy({ $0.prefix != prefix || isCopied($0) }) {
      changes.append(.close(prefix: prefix))
    }
  }

  /// Returns whether a policy certainly allows everything that `rule` allows as part of `own`, another policy.
  private static func policy(_ rules: [PrefixRule], allowsAllOf rule: PrefixRule, under own: [PrefixRule]) -> Bool {
    guard let access = rule.publicAccess,
      rules.allSatisfy({ $0.denial == nil || !$0.overlaps(rule.prefix) || own.contains($0) })
    else { return false }
    let granted = rules.compactMap { wider -> Set<Permission>? in
      guard let other = wider.publicAccess, other.appliesToOldVersions == access.appliesToOldVersions else {
        return nil
      }
      let covers =
        other.pattern == nil
        ? rule.prefix.starts(with: wider.prefix) : rule.prefix == wider.prefix && access.pattern == other.pattern
      return covers ? other.permissions : nil
    }
    return access.permissions.isSubset(of: granted.joined())
  }

  private mutating func removeExpiry(from present: BucketSettings.Setting, where isDropped: (PrefixRule) -> Bool) {
    let kept = present.entries.filter { !$0.rules.contains(where: isDropped) }
    guard kept.count < present.entries.count else { return }
    let root = XMLElement(name: "LifecycleConfiguration", children: kept.map(\.element))
    changes.append(kept.isEmpty ? .delete(.lifecycle) : .put(.lifecycle, document: XMLWriter.document(root)))
  }
}

extension BucketSettings {
  /// Describes the settings of the given kinds, a line for each effect.
  package func lines(of kinds: [Kind] = Kind.allCases) -> [String] {
    kinds.flatMap { kind in (settings[kind]?.effects ?? []).map { "\(kind.displayName): \($0)" } }
  }

  /// Returns the prefixes of the policy's public rules that came from the source and that open keys below `prefix`. If
  /// `copied` is nil, any rule may have come from the source.
  package func copiedPublicPrefixes(overlapping prefix: [UInt8], copied: Set<String>?) -> [[UInt8]] {
    let open = settings[.policy]?.rules.filter { $0.publicAccess != nil && $0.overlaps(prefix) } ?? []
    return open.filter { copied?.contains(Self.line(.policy, $0)) ?? true }.map(\.prefix)
  }

  fileprivate static func line(_ kind: Kind, _ rule: PrefixRule) -> String {
    "\(kind.displayName): \(effect(of: rule))"
  }

  /// Describes how the target's settings of the given kinds differ from these, a line for each effect.
  package func differences(at target: BucketSettings, in kinds: [Kind] = Kind.allCases) -> [String] {
    let known = kinds.filter { !unknownKinds.contains($0) && !target.unknownKinds.contains($0) }
    let (theirs, ours) = (lines(of: known), target.lines(of: known))
    let (theirSet, ourSet) = (Set(theirs), Set(ours))
    return ours.filter { !theirSet.contains($0) }.map { "differs: only here: \($0)" }
      + theirs.filter { !ourSet.contains($0) }.map { "differs: only at the source: \($0)" }
      + target.lines(of: kinds.filter(unknownKinds.contains)).map { "differs: cannot be read at the source: \($0)" }
  }
}
