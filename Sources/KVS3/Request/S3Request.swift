import KVCore
import KVHTTP

/// A parsed S3 request: its bucket, object key and action.
package struct S3Request: Equatable, Sendable {
  /// The bucket; nil for a request to the service itself, such as ListBuckets.
  package let bucket: String?
  /// The bucket, if the host name specifies it instead of the path (virtual-hosted style).
  package let hostBucket: String?
  /// The object's key in the bucket.
  package let key: [UInt8]?
  package let action: S3Action
  /// The rights that the action requires, and its traits.
  package let profile: S3ActionProfile
  /// The object version that the action applies to; nil for the current version.
  package let version: VersionName?
  /// Whether the query has `versionId` without a value.
  package let hasEmptyVersion: Bool
  /// The required owner of the bucket, if the client states one.
  package let expectedOwner: String?

  /// Parses a head, or returns nil if it is not an S3 request. `domain` is the suffix that follows the bucket in host
  /// names.
  ///
  /// CORS preflight requests are not treated as S3 requests: they are handled as for plain HTTP.
  package init?(_ head: HTTPRequestHead, domain: String?) throws(S3Error) {
    guard Self.isS3Request(head, domain: domain) else { return nil }
    try self.init(head, host: domain.flatMap(head.bucketInHost))
  }

  package static func isS3Request(_ head: HTTPRequestHead, domain: String?) -> Bool {
    head.method != "OPTIONS" && (isS3ForEveryUserAgent(head, domain: domain) || hasS3UserAgent(head))
  }

  /// Returns whether the head is an S3 request regardless of its User-Agent. Any other request is one if MinIO's
  /// libraries send it.
  package static func isS3ForEveryUserAgent(_ head: HTTPRequestHead, domain: String?) -> Bool {
    domain.flatMap(head.bucketInHost) != nil || hasS3OnlyFeature(head)
  }

  /// Parses a head that is known to be an S3 request. `host` is the bucket from the host name, if any.
  package init(_ head: HTTPRequestHead, host: String? = nil) throws(S3Error) {
    // Otherwise mc would store an object in a bucket named minio, and believe that it had created a user.
    if host == nil, head.target.path.starts(with: "/minio/".utf8),
      head.fields["User-Agent"]?.contains("madmin-go") == true
    {
      throw S3Error(
        .notImplemented, "MinIO's admin API is not implemented; use kvctl access-key and kvctl status")
    }
    if STSRequest.isAddressed(by: head, isBucketHost: host != nil) {
      (bucket, hostBucket, key, version, expectedOwner) = (nil, nil, nil, nil, nil)
      (action, profile, hasEmptyVersion) = (.tokenService, .tokenService, false)
      return
    }
    hostBucket = host
    (bucket, key) = try Self.resource(head.target, host)
    expectedOwner = head.fields["x-amz-expected-bucket-owner"]
    let reader = S3ActionReader(head: head, query: try S3Query(head.target))
    hasEmptyVersion = reader.query["versionId"] == ""
    do throws(S3Error) {
      let named = key == nil ? nil : try VersionName(s3: reader.query["versionId"])
      (action, profile) = try reader.action(on: bucket == nil ? .service : key == nil ? .bucket : .object)
      version = profile.has(.takesVersion) ? named : nil
      if case .number(let number)? = named, version == nil {
        throw S3Error(argument: "versionId", number.description, "this request cannot name a version")
      }
    } catch {
      guard error.code == .noSuchVersion, !head.fields.contains("x-amz-copy-source"), let key else { throw error }
      throw error.with([.key: String(decoding: key, as: UTF8.self)])
    }
  }

  /// Returns whether the head has a feature that only S3 clients send.
  private static func hasS3OnlyFeature(_ head: HTTPRequestHead) -> Bool {
    // AWS's libraries send `amz-sdk-` headers even with unsigned requests.
    if head.fields.hasFieldOfS3 || head.hasFormBody || head.fields.contains(prefix: "amz-sdk-") { return true }
    if let authorization = head.fields["Authorization"], S3Authorization.isScheme(authorization) { return true }
    if head.method == "POST" && head.target.asksToDelete { return true }
    if head.method == "POST", STSRequest.isAddressed(by: head, isBucketHost: false) { return true }
    return head.target.isSigned || head.target.asksForS3 || head.target.asksForVersionsOfBucket
      || head.method == "GET" && head.target.isListObjectsV1
  }

  /// Recognizes S3 clients by their User-Agent. Their anonymous requests look like plain HTTP, which responds with
  /// different ETags and statuses. MinIO's libraries speak only S3. DuckDB compares a listing's ETag with that of a
  /// GET, but also reads plain URLs, which need not name an object.
  private static func hasS3UserAgent(_ head: HTTPRequestHead) -> Bool {
    guard let position = head.fields.firstIndex(named: "User-Agent") else { return false }
    let agent = head.fields.value(at: position)
    if agent.starts(with: "MinIO (".utf8) { return true }
    return agent.starts(with: "duckdb/".utf8) && head.target.query == nil && !head.fields.contains("Authorization")
      && (try? resource(head.target, nil))?.key != nil
  }

  /// Returns the addressed bucket and key. The bucket is `host` if given, and otherwise the path's first segment.
  private static func resource(
    _ target: HTTPTarget, _ host: String?
  ) throws(S3Error) -> (bucket: String?, key: [UInt8]?) {
    let path: [UInt8]
    do throws(HTTPSyntaxError) { path = try target.keyBytes() } catch { throw S3Error(.invalidURI, error.reason) }
    let segments = path.split(separator: HTTPByte.slash, maxSplits: 1, omittingEmptySubsequences: false)
    let bucket = host ?? String(decoding: segments[0], as: UTF8.self)
    let key = host == nil ? segments.dropFirst().first ?? [] : path[...]
    if host == nil, path.isEmpty { return (nil, nil) }
    try S3BucketName.check(bucket)
    return (bucket, key.isEmpty ? nil : try S3ObjectKey.checked(Array(key), in: bucket))
  }
}

