import KVHTTP

/// What must be the same on all hosts and changes often: access keys, and rules by prefix. The cluster keeps it in one record, of
/// which each host has a copy.
package struct SharedSettings: Equatable, Sendable {
  /// The most rules. Each request without a token is compared with those for public access.
  package static let rulesMax = 4096
  /// The most removals that are remembered, and the bytes of their prefixes. The oldest are forgotten first.
  static let releasedMax = (count: 1024, bytes: 64 << 10)

  /// In the order in which they were made.
  package var tokens = TokenList([])
  /// In the order in which they were made. Of those about origins, the first that fits a request decides.
  package private(set) var rules: [PrefixRule] = []
  /// The policies of buckets as their clients wrote them, by the bucket's name. Only `rules` have an effect.
  package private(set) var policyTexts: [String: [UInt8]] = [:]

  /// The prefixes whose rules for versions were removed. Only such a decision lets versions go: a rule that is merely absent may have
  /// been lost.
  package internal(set) var releasedPrefixes: [[UInt8]] = []

  /// The prefixes whose rules for versions or for following have changed, and may not have reached every host yet.
  package internal(set) var pendingPrefixes: [[UInt8]] = []
  /// Set after a restore, so that the administrator can look at the rules before they delete anything.
  package var isExpiryPaused = false

  package internal(set) var history = SettingsHistory()

  package init() {}

  init(tokens: TokenList, rules: [PrefixRule], policyTexts: [String: [UInt8]]) {
    (self.tokens, self.rules, self.policyTexts) = (tokens, rules, policyTexts)
  }

  package var isEmpty: Bool { tokens.count == 0 && rules.isEmpty && releasedPrefixes.isEmpty }

  /// Whether values or versions go when their time has come.
  package var removesByTime: Bool {
    !releasedPrefixes.isEmpty || rules.contains { [.expiry, .keep].contains($0.kind) }
  }

  /// Removes some rules and adds others at the end. A policy's text goes once the rules of its bucket no longer are what it says.
  package mutating func replaceRules(where isReplaced: (PrefixRule) -> Bool, by added: [PrefixRule]) {
    let removed = rules.filter(isReplaced)
    guard removed != added else { return }
    rules = rules.filter { !isReplaced($0) } + added
    recordRemovals(of: removed, replacedBy: added)
    for rule in removed + added where rule.isOfPolicy {
      policyTexts[String(decoding: rule.prefix.prefix { $0 != HTTPByte.slash }, as: UTF8.self)] = nil
    }
  }

  private mutating func recordRemovals(of removed: [PrefixRule], replacedBy added: [PrefixRule]) {
    for rule in added where rule.keepSeconds != nil { releasedPrefixes.removeAll { $0.starts(with: rule.prefix) } }
    for rule in removed where [.keep, .versioning].contains(rule.kind) {
      let isReplaced = added.contains { $0.kind == rule.kind && $0.prefix == rule.prefix }
      // What was superseded while versioning was suspended may still be there.
      guard !isReplaced || rule.versioning?.isEnabled == false else { continue }
      releasedPrefixes = releasedPrefixes.filter { !$0.starts(with: rule.prefix) } + [rule.prefix]
    }
    while releasedPrefixes.count > Self.releasedMax.count || releasedPrefixes.joined().count > Self.releasedMax.bytes {
      releasedPrefixes.removeFirst()
    }
  }

  /// Marks a prefix as pending if a host with the earlier rules could destroy a version there, store one with another lock, or let clients
  /// write beside a follower. How long a rule keeps versions does not matter: only a host with the latest rules lets them expire.
  /// Returns whether it was marked.
  package mutating func notePending(_ prefix: [UInt8], since earlier: SharedSettings) -> Bool {
    let (old, new) = (earlier.writeRules(of: prefix), writeRules(of: prefix))
    let keeps = { (rules: [PrefixRule]) in rules.contains { $0.keepSeconds != nil } }
    let others = { (rules: [PrefixRule]) in rules.filter { $0.keepSeconds == nil }.map(\.effect) }
    guard keeps(new) && !keeps(old) || others(new) != others(old) else { return false }
    pendingPrefixes = pendingPrefixes.filter { $0 != prefix && !writeRules(of: $0).isEmpty } + [prefix]
    return true
  }

  /// Notes that every host has the rules of `spread`. A prefix whose rules have changed since stays pending.
  package mutating func endPending(_ prefix: [UInt8], of spread: SharedSettings) {
    if writeRules(of: prefix) == spread.writeRules(of: prefix) { pendingPrefixes.removeAll { $0 == prefix } }
  }

  /// The rules of a prefix that decide what a write does.
  private func writeRules(of prefix: [UInt8]) -> [PrefixRule] {
    (versionRules + FollowedPrefixes(rules).rules).filter { $0.prefix == prefix }
  }

  /// What a host needs to read the rules.
  package var neededFeatures: Set<ProtocolLevel.Feature> { Set(rules.compactMap(\.neededFeature)) }

  /// Replaces what a bucket gives to all clients, apart from its ACL. `rules` must be what the text says.
  package mutating func setPolicy(of bucket: String, text: [UInt8]?, rules: [PrefixRule]) {
    let prefix = Array("\(bucket)/".utf8)
    replaceRules(where: { $0.prefix.starts(with: prefix) && $0.isOfPolicy }, by: rules)
    policyTexts[bucket] = rules.isEmpty ? nil : text
  }

  /// Whether no key and no public access of earlier settings has been taken back.
  package func allowsAll(of earlier: SharedSettings) -> Bool {
    self == earlier
      || earlier.tokens.tokens.allSatisfy(tokens.tokens.contains)
        && earlier.rules.allSatisfy { $0.publicAccess == nil || rules.contains($0) }
        && rules.allSatisfy { $0.denial == nil || earlier.rules.contains($0) }
  }

  /// The first few public prefixes in words; nil if there are none.
  package var publicSummary: String? {
    let all = rules.compactMap { rule in
      rule.publicAccess.map {
        "\(PrintableText.escape(rule.prefix).prefix(100)) (\(PrintableText.escape(Array($0.scopeText.utf8))))"
      }
    }
    return all.isEmpty ? nil : (all.prefix(8) + (all.count > 8 ? ["\(all.count - 8) more"] : [])).listed
  }

  /// What the rules allow every client to do with values, or with old versions. What is denied of a value is denied of its versions too.
  package func publicGrants(ofVersions: Bool = false) -> Grants {
    let denials = rules.compactMap { rule in
      rule.denial.flatMap { ofVersions || !$0.isOfVersions ? Grant($0, prefix: rule.prefix) : nil }
    }
    return Grants(
      rules.compactMap { rule in
        guard let access = rule.publicAccess, access.isOfVersions == ofVersions else { return nil }
        return Grant(access, prefix: rule.prefix, except: denials.filter { rule.overlaps($0.prefix) })
      })
  }
}
