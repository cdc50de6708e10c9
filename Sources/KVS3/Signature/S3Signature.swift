import KVHTTP

/// A request's signature, of version 2 or version 4.
package enum S3Signature: Sendable {
  case version2(S3SignatureVersion2)
  case version4(S3Authorization)

  static func expired(at end: HTTPDate, now: HTTPDate) -> S3Error {
    S3Error(.accessDenied, "Request has expired", details: [.expires: end.timestamp, .serverTime: now.timestamp])
  }

  /// Parses the request's signature. Returns nil for an anonymous request.
  package init?(_ head: HTTPRequestHead) throws(S3Error) {
    // Version 4 takes precedence: it signs the whole query, including any version 2 parameters.
    if let authorization = try S3Authorization(head) {
      self = .version4(authorization)
    } else if let signature = try S3SignatureVersion2(head) {
      self = .version2(signature)
    } else {
      return nil
    }
  }

  /// The access key that the request claims, unverified until `verify` succeeds.
  package var accessKey: String {
    switch self {
    case .version2(let signature): signature.accessKey
    case .version4(let authorization): authorization.accessKey
    }
  }

  /// How the body is signed and framed.
  package var payload: S3Payload {
    switch self {
    case .version2(let signature): signature.payload
    case .version4(let authorization): authorization.payload
    }
  }

  /// Throws unless the head was signed with `secret` and the signature is still valid. Returns the seed for verifying
  /// the body's chunks, which only version 4 signs.
  package func verify(
    secret: String, _ head: HTTPRequestHead, of request: S3Request, now: HTTPDate, _ hashes: S3Hashes
  ) throws(S3Error) -> S3SigningSeed? {
    switch self {
    case .version2(let signature):
      try signature.verify(secret: secret, hostBucket: request.hostBucket, now: now, hashes)
      return nil
    case .version4(let authorization): return try authorization.verify(secret: secret, head, now: now, hashes)
    }
  }
}

/// The hash functions for computing signatures, passed in so that this target stays pure.
package final class S3Hashes: Sendable {
  /// Returns what `derive` returns for a secret and a scope, perhaps from a cache.
  package typealias SigningKey = @Sendable (_ secret: String, _ scope: String, _ derive: () -> [UInt8]) -> [UInt8]

  let signingKey: SigningKey
  package let sha256: @Sendable (_ bytes: [UInt8]) -> [UInt8]
  /// HMAC-SHA-256.
  package let hmac: @Sendable (_ bytes: [UInt8], _ key: [UInt8]) -> [UInt8]
  package let hmacSHA1: @Sendable (_ bytes: [UInt8], _ key: [UInt8]) -> [UInt8]

  package init(
    sha256: @escaping @Sendable ([UInt8]) -> [UInt8], hmac: @escaping @Sendable ([UInt8], [UInt8]) -> [UInt8],
    hmacSHA1: @escaping @Sendable ([UInt8], [UInt8]) -> [UInt8], signingKey: @escaping SigningKey = { $2() }
  ) {
    (self.sha256, self.hmac, self.hmacSHA1, self.signingKey) = (sha256, hmac, hmacSHA1, signingKey)
  }
}
