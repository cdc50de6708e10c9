import KVHTTP

/// What a client asks about access keys and rules. docs/http.md specifies it.
package enum SettingsRequest: Equatable, Sendable {
  case listTokens
  /// The body is the token's line.
  case addToken
  case revokeToken(name: String)
  case listRules
  /// Each effect replaces that of its kind.
  case setRules(prefix: [UInt8], [PrefixRule.Effect])
  case removeRules(prefix: [UInt8], Set<PrefixRule.Kind>)

  /// Ends the pause of expiry that follows a restore.
  case resumeExpiry
  /// The latest changes of both.
  case listChanges
  /// The list of rules, after a new look at the report of that prefix's follower.
  case readReport(prefix: [UInt8])
  case report(prefix: [UInt8], FollowerReport)

  /// Whether this host answers it from its own copy of the settings.
  package var isListing: Bool { [.listTokens, .listRules, .listChanges].contains(self) }

  /// The request in one word.
  package var name: String {
    switch self {
    case .listTokens, .addToken, .revokeToken: "TOKENS"
    case .listRules, .setRules, .removeRules, .resumeExpiry, .readReport, .report: "RULES"
    case .listChanges: "CHANGES"
    }
  }

  /// Nil for the list of rules, of which each client sees its part.
  var need: Need? {
    switch self {
    case .listTokens, .addToken, .revokeToken, .resumeExpiry, .listChanges: Need(.manage)
    case .listRules: nil
    case .setRules(let prefix, _), .removeRules(let prefix, _), .readReport(let prefix), .report(let prefix, _):
      Need(.manage, keys: prefix)
    }
  }
}

/// The changes that such requests make.
extension SharedSettings {
  /// Adding the same token again changes nothing, so that a request can be repeated.
  package mutating func add(_ token: Token) throws(Failure) {
    if tokens.tokens.contains(token) { return }
    guard tokens.token(named: token.name) == nil else {
      throw Failure(
        .conflict, "TOKENS: there is an access key named \(token.name) already; revoke it, or choose another name")
    }
    guard tokens.token(digest: token.digest) == nil else {
      throw Failure(.conflict, "TOKENS: another access key has the same secret; each needs its own")
    }
    guard tokens.count < TokenList.countMax else {
      throw Failure(
        .conflict, "TOKENS: the cluster has \(TokenList.countMax) access keys, which is the limit; revoke one")
    }
    tokens = TokenList(tokens.tokens + [token])
  }

  /// False if there is no such token.
  package mutating func revoke(_ name: String) -> Bool {
    guard let token = tokens.token(named: name) else { return false }
    tokens = TokenList(tokens.tokens.filter { $0 != token })
    return true
  }

  /// Replaces the rules of the same kind and prefix. Those for some tags or sizes only are about other values, and stay.
  package mutating func set(_ effect: PrefixRule.Effect, for prefix: [UInt8]) {
    var rule = PrefixRule(prefix: prefix, effect)
    let isReplaced = { [kind = rule.kind] (other: PrefixRule) in
      other.prefix == prefix && other.kind == kind && other.expiry.map { $0.moment != nil && !$0.isFiltered } ?? true
    }
    // What a client of S3 has said besides stays true.
    if var expiry = rule.expiry, let earlier = rules.first(where: isReplaced) {
      expiry.uploadSeconds = earlier.expiry.flatMap { $0.isEnabled ? $0.uploadSeconds : nil }
      if let kept = earlier.expiry, kept.isEnabled {
        (expiry.oldVersionSeconds, expiry.newerVersionCount) = (kept.oldVersionSeconds, kept.newerVersionCount)
      }
      (rule.name, rule.effect) = (earlier.name, .expiry(expiry))
    }
    replaceRules(where: isReplaced, by: [rule])
  }

  /// False if there are no such rules.
  package mutating func remove(_ kinds: Set<PrefixRule.Kind>, of prefix: [UInt8]) -> Bool {
    let isRemoved = { (rule: PrefixRule) in rule.prefix == prefix && kinds.contains(rule.kind) }
    let removed = rules.filter(isRemoved)
    replaceRules(where: isRemoved, by: [])
    guard removed.contains(where: { $0.publicAccess != nil }) else { return !removed.isEmpty }
    // A denial goes only with the last rule that it takes from, so that no removal opens a key.
    let opened = rules.filter { $0.publicAccess != nil }
    replaceRules(
      where: { rule in rule.denial != nil && rule.overlaps(prefix) && !opened.contains { $0.overlaps(rule.prefix) } },
      by: [])
    return true
  }
}
