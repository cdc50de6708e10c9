import KVHTTP

/// A signed pass in a URL that allows reading one value for a limited time on behalf of an access key, without
/// revealing the access key. Browsers need it because they send no access key when they fetch a plain URL. docs/http.md
/// specifies the format.
package struct ReadPass: Equatable, Sendable {
  /// The name of the query parameter that presents or requests a pass.
  package static let parameter = "pass"
  /// The default lifetime, which is long enough to stream a film.
  package static let lifetimeSeconds = 4 * 60 * 60
  /// The maximum lifetime, which equals that of S3's presigned URLs.
  package static let lifetimeSecondsMax = 7 * 86_400

  /// The key of the value.
  package let key: [UInt8]
  /// The name of the access key on whose behalf the pass was issued.
  package let accessKeyName: String
  /// The time at which the pass expires.
  package let until: HTTPDate
  private let authenticationCode: [UInt8]

  /// Creates and signs a pass. `authenticationCode` must return the HMAC-SHA-256 of its argument.
  package init(
    to key: Key, for holder: String, now: HTTPDate, seconds: Int = lifetimeSeconds,
    authenticationCode: ([UInt8]) -> [UInt8]
  ) {
    (self.key, self.accessKeyName) = (key.bytes, holder)
    until = HTTPDate(secondsSince1970: now.secondsSince1970 + seconds)
    self.authenticationCode = authenticationCode(Self.textToSign(key.bytes, holder, until))
  }

  /// Parses the pass in a request without verifying its signature. Returns nil if the request has no pass, or asks for
  /// anything other than a plain read of the value.
  package init?(_ head: HTTPRequestHead) {
    guard head.method == "GET" || head.method == "HEAD", let query = try? HTTPQuery(head.target.query),
      let parameter = query.parameters.first, query.parameters.count == 1, parameter.name == Self.parameter,
      let key = try? head.target.keyBytes()
    else { return nil }
    let words = parameter.value.split(separator: UInt8(ascii: "-"), maxSplits: 2, omittingEmptySubsequences: false)
    guard words.count == 3, let seconds = Int(decimalDigits: String(decoding: words[0], as: UTF8.self)),
      let code = Hexadecimal.bytes(words[1])
    else { return nil }
    (self.key, self.authenticationCode) = (key, code)
    (accessKeyName, until) = (String(decoding: words[2], as: UTF8.self), HTTPDate(secondsSince1970: seconds))
  }

  /// The value of the query parameter, percent-encoded.
  package var text: String {
    let name = String(decoding: PercentCoding.encode(component: accessKeyName.utf8), as: UTF8.self)
    return "\(until.secondsSince1970)-\(Hexadecimal.digits(authenticationCode))-\(name)"
  }

  /// The error message for a pass with an invalid signature. The message does not reveal which access keys exist.
  package static let invalidSignatureMessage =
    "the pass is for another key, or its access key is revoked or not known here"

  /// Returns the reason why the pass is invalid, or nil if it is valid. `recognises` must return whether
  /// `code` is the signature of `text` for the pass's holder.
  package func rejectionReason(at now: HTTPDate, recognises: (_ code: [UInt8], _ text: [UInt8]) -> Bool) -> String? {
    guard recognises(authenticationCode, Self.textToSign(key, accessKeyName, until)) else {
      return Self.invalidSignatureMessage
    }
    return now < until ? nil : "the pass was good until \(until.timestamp)"
  }

  /// Returns the text to sign. Requests between nodes are signed with the same secret, but their text never begins like
  /// this one.
  private static func textToSign(_ key: [UInt8], _ holder: String, _ until: HTTPDate) -> [UInt8] {
    Array("\(parameter)\n\(until.secondsSince1970)\n\(holder)\n".utf8) + key
  }
}
