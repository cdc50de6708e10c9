import KVCore
import KVHTTP

/// A request in the dialect of S3: a bucket, perhaps an object in it, and what is to be done.
package struct S3Request: Equatable, Sendable {
  /// Nil if all buckets are asked for.
  package let bucket: String?
  /// The bucket too, where it is the host that names it and not the path.
  package let hostBucket: String?
  /// The object's key in the bucket.
  package let key: [UInt8]?
  package let action: S3Action
  /// The rights that the action requires, and its traits.
  package let profile: S3ActionProfile
  /// The version of the object that the action is about; nil for the current one.
  package let version: VersionName?
  /// Whether the query has `versionId` without a value.
  package let hasEmptyVersion: Bool
  /// Who must own the bucket, where the client says so.
  package let expectedOwner: String?

  /// Reads a head; nil for one that is none of S3's. `domain` is what comes after the bucket in names of hosts.
  ///
  /// Browsers ask beforehand whether they may send one: that is answered as to any script.
  package init?(_ head: HTTPRequestHead, domain: String?) throws(S3Error) {
    guard Self.isOfS3(head, domain: domain) else { return nil }
    try self.init(head, host: domain.flatMap(head.bucketInHost))
  }

  package static func isOfS3(_ head: HTTPRequestHead, domain: String?) -> Bool {
    head.method != "OPTIONS" && (domain.flatMap(head.bucketInHost) != nil || isMarked(head))
  }

  /// Reads one that is known to be S3's. `host` is the bucket that its host names.
  package init(_ head: HTTPRequestHead, host: String? = nil) throws(S3Error) {
    // mc would take the object that it has stored in a bucket named minio for a new user.
    if host == nil, head.target.path.starts(with: "/minio/".utf8),
      head.fields["User-Agent"]?.contains("madmin-go") == true
    {
      throw S3Error(
        .notImplemented, "MinIO's admin API is not implemented; use kvctl token for access keys, and kvctl status")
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

  /// Whether a head has something that only clients of S3 send.
  private static func isMarked(_ head: HTTPRequestHead) -> Bool {
    // The second is what AWS's libraries send also where they sign nothing.
    if head.fields.hasFieldOfS3 || head.bringsForm || head.fields.contains(prefix: "amz-sdk-") { return true }
    if let authorization = head.fields["Authorization"], S3Authorization.isScheme(authorization) { return true }
    if isOfS3Program(head) || head.method == "POST" && head.target.asksToDelete { return true }
    return head.target.isSigned || head.target.asksForS3 || head.target.asksForVersionsOfBucket
      || head.method == "GET" && head.target.isFirstListing
  }

  /// Without a key, these send what plain HTTP would answer with other tags and statuses. MinIO's libraries speak only S3. DuckDB
  /// compares a listing's tag with that of a GET, and also reads plain URLs, which need not name an object.
  private static func isOfS3Program(_ head: HTTPRequestHead) -> Bool {
    guard let position = head.fields.firstIndex(named: "User-Agent") else { return false }
    let agent = head.fields.value(at: position)
    if agent.starts(with: "MinIO (".utf8) { return true }
    return agent.starts(with: "duckdb/".utf8) && head.target.query == nil && !head.fields.contains("Authorization")
      && (try? resource(head.target, nil))?.key != nil
  }

  /// What the path is about, if a bucket is named by the host or is the path's first segment.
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
  /// Whether a form follows, as browsers send it. Nothing else here takes one.
  var bringsForm: Bool {
    method == "POST" && fields["Content-Type"]?.lowercased().hasPrefix("multipart/form-data") ?? false
  }
}

extension HTTPFields {
  /// Whether a name is one of S3's. CloudFront adds another of the kind to whatever it passes on.
  func isOfS3(at position: Int) -> Bool {
    let name = name(at: position)
    return name.span.startsIgnoringCase(with: "x-amz-") && !name.spellsIgnoringCase("x-amz-cf-id")
  }

  fileprivate var hasFieldOfS3: Bool { contains(prefix: "x-amz-") && indices.contains(where: isOfS3) }
}

extension HTTPTarget {
  /// What clients without keys ask a bucket or object for. These names stand alone; pages of the web have some of them with a
  /// value.
  private static let questionsOfS3: Set<[UInt8]> = Set(
    ["acl", "attributes", "location", "policy", "tagging", "uploads", "versioning"].map { Array($0.utf8) })
  private static let parametersOfS3 = ["list-type=", "partNumber=", "uploadId=", "versionId="]

  /// Whether the query has something that only S3 has.
  fileprivate var asksForS3: Bool {
    encodedParameters.contains { parameter in
      Self.questionsOfS3.contains(Array(parameter.last == UInt8(ascii: "=") ? parameter.dropLast() : parameter))
        || Self.parametersOfS3.contains { parameter.starts(with: $0.utf8) }
    }
  }

  fileprivate var asksToDelete: Bool { encodedParameters.contains { $0.spells("delete") || $0.spells("delete=") } }

  /// Plain HTTP has `?versions` too. It is S3's if the path is a bucket's name, and no parameter of plain HTTP stands beside it.
  fileprivate var asksForVersionsOfBucket: Bool {
    let parameters = encodedParameters
    guard parameters.contains(where: { $0.spells("versions") || $0.spells("versions=") }) else { return false }
    let segments = path.split(separator: HTTPByte.slash)
    return segments.count == 1 && (try? S3BucketName.check(String(decoding: segments[0], as: UTF8.self))) != nil
      && !parameters.contains {
        ["list", "limit", "start"].contains(where: $0.prefix { $0 != UInt8(ascii: "=") }.spells)
      }
  }

  /// Whether it is the first version of ListObjects, which has no name of its own: a bucket, and only that request's parameters.
  fileprivate var isFirstListing: Bool {
    let parameters = encodedParameters
    guard !parameters.isEmpty, path.split(separator: HTTPByte.slash).count == 1 else { return false }
    let names = ["delimiter=", "encoding-type=", "marker=", "max-keys=", "prefix="]
    return parameters.allSatisfy { parameter in names.contains { parameter.starts(with: $0.utf8) } }
  }
}

/// What objects may be called: UTF-8, and so long that bucket and key fit the store's keys.
package enum S3ObjectKey {
  package static func checked(_ key: [UInt8], in bucket: String) throws(S3Error) -> [UInt8] {
    // Like S3, which takes no C1 control characters either.
    guard let text = String(validating: key, as: UTF8.self),
      !text.unicodeScalars.contains(where: { (0x80..<0xA0).contains($0.value) })
    else { throw S3Error(.invalidURI) }
    guard bucket.utf8.count + 1 + key.count <= Key.bytesMax else {
      throw S3Error(
        .keyTooLong, "the bucket's name and the key have more than \(Key.bytesMax - 1) bytes together",
        details: [.size: "\(key.count)", .maxSizeAllowed: "\(Key.bytesMax - 1 - bucket.utf8.count)"])
    }
    return key
  }
}
