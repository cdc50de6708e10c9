import KVCore
import KVHTTP

/// The signature with which a node proves in a request that it knows the cluster's secret.
/// docs/internals/peer-protocol.md specifies it.
package struct PeerSignature: Equatable, Sendable {
  /// A nonce and the code, each in hexadecimal, with a space between.
  package static let field = "Kvnode-Signature"
  package static let nonceByteCount = 16

  /// The digest of the message's body (RFC 9530), if one was sent.
  package let bodyDigest: String?
  /// The HMAC-SHA-256 (RFC 2104) that the sender computed over the signed text.
  package let authenticationCode: [UInt8]
  private let claims: [UInt8]

  /// Reads the signature from a head. Returns nil if it is absent or malformed.
  package init?(_ head: HTTPRequestHead) {
    let values = head.fields.all(Self.field)
    guard values.count == 1, let value = values.first else { return nil }
    let words = value.split(separator: " ")
    guard words.count == 2, words[0].utf8.count == 2 * Self.nonceByteCount,
      let code = Hexadecimal.bytes(Array(words[1].utf8)[...])
    else { return nil }
    (claims, self.authenticationCode) = (Self.claims(head, nonce: words[0]), code)
    bodyDigest = head.fields[Self.digestField]
  }

  /// Returns the text that must have been signed if the request is addressed to the named node.
  package func text(for node: String) -> [UInt8] { Self.text(claims, node) }

  /// Signs a head that is addressed to the named node. `code` must return the HMAC-SHA-256 of its
  /// argument.
  package static func sign(
    _ head: inout HTTPRequestHead, for node: String, nonce: [UInt8], code: ([UInt8]) -> [UInt8]
  ) {
    let nonce = Hexadecimal.digits(nonce)
    let text = text(claims(head, nonce: nonce[...]), node)
    head.fields.append(field, "\(nonce) \(Hexadecimal.digits(code(text)))")
  }

  /// Adds the SHA-256 of the body to the head, so that the signature covers the body. Call this before `sign`.
  package static func cover(_ digest: [UInt8], by head: inout HTTPRequestHead) {
    head.fields.append(digestField, bodyDigest(digest))
  }

  /// Returns a SHA-256 as a Content-Digest field value.
  package static func bodyDigest(_ digest: [UInt8]) -> String {
    StatedDigest(field: digestField, algorithm: .sha256, bytes: digest).text
  }

  private static let digestField = "Content-Digest"

  private static func text(_ claims: [UInt8], _ node: String) -> [UInt8] { claims + Array("\n\(node)".utf8) }

  /// Returns the signed data: the method and target, the sender's name, peer list and layout, the upload ID, the body's
  /// digest, and the nonce.
  private static func claims(_ head: HTTPRequestHead, nonce: Substring) -> [UInt8] {
    var text = Array("\(head.method) ".utf8)
    head.target.encode(into: &text)
    let names = [
      PeerProtocol.nodeField, PeerProtocol.fingerprintField, PeerProtocol.layoutField, PeerProtocol.uploadField,
      digestField,
    ]
    // No field value contains an LF, so the encoding is unambiguous.
    for name in names { text += "\n\(head.fields[name] ?? "")".utf8 }
    text += "\n\(nonce)".utf8
    return text
  }
}
