import KVHTTP

/// The proof of identity that a request presents. Each connection keeps its latest credential, so the type is kept
/// small.
package indirect enum Credential: Sendable, Equatable {
  /// The request presents no credential.
  case none
  /// The text of an access key, and the user name if one was sent with it.
  case token(String, name: String? = nil)
  /// A signed pass that was issued to the holder of an access key for reading one value.
  case pass(ReadPass)
  /// A credential that cannot be parsed, with the reason.
  case unusable(reason: String)

  /// The values of WWW-Authenticate, which list the accepted schemes for a client without a credential (RFC 9110
  /// section 11.6.1).
  package static let challenges = ["Bearer realm=\"kvnode\"", "Basic realm=\"kvnode\", charset=\"UTF-8\""]

  /// Reads the credential from the Authorization field or, if that is absent, from a pass in the query.
  package init(_ head: HTTPRequestHead) {
    self.init(head.fields)
    guard case .none = self, let query = head.target.query, query.starts(with: "\(ReadPass.parameter)=".utf8) else {
      return
    }
    self = ReadPass(head).map(Credential.pass) ?? .unusable(reason: "the query has no pass, or something besides")
  }

  /// Reads the Authorization field: `Bearer` (RFC 6750 section 2.1), or `Basic` (RFC 7617) with the access key as the
  /// password.
  package init(_ fields: HTTPFields) {
    let values = fields.all("Authorization")
    guard let value = values.first else {
      self = .none
      return
    }
    let words = Array(value.utf8)[...].components(separatedBy: HTTPByte.space).filter { !$0.isEmpty }
    switch (values.count, words.count) {
    case (1, 2) where words[0].equalsIgnoringCase("bearer"): self = .token(words[1].text)
    case (1, 2) where words[0].equalsIgnoringCase("basic"): self = Self.basic(words[1].text)
    case (1, _): self = .unusable(reason: "Authorization is neither Bearer and a token nor Basic")
    default: self = .unusable(reason: "Authorization came more than once")
    }
  }

  private static func basic(_ text: String) -> Credential {
    guard let bytes = Base64.decode(text), let colon = bytes.firstIndex(of: UInt8(ascii: ":")) else {
      return .unusable(reason: "Authorization: Basic is not followed by name:token in base64")
    }
    let name = String(decoding: bytes[..<colon], as: UTF8.self)
    let token = String(decoding: bytes[colon...].dropFirst(), as: UTF8.self)
    return .token(token, name: name.isEmpty ? nil : name)
  }
}
