import KVHTTP

/// How a request says who sends it, in either version.
package enum S3Signature: Sendable {
  case version2(S3SignatureVersion2)
  case version4(S3Authorization)

  static func expired(at end: HTTPDate, now: HTTPDate) -> S3Error {
    S3Error(.accessDenied, "Request has expired", details: [.expires: end.timestamp, .serverTime: now.timestamp])
  }

  /// Reads what a request says; nil for one that says nothing.
  package init?(_ head: HTTPRequestHead) throws(S3Error) {
    // The newer version signs whatever the URL says, the parameters of the older one too.
    if let authorization = try S3Authorization(head) {
      self = .version4(authorization)
    } else if let signature = try S3SignatureVersion2(head) {
      self = .version2(signature)
    } else {
      return nil
    }
  }

  /// Who it claims to be.
  package var accessKey: String {
    switch self {
    case .version2(let signature): signature.accessKey
    case .version4(let authorization): authorization.accessKey
    }
  }

  /// What follows the head.
  package var payload: S3Payload {
    switch self {
    case .version2(let signature): signature.payload
    case .version4(let authorization): authorization.payload
    }
  }

  /// Fails unless a client that has the secret signed this head, and not too long ago. What comes back checks the chunks of the
  /// body, which only version 4 signs.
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

/// The functions that signatures are made with.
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
