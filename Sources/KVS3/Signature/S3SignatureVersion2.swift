import KVCore
import KVHTTP

/// An AWS signature version 2. boto3, version 1 of the AWS CLI and s3cmd presign URLs with it, and shell scripts and
/// old libraries send it in a header.
///
/// The signature covers only some query parameters, so a URL that lists a bucket can list it with any prefix.
package struct S3SignatureVersion2: Sendable {
  private enum Time {
    /// The expiration time of a presigned URL.
    case until(HTTPDate)
    case signed(S3Date)
  }

  /// The access key that the request claims, unverified until `verify` succeeds.
  package let accessKey: String
  /// How the body is signed and framed.
  package let payload: S3Payload

  /// The head, including the query parameters that stand for headers and are signed as such.
  private let head: HTTPRequestHead
  private let query: S3Query
  private let time: Time
  /// The time as it appears in the string to sign.
  private let timeText: String
  private let signature: [UInt8]

  /// The query parameters that botocore signs. Other clients know fewer, but send no others. `legal-hold` and
  /// `retention` must also be signed, or an upload URL could be used to change a lock.
  private static let signedParameters: Set<String> = [
    "accelerate", "acl", "analytics", "cors", "defaultObjectAcl", "delete", "inventory", "lifecycle", "location",
    "logging", "metrics", "notification", "object-lock", "partNumber", "policy", "replication", "requestPayment",
    "response-cache-control", "response-content-disposition", "response-content-encoding",
    "response-content-language", "response-content-type", "response-expires", "restore", "select", "select-type",
    "storageClass", "tagging", "torrent", "uploadId", "uploads", "versionId", "versioning", "versions", "website",
    "legal-hold", "retention",
  ]

  /// Parses the request's signature. Returns nil if it has no version 2 signature.
  package init?(_ head: HTTPRequestHead) throws(S3Error) {
    let field = head.fields["Authorization"].flatMap { S3Authorization.isVersion2Scheme($0) ? $0 : nil }
    guard field != nil || head.target.isSignedByVersion2 else { return nil }
    query = try S3Query(head.target)
    if let field {
      guard !head.target.isSigned else { throw S3Error(.invalidRequest, "both the URL and a field have a signature") }
      let words = field.drop { $0 != " " }.drop { $0 == " " }
      guard let colon = words.lastIndex(of: ":") else {
        throw S3Error(argument: "Authorization", nil, "the Authorization field is not AWS access-key:signature")
      }
      guard let date = try S3Date(head) else {
        throw S3Error(.accessDenied, "a signed request needs a valid x-amz-date or Date")
      }
      (accessKey, signature) = (String(words[..<colon]), Base64.decode(String(words[colon...].dropFirst())) ?? [])
      (time, timeText) = (.signed(date), head.fields.contains("x-amz-date") ? "" : head.fields["Date"] ?? "")
    } else {
      guard let text = query["Expires"], let seconds = Int(decimalDigits: text) else {
        throw S3Error(.accessDenied, "Expires is not a number of seconds since 1970")
      }
      (time, timeText) = (.until(HTTPDate(secondsSince1970: seconds)), text)
      (accessKey, signature) = (query["AWSAccessKeyId"] ?? "", query["Signature"].flatMap { Base64.decode($0) } ?? [])
    }
    self.head = try head.withAllFieldsOfURL()
    payload = try S3Payload(unsigned: self.head)
  }

  /// Throws unless the request was signed with `secret` and the signature is still valid. `hostBucket` is the bucket
  /// from the host name, if any.
  package func verify(
    secret: String, hostBucket: String?, now: HTTPDate, _ hashes: S3Hashes
  ) throws(S3Error) {
    switch time {
    case .until(let end): guard now <= end else { throw S3Signature.expired(at: end, now: now) }
    case .signed(let date): try date.checkSkew(now)
    }
    let isSigned = resources(hostBucket).contains { resource in
      areEqualInConstantTime(hashes.hmacSHA1(text(resource), Array(secret.utf8)), signature)
    }
    guard isSigned else {
      let signed = String(decoding: text(resources(hostBucket)[0]), as: UTF8.self)
      throw S3Error(
        .signatureDoesNotMatch,
        details: [.accessKey: accessKey, .stringToSign: signed, .signatureProvided: Base64.encode(signature)])
    }
  }

  /// Returns the string to sign for a canonical resource.
  private func text(_ resource: [UInt8]) -> [UInt8] {
    let opening = [head.method, head.fields["Content-MD5"] ?? "", head.fields["Content-Type"] ?? "", timeText]
    let names = Set(head.fields.indices.filter(head.fields.isS3Header).map { head.fields[$0].name.lowercased() })
      .sorted()
    let fields = names.map { "\($0):\(head.fields.all($0).joined(separator: ","))" }
    return Array(((opening + fields).map(HTTPFields.bytes) + [resource]).joined(separator: [HTTPByte.lineFeed]))
  }

  /// Returns the candidate canonical resources: the bucket, the path as sent, and the signed parameters. A bucket is
  /// signed with a trailing slash, but often sent without one.
  private func resources(_ hostBucket: String?) -> [[UInt8]] {
    let path = Array((hostBucket.map { "/\($0)" } ?? "").utf8) + head.target.path
    let paths = path.dropFirst().contains(HTTPByte.slash) ? [path] : [path, path + [HTTPByte.slash]]
    let signed = query.parameters.filter { Self.signedParameters.contains($0.name) }.sorted { $0.name < $1.name }
    guard !signed.isEmpty else { return paths }
    let parameters = signed.map { parameter in
      Array(parameter.name.utf8) + (parameter.value.isEmpty ? [] : [UInt8(ascii: "=")] + parameter.value)
    }
    return paths.map { $0 + [HTTPByte.questionMark] + parameters.joined(separator: [UInt8(ascii: "&")]) }
  }
}
