import KVCore
import KVHTTP

/// The signature of a form's policy, taken from the form's fields. Both version 4 and version 2, which is boto3's
/// default, are supported.
package struct S3FormAuthorization: Sendable {
  /// The access key that the form claims, unverified until `verify` succeeds.
  package let accessKey: String
  /// The signed policy, exactly as it appears in the form.
  package let policy: [UInt8]

  /// The signing scope; nil for version 2.
  private let scope: S3Scope?
  private let signature: [UInt8]

  /// Parses the form's signature fields. Returns nil for an anonymous form.
  package init?(_ form: S3Form) throws(S3Error) {
    guard let policy = form["policy"] else {
      guard form["x-amz-signature"] == nil, form["signature"] == nil else { throw Self.missing("policy") }
      return nil
    }
    if let signature = form.text("signature"), form["x-amz-signature"] == nil {
      (accessKey, scope, self.policy) = (form.text("awsaccesskeyid") ?? "", nil, policy)
      self.signature = Base64.decode(signature) ?? []
      return
    }
    guard let signature = form["x-amz-signature"] else { throw Self.missing("x-amz-signature") }
    guard form.text("x-amz-algorithm") == S3Authorization.algorithm else {
      throw S3Error(argument: "x-amz-algorithm", nil, "x-amz-algorithm is not \(S3Authorization.algorithm)")
    }
    guard let date = form.text("x-amz-date").flatMap({ S3Date($0) }) else {
      throw S3Error(argument: "x-amz-date", nil, "x-amz-date is not a date such as 20300101T000000Z")
    }
    let credential = form.text("x-amz-credential") ?? ""
    guard let (accessKey, scope) = S3Scope.parse(ArraySlice(credential.utf8), on: date) else {
      throw S3Error(
        argument: "x-amz-credential", nil,
        "x-amz-credential is not access-key/\(date.timestamp.prefix(8))/region/s3/aws4_request")
    }
    guard let digest = Hexadecimal.bytes(signature[...]), digest.count == 32 else {
      throw S3Error(argument: "x-amz-signature", nil, "x-amz-signature is not 64 hexadecimal digits")
    }
    (self.accessKey, self.scope, self.policy, self.signature) = (accessKey, scope, policy, digest)
  }

  private static func missing(_ name: String) -> S3Error {
    S3Error(argument: name, nil, "Bucket POST must contain a field named '\(name)', before the file")
  }

  /// Throws unless the policy was signed with `secret`. The expiration is part of the policy, and is checked
  /// separately.
  package func verify(secret: String, _ hashes: S3Hashes) throws(S3Error) {
    let code =
      scope.map { hashes.hmac(policy, $0.signingKey(secret: secret, hashes)) }
      ?? hashes.hmacSHA1(policy, Array(secret.utf8))
    guard areEqualInConstantTime(code, signature) else {
      throw S3Error(.signatureDoesNotMatch, details: [.accessKey: accessKey])
    }
  }
}
