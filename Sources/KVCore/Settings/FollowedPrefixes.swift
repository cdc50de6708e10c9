import KVHTTP

/// The prefixes that follow other stores.
package struct FollowedPrefixes: Equatable, Sendable {
  package let rules: [PrefixRule]

  package init(_ rules: [PrefixRule]) { self.rules = rules.filter { $0.following != nil } }

  /// The prefixes that follow another store permanently, rather than for an import.
  package var secondSites: [(prefix: [UInt8], source: String, sinceMilliseconds: Int64)] {
    rules.compactMap { rule in
      rule.following.flatMap { following in following.sinceMilliseconds.map { (rule.prefix, following.source, $0) } }
    }
  }

  package func contains(_ key: [UInt8]) -> Bool { rules.contains { key.starts(with: $0.prefix) } }

  /// Returns the reason why a client may not change a key, or nil if it may. A follower is recognised by its access key
  /// and by `Original.field`.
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
