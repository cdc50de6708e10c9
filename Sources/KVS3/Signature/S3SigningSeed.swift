import KVCore
import KVHTTP

/// The state for verifying the chunks of a signed request. Each chunk's signature covers the previous signature,
/// starting with that of the head.
package struct S3SigningSeed: Sendable {
  let key: [UInt8]
  /// The date and scope lines, which every string to sign contains.
  let context: String
  /// The previous signature in the chain: that of the head or of the latest chunk.
  private(set) var signature: String
  let hashes: S3Hashes

  /// Returns whether `signature` is valid for the next chunk, whose data has the SHA-256 `digest` (nil if empty).
  mutating func accepts(_ signature: String, chunk digest: [UInt8]?) -> Bool {
    let digest = digest.map { Hexadecimal.digits($0) } ?? S3Payload.emptyText
    return accepts(signature, "AWS4-HMAC-SHA256-PAYLOAD", "\(S3Payload.emptyText)\n\(digest)")
  }

  /// Returns whether `signature` is valid for the trailer.
  mutating func accepts(_ signature: String, trailer: [UInt8]) -> Bool {
    accepts(signature, "AWS4-HMAC-SHA256-TRAILER", Hexadecimal.digits(hashes.sha256(trailer)))
  }

  private mutating func accepts(_ signature: String, _ algorithm: String, _ content: String) -> Bool {
    let signed = "\(algorithm)\n\(context)\n\(self.signature)\n\(content)"
    self.signature = Hexadecimal.digits(hashes.hmac(Array(signed.utf8), key))
    return areEqualInConstantTime(Array(self.signature.utf8), Array(signature.utf8))
  }
}
