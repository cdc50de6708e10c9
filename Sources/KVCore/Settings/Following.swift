import KVHTTP

/// The rule that a prefix is filled from another store. Only the follower writes there, and nothing there expires.
package struct Following: Equatable, Sendable {
  static let sourceBytesMax = 300

  /// The address of the other store. It is only shown: a node opens no connection to it.
  package let source: String
  /// The follower's access key; nil if it has none.
  package var tokenName: String?
  /// Since when this is a second site, in milliseconds since 1970; nil for an import. It ties a `FollowerReport` to its rule.
  package var sinceMilliseconds: Int64?

  package init(source: String, tokenName: String? = nil, sinceMilliseconds: Int64? = nil) {
    (self.source, self.tokenName, self.sinceMilliseconds) = (source, tokenName, sinceMilliseconds)
  }

  /// The same for a second site, as a client asks for it. The cluster sets the time.
  package var forGood: Following { Following(source: source, sinceMilliseconds: 0) }

  /// The rule that a client's request comes to. A second site that keeps its source keeps its report.
  package func granted(to tokenName: String?, after earlier: Following?, atMilliseconds now: Int64) -> Following {
    let since = earlier?.source == source ? earlier?.sinceMilliseconds : nil
    return Following(
      source: source, tokenName: tokenName, sinceMilliseconds: sinceMilliseconds.map { _ in since ?? now })
  }

  package init(parsing text: String) throws(SettingError) {
    guard (1...Self.sourceBytesMax).contains(text.utf8.count), text.utf8.allSatisfy(HTTPByte.isVisible)
    else { throw SettingError(expected: "the address of another store, such as https://minio:9000") }
    self.init(source: text)
  }
}

/// The prefixes that follow other stores.
package struct FollowedPrefixes: Equatable, Sendable {
  package let rules: [PrefixRule]

  package init(_ rules: [PrefixRule]) { self.rules = rules.filter { $0.following != nil } }

  /// The prefixes that follow for good.
  package var secondSites: [(prefix: [UInt8], source: String, sinceMilliseconds: Int64)] {
    rules.compactMap { rule in
      rule.following.flatMap { following in following.sinceMilliseconds.map { (rule.prefix, following.source, $0) } }
    }
  }

  package func contains(_ key: [UInt8]) -> Bool { rules.contains { key.starts(with: $0.prefix) } }

  /// Why a client may not change a key; nil if it may. A follower is known by its access key, and by `Original.field`.
  package func refusal(
    ofChanging key: [UInt8], by tokenName: String?, isFollower: Bool, about subject: @autoclosure () -> String
  ) -> Failure? {
    let others = rules.filter { key.starts(with: $0.prefix) && !(isFollower && $0.following?.tokenName == tokenName) }
    if let rule = others.first, let source = rule.following?.source {
      let reason = "\(PrintableText.escape(rule.prefix)) follows \(source), so only kvctl follow writes there"
      return Failure(.forbidden, "\(subject()): \(reason); kvctl unfollow ends that")
    }
    guard isFollower, !contains(key) else { return nil }
    return Failure(.conflict, "\(subject()): the key follows no other store any more (kvctl history); nothing was done")
  }
}

extension PrefixRule {
  package var following: Following? { if case .following(let following) = effect { following } else { nil } }
}
