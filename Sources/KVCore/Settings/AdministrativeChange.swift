import KVHTTP

/// One change to access keys, rules or locks, for the log and the history: its subject, and the states before and
/// after.
package struct AdministrativeChange: Equatable, Sendable {
  /// The client that requested a change. Unknown fields are empty.
  package struct Author: Equatable, Sendable {
    package static let unknown = Author(tokenName: nil, address: nil, host: "")

    package let tokenName: String
    /// The session of a temporary key. It is only logged: the history has no place for it.
    package let sessionName: String
    package let address: String
    /// The host that received the request.
    package let host: String

    package init(tokenName: String?, sessionName: String? = nil, address: String?, host: String) {
      (self.tokenName, self.address, self.host) = (tokenName ?? "", address ?? "", host)
      self.sessionName = sessionName ?? ""
    }
  }

  package static let absent = "none"

  /// The object that changed, such as `key app` or `keep rule of photos/`. Bytes that clients choose are
  /// percent-encoded.
  package let subject: String
  /// The states before and after the change, in characters that are safe for a terminal.
  package let before: String
  package let after: String

  package init(_ subject: String, before: String, after: String) {
    (self.subject, self.before, self.after) = (subject, before, after)
  }

  /// Creates a change whose subject is `what` of a key or a prefix.
  package init(_ what: String, of keys: [UInt8], before: String, after: String) {
    self.init("\(what) of \(String(decoding: PercentCoding.encode(keys), as: UTF8.self))", before: before, after: after)
  }

  /// The log message. Quotes within the states are escaped, so that they cannot end the quoted text.
  package var line: String {
    "changed \(subject) from \"\(before.replacing("\"", with: "\\x22"))\" to \"\(after.replacing("\"", with: "\\x22"))\""
  }
}

extension TokenList {
  /// Returns a change for each access key that was added, removed or modified. No text contains a secret or a hash.
  package func changes(since earlier: TokenList) -> [AdministrativeChange] {
    let byName = { (list: TokenList) in Dictionary(list.tokens.map { ($0.name, $0) }) { first, _ in first } }
    let (old, new) = (byName(earlier), byName(self))
    return Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted().map { name in
      let hasOtherSecret = old[name].flatMap { old in new[name].map { $0.digest != old.digest } } ?? false
      return AdministrativeChange(
        "key \(name)", before: Self.text(old[name]),
        after: Self.text(new[name]) + (hasOtherSecret ? ", a new secret" : ""))
    }
  }

  private static func text(_ token: Token?) -> String {
    guard let token else { return AdministrativeChange.absent }
    return
      "allows \(token.grants)\(token.signingSecret == nil ? "" : ", S3")\(token.until.map { ", until \($0)" } ?? "")"
  }
}

extension SharedSettings {
  /// Returns the differences from `earlier`: one change per access key, one per kind of rule and prefix, one if expiry
  /// was paused or resumed, and one if an unreadable history was discarded.
  package func changes(since earlier: SharedSettings) -> [AdministrativeChange] {
    struct Place: Hashable {
      let prefix: [UInt8]
      let kind: PrefixRule.Kind
    }
    let place = { (rule: PrefixRule) in Place(prefix: rule.prefix, kind: rule.kind) }
    let text = { (rules: [PrefixRule]?) in
      rules?.map(\.recordedText).joined(separator: "; ") ?? AdministrativeChange.absent
    }
    let (old, new) = (Dictionary(grouping: earlier.rules, by: place), Dictionary(grouping: rules, by: place))
    let ofRules = Set(old.keys).union(new.keys).filter { old[$0]?.map(\.effect) != new[$0]?.map(\.effect) }.map {
      AdministrativeChange("\($0.kind.rawValue) rule", of: $0.prefix, before: text(old[$0]), after: text(new[$0]))
    }
    let states = [earlier, self].map { $0.isExpiryPaused ? "paused" : "running" }
    return tokens.changes(since: earlier.tokens) + ofRules.sorted { $0.subject < $1.subject }
      + (states[0] == states[1] ? [] : [AdministrativeChange("all expiry", before: states[0], after: states[1])])
      + discardedHistories(since: earlier)
  }

  private func discardedHistories(since earlier: SharedSettings) -> [AdministrativeChange] {
    guard unreadableHistories.isEmpty, !earlier.unreadableHistories.isEmpty else { return [] }
    let size = Quantity.bytes(earlier.unreadableHistories.joined().count)
    return [AdministrativeChange("unreadable history", before: size, after: AdministrativeChange.absent)]
  }
}
