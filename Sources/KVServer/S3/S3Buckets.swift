import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Buckets. Each is an empty value under a name of its own; who made it and its tags are kept beside it.
extension S3Gateway {
  /// What is kept of a bucket that must be there, and its owner's, if the client names one.
  @discardableResult
  func bucket(_ exchange: S3Exchange) async throws(ExchangeError) -> S3Properties {
    guard let bucket = try await head(S3Name.bucket(exchange.bucket)) else {
      throw ExchangeError(S3Error(.noSuchBucket))
    }
    let properties = S3Properties(bucket.fields)
    if let expected = exchange.request.expectedOwner, expected != properties.owner {
      throw ExchangeError(S3Error(.accessDenied, "the bucket belongs to somebody else"))
    }
    return properties
  }

  /// Fails as `bucket` does, but mostly without asking.
  nonisolated(nonsending) func checkBucket(_ exchange: S3Exchange) async throws(ExchangeError) {
    let now = Instant.now
    if exchange.request.expectedOwner == nil, leases.covers(exchange.bucket, at: now) { return }
    try await bucket(exchange)
    leases.grant(exchange.bucket, askedAt: now)
  }

  func listBuckets(
    _ listing: S3BucketListing, _ exchange: S3Exchange, at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let access = exchange.cluster.access
    guard !access.isGuarded || access.anonymous != nil || exchange.caller.name != nil else {
      throw ExchangeError(S3Error(.accessDenied))
    }
    var buckets: [(name: String, created: HTTPDate)] = []
    var request = ListRequest(prefix: S3Name.buckets + listing.prefix.utf8)
    if let after = listing.after { request.from = S3Name.buckets + after.utf8 + [0] }
    request.limit = S3BucketListing.bucketsMax
    let shownMax = listing.max ?? S3BucketListing.unpagedBucketsMax
    // A page may end before its limit, and the caller may be allowed to see none of its buckets.
    while buckets.count <= shownMax {
      let page = try await page(request, exchange.cluster)
      for case .value(let value) in page.entries {
        let name = String(decoding: value.key.dropFirst(S3Name.buckets.count), as: UTF8.self)
        let need = Need(.list, keys: Array("\(name)/".utf8))
        if self.access.permits(need, to: exchange.caller, at: client, access) {
          buckets.append((name, value.modifiedAt))
        }
      }
      guard let next = page.next else { break }
      request.from = next
    }
    // A client that asks for no pages would take the first for all.
    guard listing.max != nil || buckets.count <= shownMax else {
      throw ExchangeError(
        S3Error(.invalidRequest, "there are more than \(shownMax) buckets: list them with max-buckets"))
    }
    let shown = Array(buckets.prefix(shownMax))
    let next = shown.count < buckets.count ? shown.last?.name : nil
    return .xml(listing.document(shown, owner: exchange.owner, next: next))
  }

  /// A bucket that exists is the own of every client that may store something in it, and stays as it is. Many applications create
  /// their bucket whenever they start.
  func createBucket(
    _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    if !document.isEmpty {
      let wanted = try mappingFailures { () throws(S3Error) in try S3BucketLocation.region(try XMLDocument.s3(document))
      }
      if let wanted, let region = exchange.cluster.configuration.s3.region, wanted != region {
        throw ExchangeError(
          S3Error(
            .invalidLocationConstraint, "the region is \(region) (Region=)", details: [.locationConstraint: wanted]))
      }
    }
    let name = S3Name.bucket(exchange.bucket)
    if try await values.head(try Self.key(name), consistency: .majority) == nil {
      let need = Need(.create, keys: Array("\(exchange.bucket)/".utf8))
      try await access.check([need], exchange.subject, from: exchange.caller, at: client, exchange.cluster)
      var properties = S3Properties()
      properties.owner = exchange.owner.id
      _ = try await put(name, properties, if: ["If-None-Match": "*"])
    }
    return .written(HTTPResponseHead(status: 200, fields: ["Location": "/\(exchange.bucket)"]), [])
  }

  func headBucket(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    let region = exchange.cluster.configuration.s3.reportedRegion
    return .written(HTTPResponseHead(status: 200, fields: ["x-amz-bucket-region": region]), [])
  }

  /// Answers once no host has a lease of the bucket any more, also if another request has deleted it, or may have.
  func deleteBucket(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let outcome = await Result(of: { () async throws(ExchangeError) in try await removeBucket(exchange) })
    _ = await IOExecutor.current.wait(until: .after(BucketLeases.deletionDelay))
    return try outcome.get()
  }

  private func removeBucket(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    var request = ListRequest(prefix: Array("\(exchange.bucket)/".utf8))
    request.limit = 1
    guard try await page(request, exchange.cluster).entries.isEmpty else {
      throw ExchangeError(S3Error(.bucketNotEmpty))
    }
    guard try await values.delete(try Self.key(S3Name.bucket(exchange.bucket))) else {
      throw ExchangeError(S3Error(.noSuchBucket))
    }
    return .written(HTTPResponseHead(status: 204), [])
  }

  func changeBucketTags(_ exchange: S3Exchange, _ document: [UInt8]) async throws(ExchangeError) -> Response {
    var properties = try await bucket(exchange)
    switch exchange.request.action {
    case .getBucketTagging:
      guard !properties.tags.isEmpty else { throw ExchangeError(S3Error(.noSuchTagSet)) }
      let tags = try mappingFailures { () throws(S3Error) in try S3Tags(properties.tags, of: .bucket) }
      return .xml(tags.document)
    case .putBucketTagging:
      properties.tags = try mappingFailures { () throws(S3Error) in
        try S3Tags(try XMLDocument.s3(document), of: .bucket).tags
      }
    default: properties.tags = []
    }
    // It is the same bucket, though its time changes.
    guard try await put(S3Name.bucket(exchange.bucket), properties, if: ["If-Match": "*"]) else {
      throw ExchangeError(S3Error(.noSuchBucket))
    }
    return .written(HTTPResponseHead(status: 204), [])
  }
}
