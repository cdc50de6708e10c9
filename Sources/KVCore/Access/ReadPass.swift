import KVHTTP

/// Lets its holder read one value for some time, in the name of a token that stays secret: what a browser fetches by
/// an address alone shows none. docs/http.md specifies it.
package struct ReadPass: Equatable, Sendable {
  /// The parameter of a query that shows one, or asks for one.
  package static let parameter = "pass"
  /// Longer than a film takes.
  package static let lifetimeSeconds = 4 * 60 * 60
  /// As for S3's presigned URLs.
  package static let lifetimeSecondsMax = 7 * 86_400

  /// The key of the value.
  package let key: [UInt8]
  /// The name of the token in whose name it is.
  package let holder: String
  /// When it ends.
  package let until: HTTPDate
  private let code: [UInt8]

  /// Signs a new one. `code` makes an HMAC-SHA-256 of a text.
  package init(
    to key: Key, for holder: String, now: HTTPDate, seconds: Int = lifetimeSeconds, code: ([UInt8]) -> [UInt8]
  ) {
    (self.key, self.holder) = (key.bytes, holder)
    until = HTTPDate(secondsSince1970: now.secondsSince1970 + seconds)
    self.code = code(Self.signed(key.bytes, holder, until))
  }

  /// The one that a request shows, whichever node has signed it; nil if it shows none, or asks for more than the value alone.
  package init?(_ head: HTTPRequestHead) {
    guard head.method == "GET" || head.method == "HEAD", let query = try? HTTPQuery(head.target.query),
      let parameter = query.parameters.first, query.parameters.count == 1, parameter.name == Self.parameter,
      let key = try? head.target.keyBytes()
    else { return nil }
    let words = parameter.value.split(separator: UInt8(ascii: "-"), maxSplits: 2, omittingEmptySubsequences: false)
    guard words.count == 3, let seconds = Int(decimalDigits: String(decoding: words[0], as: UTF8.self)),
      let code = Hexadecimal.bytes(words[1])
    else { return nil }
    (self.key, self.code) = (key, code)
    (holder, until) = (String(decoding: words[2], as: UTF8.self), HTTPDate(secondsSince1970: seconds))
  }

  /// The parameter's value.
  package var text: String { "\(until.secondsSince1970)-\(Hexadecimal.digits(code))-\(holder)" }

  /// What a pass is told that no token has signed. It does not tell which tokens there are.
  package static let unsigned = "the pass is for another key, or its access key is revoked or not known here"

  /// Why it is good for nothing; nil if it is good. `recognises` says whether a code was made of a text for its holder.
  package func flaw(at now: HTTPDate, recognises: (_ code: [UInt8], _ text: [UInt8]) -> Bool) -> String? {
    guard recognises(code, Self.signed(key, holder, until)) else {
      return Self.unsigned
    }
    return now < until ? nil : "the pass was good until \(until.timestamp)"
  }

  /// No request between nodes begins so, and those are signed with the same secret.
  private static func signed(_ key: [UInt8], _ holder: String, _ until: HTTPDate) -> [UInt8] {
    Array("\(parameter)\n\(until.secondsSince1970)\n\(holder)\n".utf8) + key
  }
}
