import CCrypto
import KVCore

/// SHA-256 (FIPS 180-4; libcrypto).
package enum SHA256 {
  /// Looked up once, which takes longer than a short digest. Nothing changes it, so all threads may use it.
  private nonisolated(unsafe) static let algorithm = EVP_MD_fetch(nil, "SHA256", nil)

  /// The 32 bytes of the digest.
  package static func digest(_ bytes: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    let result = EVP_Digest(bytes, bytes.count, &digest, nil, algorithm, nil)
    precondition(result == 1, "libcrypto has no sha-256, or no memory")
    return digest
  }
}

/// HMAC-SHA-256 (RFC 2104; libcrypto).
package enum HMACSHA256 {
  /// The 32 bytes of the code.
  package static func code(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
    authenticationCode(of: bytes, key: key, EVP_sha256(), byteCount: 32)
  }
}

/// HMAC-SHA-1 (RFC 2104; libcrypto), for URLs that clients of S3 have signed in the older way.
package enum HMACSHA1 {
  /// The 20 bytes of the code.
  package static func code(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
    authenticationCode(of: bytes, key: key, EVP_sha1(), byteCount: 20)
  }
}

private func authenticationCode(
  of bytes: [UInt8], key: [UInt8], _ digest: OpaquePointer?, byteCount: Int
) -> [UInt8] {
  var code = [UInt8](repeating: 0, count: byteCount)
  let result = HMAC(digest, key, CInt(key.count), bytes, bytes.count, &code, nil)
  precondition(result != nil, "libcrypto lacks a digest, or memory")
  return code
}

extension ClusterSecret {
  /// Whether a code was made of the text with one of the keys.
  package func recognises(_ code: [UInt8], of text: [UInt8]) -> Bool {
    keys.contains { areEqualInConstantTime(HMACSHA256.code(text, key: $0), code) }
  }

  /// The code for a text that is sent.
  package func code(of text: [UInt8]) -> [UInt8] { HMACSHA256.code(text, key: keys[0]) }
}
