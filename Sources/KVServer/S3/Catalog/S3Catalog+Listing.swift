import KVCore
import KVHTTP
import KVReplica
import KVS3

/// Listings of objects.
extension S3Catalog {
  /// Returns the next page of a listing, and throws if it is incomplete. S3 cannot mark a listing as incomplete, and
  /// clients delete what they do not see.
  func page(_ request: ListRequest, _ cluster: Cluster) async throws(ExchangeError) -> ListPage {
    let page = try await request.page { request throws(ExchangeError) in
      try await values.list(request, cluster)
    }
    guard page.missingNodes.isEmpty else { throw .refused(.incompleteListing(by: page.missingNodes)) }
    return page
  }

  func listSlots(_ asked: SlotsRequest, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    // A deleted bucket must not appear empty. One check for each pass of a follower is enough.
    if asked.group == nil { _ = try await bucket(exchange) }
    let prefix = Array((exchange.rules.prefix + asked.prefix).prefix(Key.bytesMax))
    let request = SlotsRequest(prefix: prefix, group: asked.group, slotIndices: asked.slotIndices)
    guard let answer = try await values.singleFiles.slots(request) else {
      throw .notImplemented("?\(SlotsRequest.parameter) before all hosts have this release and a layout")
    }
    let fields: HTTPFields = ["Content-Type": "application/octet-stream", "Cache-Control": "no-store"]
    return .written(HTTPResponseHead(status: 200, fields: fields), answer.bytes)
  }

  func listObjects(_ listing: S3ObjectListing, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let owner = exchange.owner(try await self.bucket(exchange))
    let bucket = Array("\(exchange.bucket)/".utf8)
    var request = ListRequest(prefix: bucket + listing.prefix)
    request.delimiter = listing.delimiter ?? []
    request.limit = max(listing.max, 1)
    if let after = listing.after { request.from = request.first(after: bucket + after) }
    // With max-keys=0 the page is empty and not truncated.
    let page =
      listing.max == 0
      ? ListPage(entries: [], next: nil) : try await page(request, exchange.cluster)
    let objects = page.entries.compactMap { entry -> S3ListedObject? in
      guard case .value(let value) = entry else { return nil }
      return S3ListedObject(
        key: Array(value.key.dropFirst(bucket.count)), byteCount: value.byteCount, modified: value.modifiedAt,
        millisecond: value.millisecond, tag: value.s3Tag, owner: owner)
    }
    let prefixes = page.entries.compactMap { entry -> [UInt8]? in
      if case .group(let name) = entry { Array(name.dropFirst(bucket.count)) } else { nil }
    }
    let next = page.next == nil ? nil : page.entries.last.map { Array($0.name.dropFirst(bucket.count)) }
    return .xml(listing.document(bucket: exchange.bucket, objects, prefixes: prefixes, next: next))
  }
}

extension ListRequest {
  /// Returns the next non-empty page, or the last page. After many deletions a listing may have empty pages in the
  /// middle, which S3 clients mistake for its end.
  func page(_ ask: (ListRequest) async throws(ExchangeError) -> ListPage) async throws(ExchangeError) -> ListPage {
    var request = self
    while true {
      let page = try await ask(request)
      guard page.entries.isEmpty, let next = page.next else { return page }
      request.from = next
    }
  }

  /// Returns the key at which a listing resumes after `position`, a key or common prefix of the previous page.
  func first(after position: [UInt8]) -> [UInt8] {
    guard group(of: position) == position else { return position + [0] }
    // Skip all keys that start with the common prefix.
    var next = position
    while let last = next.popLast() {
      if last < UInt8.max { return next + [last + 1] }
    }
    return position
  }
}
