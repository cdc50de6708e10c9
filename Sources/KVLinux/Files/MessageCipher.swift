import CCrypto
import KVCore

/// Authenticated encryption of small messages (AES-256-GCM; libcrypto). A sealed message consists of a nonce, the
/// ciphertext and a tag.
package struct MessageCipher: Sendable {
  private static let (nonceBytes, tagBytes) = (12, 16)

  private let key: [UInt8]

  /// Derives the encryption key from `secret`, which must be too long to be guessed.
  package init(secret: [UInt8]) { key = HMACSHA256.code(Array("kvnode seal".utf8), key: secret) }

  package func seal(_ message: [UInt8]) -> [UInt8] {
    var tag = [UInt8](repeating: 0, count: Self.tagBytes)
    let nonce = [UInt8].random(count: Self.nonceBytes)
    guard let bytes = apply(to: message, nonce, &tag, encrypts: true) else {
      preconditionFailure("libcrypto has no AES-GCM, or no memory")
    }
    return nonce + bytes + tag
  }

  /// Decrypts a sealed message. Returns nil if it was sealed with another secret or has been modified.
  package func open(_ sealed: [UInt8]) -> [UInt8]? {
    guard sealed.count >= Self.nonceBytes + Self.tagBytes else { return nil }
    var tag = Array(sealed.suffix(Self.tagBytes))
    let bytes = Array(sealed.dropFirst(Self.nonceBytes).dropLast(Self.tagBytes))
    return apply(to: bytes, Array(sealed.prefix(Self.nonceBytes)), &tag, encrypts: false)
  }

  private func apply(to input: [UInt8], _ nonce: [UInt8], _ tag: inout [UInt8], encrypts: Bool) -> [UInt8]? {
    guard let cipher = EVP_CIPHER_CTX_new() else { return nil }
    defer { EVP_CIPHER_CTX_free(cipher) }
    var (output, rest, count) = (
      [UInt8](repeating: 0, count: input.count + 1), [UInt8](repeating: 0, count: 16), CInt(0)
    )
    guard EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), nil, key, nonce, encrypts ? 1 : 0) == 1,
      EVP_CipherUpdate(cipher, &output, &count, input, CInt(input.count)) == 1,
      encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, CInt(Self.tagBytes), &tag) == 1,
      EVP_CipherFinal_ex(cipher, &rest, &count) == 1,
      !encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, CInt(Self.tagBytes), &tag) == 1
    else { return nil }
    return output.dropLast()
  }
}
