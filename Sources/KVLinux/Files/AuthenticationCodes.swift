import CCrypto
import KVCore

/// SHA-256 (FIPS 180-4; libcrypto).
package enum SHA256 {
  /// The algorithm is fetched only once, because fetching takes longer than computing a short digest. It is never
  /// modified, so all threads may use it.
  private nonisolated(unsafe) static let algorithm = EVP_MD_fetch(nil, "SHA256", nil)

  /// Returns the 32-byte digest.
  package static func digest(_ bytes: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    let result = EVP_Digest(bytes, bytes.count, &digest, nil, algorithm, nil)
    precondition(result == 1, "libcrypto has no sha-256, or no memory")
    return digest
  }
}

/// HMAC-SHA-256 (RFC 2104; libcrypto).
package enum HMACSHA256 {
  /// Returns the 32-byte authentication code.
  package static func code(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
    authenticationCode(of: bytes, key: key, EVP_sha256(), byteCount: 32)
  }
}

/// HMAC-SHA-1 (RFC 2104; libcrypto), for URLs that S3 clients have presigned with Signature Version 2.
package enum HMACSHA1 {
  /// Returns the 20-byte authentication code.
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
  /// Returns whether `code` is the HMAC of `text` under any of the cluster's secret keys.
  package func verifies(_ code: [UInt8], of text: [UInt8]) -> Bool {
    keys.contains { areEqualInConstantTime(HMACSHA256.code(text, key: $0), code) }
  }

  /// Returns the HMAC of an outgoing text, under the first secret key.
  package func code(of text: [UInt8]) -> [UInt8] { HMACSHA256.code(text, key: keys[0]) }
}