extension HTTPRequestHead {
  /// Whether the body is a browser form, which only the S3 gateway accepts.
  var hasFormBody: Bool {
    method == "POST" && fields["Content-Type"]?.lowercased().hasPrefix("multipart/form-data") ?? false
  }
}

extension HTTPFields {
  /// Returns whether the header at `position` belongs to S3. `x-amz-cf-id` does not: CloudFront adds it to every
  /// request that it forwards.
  func isS3Header(at position: Int) -> Bool {
    let name = name(at: position)
    return name.span.startsIgnoringCase(with: "x-amz-") && !name.equalsIgnoringCase("x-amz-cf-id")
  }

  fileprivate var hasFieldOfS3: Bool { contains(prefix: "x-amz-") && indices.contains(where: isS3Header) }
}

extension HTTPTarget {
  /// The subresources that anonymous S3 clients request. They count only without a value, because web pages use some of
  /// the same names with one.
  private static let subresourcesOfS3: Set<[UInt8]> = Set(
    ["acl", "attributes", "location", "policy", "tagging", "uploads", "versioning"].map { Array($0.utf8) })
  private static let parametersOfS3 = ["list-type=", "partNumber=", "uploadId=", "versionId="]

  /// Whether the query has a parameter that only S3 uses.
  fileprivate var asksForS3: Bool {
    encodedParameters.contains { parameter in
      Self.subresourcesOfS3.contains(Array(parameter.last == UInt8(ascii: "=") ? parameter.dropLast() : parameter))
        || Self.parametersOfS3.contains { parameter.starts(with: $0.utf8) }
    }
  }

  fileprivate var asksToDelete: Bool { encodedParameters.contains { $0.equals("delete") || $0.equals("delete=") } }

  /// Whether this is S3's `?versions`, which plain HTTP also has: the path is a bucket name, and no plain HTTP
  /// parameter is present.
  fileprivate var asksForVersionsOfBucket: Bool {
    let parameters = encodedParameters
    guard parameters.contains(where: { $0.equals("versions") || $0.equals("versions=") }) else { return false }
    let segments = path.split(separator: HTTPByte.slash)
    return segments.count == 1 && (try? S3BucketName.check(String(decoding: segments[0], as: UTF8.self))) != nil
      && !parameters.contains {
        ["list", "limit", "start"].contains(where: $0.prefix { $0 != UInt8(ascii: "=") }.equals)
      }
  }

  /// Whether this is ListObjects version 1, which has no query name of its own. It is recognized by a bucket path with
  /// only its parameters.
  fileprivate var isListObjectsV1: Bool {
    let parameters = encodedParameters
    guard !parameters.isEmpty, path.split(separator: HTTPByte.slash).count == 1 else { return false }
    let names = ["delimiter=", "encoding-type=", "marker=", "max-keys=", "prefix="]
    return parameters.allSatisfy { parameter in names.contains { parameter.starts(with: $0.utf8) } }
  }
}

/// Validates object keys: they must be UTF-8, and short enough for bucket and key together to fit in a key of the
/// store.
package enum S3ObjectKey {
  package static func checked(_ key: [UInt8], in bucket: String) throws(S3Error) -> [UInt8] {
    guard String(validating: key, as: UTF8.self) != nil else { throw S3Error(.invalidURI) }
    guard bucket.utf8.count + 1 + key.count <= Key.bytesMax else {
      throw S3Error(
        .keyTooLong, "the bucket's name and the key have more than \(Key.bytesMax - 1) bytes together",
        details: [.size: "\(key.count)", .maxSizeAllowed: "\(Key.bytesMax - 1 - bucket.utf8.count)"])
    }
    return key
  }

  /// Returns whether a key has a C1 control character, U+0080 to U+009F. MinIO serves such keys, and S3 rejects them.
  package static func hasC1Control(_ key: [UInt8]) -> Bool {
    zip(key, key.dropFirst()).contains { $0 == 0xC2 && $1 < 0xA0 }
  }
}
