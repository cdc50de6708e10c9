extension Failure {
  /// Identifies a failure that a program handles differently from others with the same status, so that no program has
  /// to read the message. The raw value is sent in the `Kvnode-Error` header, and must not change between releases.
  package enum Code: String, CaseIterable, Sendable {
    /// The request has no access key, and needs one.
    case accessKeyRequired = "access-key-required"
    /// The request's access key is unknown, malformed or expired.
    case accessKeyRejected = "access-key-rejected"
    /// The client lacks a permission that the request needs.
    case permissionDenied = "permission-denied"
    /// The node accepts this request only over TLS.
    case encryptionRequired = "encryption-required"
    /// The node's settings do not accept the sender's certificate, signature or address as that of a peer.
    case peerDenied = "peer-denied"
    /// The body does not have a digest that the request stated.
    case wrongDigest = "wrong-digest"
    /// The key is too long to have versions.
    case keyTooLong = "key-too-long"

    /// The header's value for a 400, 401 or 403 without a code.
    package static let unspecified = "other"
  }

  /// How to send an access key, as appended to the message of `accessKeyRequired`. kvctl replaces it with its own
  /// options.
  package static let accessKeyHint = " (Authorization: Bearer, or a line AUTH and the token before the request)"

  /// The value of the `Kvnode-Error` header, or nil if the response has no such header.
  package var codeHeaderValue: String? {
    code?.rawValue ?? ([.badRequest, .unauthorized, .forbidden].contains(kind) ? Code.unspecified : nil)
  }
}
