import KVHTTP

/// A client's request to list or change access keys and rules. docs/http.md specifies it.
package enum SettingsRequest: Equatable, Sendable {
  case listTokens
  /// Adds an access key, whose line (see `Token.line`) is the request's body.
  case addToken
  case revokeToken(name: String)
  /// Asks for the client's own name, and for the settings of a client that reaches the node as `host`.
  case describeClient(host: PeerAddress.Host?)
  case listRules
  /// Sets rules for a prefix. Each effect replaces the existing rule of its kind.
  case setRules(prefix: [UInt8], [PrefixRule.Effect])
  /// Removes rules of a prefix. With `keepsACL`, the public rule of a bucket's canned ACL stays.
  case removeRules(prefix: [UInt8], Set<PrefixRule.Kind>, keepsACL: Bool = false)

  /// Ends the pause of expiry that follows a restore.
  case resumeExpiry
  /// Lists the most recent changes to access keys and rules.
  case listChanges
  /// Discards the histories that were set aside because they could not be read.
  case discardUnreadableHistory
  /// Rereads the report of the prefix's follower, and then lists the rules.
  case readReport(prefix: [UInt8])
  case report(prefix: [UInt8], FollowerReport)

  /// Whether a host answers the request from its own copy of the settings.
  package var isListing: Bool { [.listTokens, .listRules, .listChanges].contains(self) }

  /// The name of the request, as one word.
  package var name: String {
    switch self {
    case .listTokens, .addToken, .revokeToken: "TOKENS"
    case .listRules, .setRules, .removeRules, .resumeExpiry, .readReport, .report: "RULES"
    case .listChanges, .discardUnreadableHistory: "CHANGES"
    case .describeClient: "CLIENT"
    }
  }

  /// The required authorization. Nil for the requests that show each client only what it may see.
  var requiredPermission: RequiredPermission? {
    switch self {
    case .listTokens, .addToken, .revokeToken, .resumeExpiry, .listChanges, .discardUnreadableHistory:
      RequiredPermission(.manage)
    case .listRules, .describeClient: nil
    case .setRules(let prefix, _), .removeRules(let prefix, _, _), .readReport(let prefix), .report(let prefix, _):
      RequiredPermission(.manage, keyOrPrefix: prefix)
    }
  }
}

/// Applies the changes that a `SettingsRequest` asks for.
extension SharedSettings {
  /// Adds an access key. Adding an identical one again changes nothing, so that a request can be retried.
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

  /// Removes the named access key. Returns false if there is none.
  package mutating func revoke(_ name: String) -> Bool {
    guard let token = tokens.token(named: name) else { return false }
    tokens = TokenList(tokens.tokens.filter { $0 != token })
    return true
  }

  /// Replaces the rules of the same kind and prefix. Expiry rules that filter by tag or size apply to other values, and
  /// are kept.
  package mutating func set(_ effect: PrefixRule.Effect, for prefix: [UInt8]) {
    var rule = PrefixRule(prefix: prefix, effect)
    let isReplaced = { [kind = rule.kind] (other: PrefixRule) in
      other.prefix == prefix && other.kind == kind && other.expiry.map { $0.moment != nil && !$0.isFiltered } ?? true
    }
    // Preserves the settings for uploads and old versions that an S3 client put in the earlier rule.
    if var expiry = rule.expiry, let earlier = rules.first(where: isReplaced) {
      expiry.uploadSeconds = earlier.expiry.flatMap { $0.isEnabled ? $0.uploadSeconds : nil }
      if let kept = earlier.expiry, kept.isEnabled {
        (expiry.oldVersionSeconds, expiry.newerVersionCount) = (kept.oldVersionSeconds, kept.newerVersionCount)
      }
      (rule.name, rule.effect) = (earlier.name, .expiry(expiry))
    }
    replaceRules(where: isReplaced, by: [rule])
  }

  /// Removes the prefix's rules of the given kinds. Returns false if there are none.
  package mutating func remove(_ kinds: Set<PrefixRule.Kind>, of prefix: [UInt8], keepsACL: Bool = false) -> Bool {
    let isRemoved = { (rule: PrefixRule) in
      rule.prefix == prefix && kinds.contains(rule.kind) && !(keepsACL && rule.publicAccess?.isFromCannedACL == true)
    }
    let removed = rules.filter(isRemoved)
    replaceRules(where: isRemoved, by: [])
    guard removed.contains(where: { $0.publicAccess != nil }) else { return !removed.isEmpty }
    // A denial is removed only with the last public rule that it restricts, so that no removal makes a key public.
    let opened = rules.filter { $0.publicAccess != nil }
    replaceRules(
      where: { rule in rule.denial != nil && rule.overlaps(prefix) && !opened.contains { $0.overlaps(rule.prefix) } },
      by: [])
    return true
  }
}
