import KVCore
import KVHTTP

/// An access key of another store, which signs requests to it.
package struct S3Credentials: Equatable, Sendable {
  package let accessKey: String
  package let secret: String
  package var sessionToken: String?
  package var region = "us-east-1"

  package init(accessKey: String, secret: String) { (self.accessKey, self.secret) = (accessKey, secret) }

  /// Signs a bodiless request and all its headers with signature version 4. No header name may occur twice.
  package func sign(_ head: inout HTTPRequestHead, at now: HTTPDate, _ hashes: S3Hashes) {
    let timestamp = now.timestamp.filter { $0 != "-" && $0 != ":" }
    head.fields.append("x-amz-date", timestamp)
    head.fields.append(S3Payload.field, S3Payload.emptyText)
    if let sessionToken { head.fields.append("x-amz-security-token", sessionToken) }
    let names = head.fields.map { $0.name.lowercased() }.sorted()
    let request = CanonicalRequest(
      head, signedFields: names.map { ArraySlice($0.utf8) }, payloadText: S3Payload.emptyText)
    let scope = S3Scope(text: "\(timestamp.prefix(8))/\(region)/s3/aws4_request")
    let lines = [S3Authorization.algorithm, timestamp, scope.text, Hexadecimal.digits(hashes.sha256(request.texts[0]))]
    let signature = hashes.hmac(Array(lines.joined(separator: "\n").utf8), scope.signingKey(secret: secret, hashes))
    head.fields.append(
      "Authorization",
      "\(S3Authorization.algorithm) Credential=\(accessKey)/\(scope.text), "
        + "SignedHeaders=\(names.joined(separator: ";")), Signature=\(Hexadecimal.digits(signature))")
  }
}
