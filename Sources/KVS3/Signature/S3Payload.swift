import KVHTTP

/// How a request's body is signed and framed, according to `x-amz-content-sha256`.
package enum S3Payload: Equatable, Sendable {
  /// The signature does not cover the body.
  case unsigned
  /// The body must have this SHA-256.
  case signed(sha256: [UInt8])
  /// The body is `aws-chunked`; see `AWSChunkDecoder`.
  case chunks(isSigned: Bool, hasTrailer: Bool)

  static let field = "x-amz-content-sha256"
  static let unsignedText = "UNSIGNED-PAYLOAD"
  /// The SHA-256 of an empty body.
  static let emptyText = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

  /// Reads the payload format of a request without a version 4 signature.
  package init(unsigned head: HTTPRequestHead) throws(S3Error) {
    try self.init(head.fields[Self.field] ?? Self.unsignedText)
    if case .chunks(isSigned: true, _) = self {
      throw S3Error(.accessDenied, "the chunks of the body are signed, and the request is not")
    }
  }

  init(_ text: String) throws(S3Error) {
    switch text {
    case Self.unsignedText: self = .unsigned
    case "STREAMING-AWS4-HMAC-SHA256-PAYLOAD": self = .chunks(isSigned: true, hasTrailer: false)
    case "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER": self = .chunks(isSigned: true, hasTrailer: true)
    case "STREAMING-UNSIGNED-PAYLOAD-TRAILER": self = .chunks(isSigned: false, hasTrailer: true)
    default:
      guard let digest = Hexadecimal.bytes(Array(text.utf8)[...]), digest.count == 32 else {
        throw S3Error(
          argument: Self.field, text, "\(Self.field) is neither a SHA-256 nor one of the words for other payloads")
      }
      self = .signed(sha256: digest)
    }
  }
}
