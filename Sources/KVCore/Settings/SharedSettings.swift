import KVHTTP

/// The settings that must be identical on all hosts and that change often: access keys, and rules by prefix. The
/// cluster stores them in one record, of which each host keeps a copy.
package struct SharedSettings: Equatable, Sendable {
  /// The maximum number of rules. Each request without an access key is checked against the public-access rules.
  package static let rulesMax = 4096
  /// Limits the number and total size of `releasedPrefixes`. The oldest are dropped first.
  static let releasedPrefixesMax = (count: 1024, bytes: 64 << 10)

  /// The access keys, in order of creation.
  package var tokens = TokenList([])
  /// The rules, in order of creation. Among origin rules, the first that matches a request applies.
  package private(set) var rules: [PrefixRule] = []
  /// The policies of buckets as their clients wrote them, by the bucket's name. Only `rules` have an effect.
  package private(set) var policyTexts: [String: [UInt8]] = [:]

  /// The prefixes whose version rules were explicitly removed. Only such a recorded removal allows old versions to be
  /// deleted, because a rule that is merely absent may have been lost.
  package internal(set) var releasedPrefixes: [[UInt8]] = []

  /// The prefixes whose rules for versions or for following have changed, and may not have reached every host yet.
  package internal(set) var pendingPrefixes: [[UInt8]] = []
  /// Set after a restore, so that the administrator can review the rules before they delete anything.
  package var isExpiryPaused = false
  /// When a host was last restored from a backup, in milliseconds since 1970. Followers pause when it changes.
  package var restoredAtMilliseconds: Int64?

  package internal(set) var history = SettingsHistory()
  /// The bytes of earlier histories that could not be read. They are kept until the administrator discards them.
  package var unreadableHistories: [[UInt8]] = []

  package init() {}

  init(tokens: TokenList, rules: [PrefixRule], policyTexts: [String: [UInt8]]) {
    (self.tokens, self.rules, self.policyTexts) = (tokens, rules, policyTexts)
  }

  package var isEmpty: Bool { tokens.count == 0 && rules.isEmpty && releasedPrefixes.isEmpty }

  /// Whether any values or old versions are removed by expiry.
  package var hasTimeBasedRemoval: Bool {
    !releasedPrefixes.isEmpty || rules.contains { $0.kind == .expiry || $0.holdsOldVersions }
  }

  /// Removes the matching rules and appends `added`. A bucket's policy text is discarded if the rules that it describes
  /// change.
  package mutating func replaceRules(where isReplaced: (PrefixRule) -> Bool, by added: [PrefixRule]) {
    let removed = rules.filter(isReplaced)
    guard removed != added else { return }
    rules = rules.filter { !isReplaced($0) } + added
    recordRemovals(of: removed, replacedBy: added)
    for rule in removed + added where rule.isFromBucketPolicy {
      policyTexts[String(decoding: rule.prefix.prefix { $0 != HTTPByte.slash }, as: UTF8.self)] = nil
    }
  }

  private mutating func recordRemovals(of removed: [PrefixRule], replacedBy added: [PrefixRule]) {
    for rule in added where rule.kind == .keep { releasedPrefixes.removeAll { $0.starts(with: rule.prefix) } }
    for rule in removed where rule.holdsOldVersions || rule.kind == .versioning {
      let isReplaced = added.contains { $0.kind == rule.kind && $0.prefix == rule.prefix }
      // Suspended versioning releases the prefix too, because superseded versions may still be stored.
      guard !isReplaced || rule.versioning?.isEnabled == false else { continue }
      releasedPrefixes = releasedPrefixes.filter { !$0.starts(with: rule.prefix) } + [rule.prefix]
    }
    while releasedPrefixes.count > Self.releasedPrefixesMax.count
      || releasedPrefixes.joined().count > Self.releasedPrefixesMax.bytes
    {
      releasedPrefixes.removeFirst()
    }
  }

  /// Marks a prefix as pending if a host that still has the earlier rules could destroy a version there, store one with
  /// a different lock, or let clients write alongside a follower. A changed keep time does not count, because only a
  /// host with the latest rules expires versions. Returns whether the prefix was marked.
  package mutating func markPendingIfNeeded(_ prefix: [UInt8], since earlier: SharedSettings) -> Bool {
    let (old, new) = (earlier.rulesAffectingWrites(of: prefix), rulesAffectingWrites(of: prefix))
    let keeps = { (rules: [PrefixRule]) in rules.contains { $0.keepSeconds != nil } }
    let others = { (rules: [PrefixRule]) in rules.filter { !$0.holdsOldVersions }.map(\.effect) }
    guard keeps(new) && !keeps(old) || others(new) != others(old) else { return false }
    pendingPrefixes = pendingPrefixes.filter { $0 != prefix && !rulesAffectingWrites(of: $0).isEmpty } + [prefix]
    return true
  }

  /// Records that every host has the rules of `spread`. The prefix stays pending if its rules have changed since then.
  package mutating func endPending(_ prefix: [UInt8], of spread: SharedSettings) {
    if rulesAffectingWrites(of: prefix) == spread.rulesAffectingWrites(of: prefix) {
      pendingPrefixes.removeAll { $0 == prefix }
    }
  }

  /// Returns the rules of a prefix that affect writes.
  private func rulesAffectingWrites(of prefix: [UInt8]) -> [PrefixRule] {
    (versionRules + FollowedPrefixes(rules).rules).filter { $0.prefix == prefix }
  }

  /// Replaces a bucket's policy, leaving its ACL unchanged. `rules` must be equivalent to `text`.
  package mutating func setPolicy(of bucket: String, text: [UInt8]?, rules: [PrefixRule]) {
    let prefix = Array("\(bucket)/".utf8)
    replaceRules(where: { $0.prefix.starts(with: prefix) && $0.isFromBucketPolicy }, by: rules)
    policyTexts[bucket] = rules.isEmpty ? nil : text
  }

  /// Returns whether every access key and all public access of `earlier` are still in effect.
  package func allowsAll(of earlier: SharedSettings) -> Bool {
    if self == earlier { return true }
    let scopes = { (settings: SharedSettings, access: (PrefixRule) -> PublicAccess?) in
      Set(settings.rules.compactMap { rule in access(rule).map { PublicScope(prefix: rule.prefix, access: $0) } })
    }
    let tokensByName = Dictionary(tokens.tokens.map { ($0.name, $0) }) { first, _ in first }
    return earlier.tokens.tokens.allSatisfy { tokensByName[$0.name] == $0 }
      && scopes(earlier, \.publicAccess).isSubset(of: scopes(self, \.publicAccess))
      && scopes(self, \.denial).isSubset(of: scopes(earlier, \.denial))
  }

  private struct PublicScope: Hashable {
    let prefix: [UInt8]
    let access: PublicAccess
  }

  /// A description of the first few public prefixes; nil if there are none.
  package var publicSummary: String? {
    let all = rules.compactMap { rule in
      rule.publicAccess.map {
        let scope = PrintableText.truncated(PrintableText.escape(Array($0.scopeText.utf8)), bytesMax: 200)
        return "\(PrintableText.escape(rule.prefix).prefix(bytesMax: 100)) (\(scope))"
      }
    }
    return all.isEmpty ? nil : (all.prefix(8) + (all.count > 8 ? ["\(all.count - 8) more"] : [])).listed
  }

  /// Returns the permissions that the rules grant every client for current values, or for old versions. A denial for a
  /// value also applies to its versions.
  package func publicGrants(ofVersions: Bool = false) -> Grants {
    let denials = rules.compactMap { rule in
      rule.denial.flatMap { ofVersions || !$0.appliesToOldVersions ? Grant($0, prefix: rule.prefix) : nil }
    }
    let grants = rules.compactMap { rule in
      rule.publicAccess.flatMap { $0.appliesToOldVersions == ofVersions ? Grant($0, prefix: rule.prefix) : nil }
    }
    return Grants(grants, except: denials)
  }
}
