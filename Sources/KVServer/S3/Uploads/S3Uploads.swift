import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Handles the actions on multipart uploads. Each upload has a record that holds the metadata of the future object.
struct S3Uploads: Sendable {
  let objects: S3Objects

  var catalog: S3Catalog { objects.catalog }
  var values: LargeValues { catalog.values }

  func createUpload(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let milliseconds = values.singleFiles.local.store.clock.nanoseconds / 1_000_000
    let new = await S3UploadName.choose(
      begunAtMilliseconds: milliseconds, of: exchange.objectKey, in: exchange.bucket, exchange.cluster.topology.layout)
    let (id, name) = (new.id, new.name)
    guard name.count <= Key.bytesMax else { throw ExchangeError(S3Error(.keyTooLong)) }
    var properties = try mappingFailures { () throws(S3Error) in
      var properties = S3Properties()
      properties.owner = exchange.owner.id
      properties.tags = try S3Tags(exchange.head).tags
      if let wanted = try S3ChecksumRequest(exchange.head) {
        properties.checksum = S3Checksum(wanted.algorithm, try wanted.uploadKind(), text: Self.checksumPlaceholder)
      }
      let stated = try S3StatedBody(exchange).objectDigests
      if !stated.isEmpty { properties.statedDigests = StatedDigest.dictionary(stated) }
      return properties
    }
    try await catalog.checkBucket(exchange)
    let (kept, write) = (S3Answer.storedFields(of: exchange.head), try exchange.newVersionTerms())
    // Metadata that the object cannot keep is refused before any part is sent.
    _ = try ValueRequest(storing: exchange.key, kept, properties, write)
    properties.lock = write.terms.lock
    _ = try await catalog.put(name, properties, keeping: kept)
    var fields: HTTPFields = ["Content-Type": "application/xml"]
    if let checksum = properties.checksum {
      fields.append("x-amz-checksum-algorithm", checksum.algorithm.rawValue)
      fields.append(S3Checksum.kindField, checksum.kind.rawValue)
    }
    let upload = S3Upload(key: exchange.objectKey, id: id, initiatedAt: .now, owner: exchange.owner)
    return .written(HTTPResponseHead(status: 200, fields: fields), upload.document(bucket: exchange.bucket))
  }

  func putPart(
    _ number: Int, of upload: String, _ exchange: S3Exchange, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let begun = try await self.upload(upload, exchange)
    let key = try Key(s3: exchange.upload(upload).part(number))
    let wanted = S3Properties(begun.fields).checksum?.algorithm
    return try await objects.put(key, HTTPFields(ofPartOf: exchange.key), S3Properties(), [:], exchange, wanted: wanted)
    {
      request, checksum throws(ExchangeError) in
      // The object's length is known only at completion. Estimate it from the parts so far, so that an object that is
      // too large for its owners is placed elsewhere.
      var request = request
      let stated = exchange.head.fields["x-amz-decoded-content-length"].flatMap { Int(decimalDigits: $0) }
      request.options.requiredFreeBytes = (stated ?? request.valueBytes).map { min($0, 1 << 40) * number }
      return try await objects.store(request, checksum, exchange, &body)
    }
  }

  func copyPart(
    _ copy: S3Copy, _ number: Int, of upload: String, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Response {
    let copy = try await objects.resolvedSource(copy, exchange)
    let begun = try await self.upload(upload, exchange)
    return try await objects.answer(copy, exchange, isPart: true) { version throws(ExchangeError) in
      let source = version.head
      if let range = copy.range, range.upperBound >= source.byteCount {
        throw ExchangeError(
          S3Error(
            .invalidRange, "the source has \(Counted(source.byteCount, "byte"))",
            details: [.actualObjectSize: "\(source.byteCount)"]))
      }
      var new = S3Transfer(to: try Key(s3: exchange.upload(upload).part(number)), S3WriteTerms())
      (new.range, new.storedFields) = (copy.range, HTTPFields(ofPartOf: exchange.key))
      new.checksum = S3Properties(begun.fields).checksum?.algorithm
      new.digests = try mappingFailures { () throws(S3Error) in try S3StatedBody(exchange).objectDigests }
      return try await objects.transfer(version.storedKey, source, new, exchange)
    }
  }

  /// The placeholder for the checksum of an object that is not complete yet.
  private static let checksumPlaceholder = "-"

  /// Returns the record of an upload in progress. Throws if there is none.
  func upload(_ id: String, _ exchange: S3Exchange) async throws(ExchangeError) -> ValueHead {
    let name = exchange.upload(id)
    if name.isWellFormed, let upload = try await catalog.head(name.name) { return upload }
    throw await noSuchUpload(exchange)
  }

  /// Returns the error for a missing upload: NoSuchBucket if the bucket is missing too, otherwise NoSuchUpload.
  func noSuchUpload(_ exchange: S3Exchange) async -> ExchangeError {
    do throws(ExchangeError) { try await catalog.bucket(exchange) } catch { return error }
    return ExchangeError(S3Error(.noSuchUpload))
  }

  /// Throws if another access key started the upload. Called for create-only keys, which must not change or end such an
  /// upload.
  func checkCallerOwnsUpload(_ exchange: S3Exchange) async throws(ExchangeError) {
    guard let id = exchange.request.action.operands.changedUploadID else { return }
    let name = exchange.upload(id)
    guard name.isWellFormed, let upload = try await catalog.head(name.name) else { return }
    guard exchange.owner(S3Properties(upload.fields)).id != exchange.owner.id else { return }
    throw ExchangeError(S3Error(.accessDenied, "another access key began this upload: changing it needs write"))
  }

  func listUploads(_ listing: S3UploadListing, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let owner = exchange.owner(try await catalog.bucket(exchange))
    let all = S3UploadName.recordsPrefix(in: exchange.bucket)
    var request = ListRequest(prefix: all + listing.prefix)
    request.delimiter = listing.delimiter ?? []
    request.limit = max(listing.max, 1)
    if let key = listing.afterKey, request.group(of: all + key) == all + key {
      request.from = request.first(after: all + key)
    } else if let key = listing.afterKey {
      let after = S3UploadName(listing.afterUpload ?? "", of: key, in: exchange.bucket)
      request.from = listing.afterUpload == nil ? after.keyAfterObjectUploads : after.name + [0]
    }
    let page = try await catalog.page(request, exchange.cluster)
    let entries = page.entries.prefix(listing.max)
    let uploads = entries.compactMap { entry -> S3Upload? in
      guard case .value(let value) = entry, let name = S3UploadName(parsing: value.key) else { return nil }
      return S3Upload(key: name.objectKey, id: name.id, initiatedAt: name.begunAt ?? value.modifiedAt, owner: owner)
    }
    let prefixes = entries.compactMap { entry -> [UInt8]? in
      if case .group(let name) = entry { Array(name.dropFirst(all.count)) } else { nil }
    }
    let next = page.next == nil ? nil : entries.last.flatMap { Self.marker($0, behind: all.count) }
    return .xml(listing.document(bucket: exchange.bucket, uploads, prefixes: prefixes, next: next))
  }

  /// Returns the marker for the next page, given the last upload or common prefix of this page.
  private static func marker(_ entry: ListEntry, behind start: Int) -> (key: [UInt8], id: String)? {
    switch entry {
    case .value(let value): S3UploadName(parsing: value.key).map { ($0.objectKey, $0.id) }
    case .group(let name): (Array(name.dropFirst(start)), "")
    }
  }

  func listParts(_ listing: S3PartListing, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let begun = try await upload(listing.uploadID, exchange)
    let page = try await parts(
      of: exchange.upload(listing.uploadID), after: listing.afterPart, max: listing.max, exchange.cluster)
    let properties = S3Properties(begun.fields)
    let details = S3Upload(
      key: exchange.objectKey, id: listing.uploadID,
      initiatedAt: exchange.upload(listing.uploadID).begunAt ?? begun.modifiedAt, owner: exchange.owner(properties),
      checksum: properties.checksum.map { ($0.algorithm, $0.kind) })
    var known = [S3Checksum?](repeating: nil, count: page.parts.count)
    if let algorithm = properties.checksum?.algorithm {
      known = try await checksums(of: page.parts.map(\.value), algorithm, exchange.cluster)
    }
    let shown = zip(page.parts, known).map { part, checksum in
      S3Part(
        number: part.number, byteCount: part.value.byteCount, checksum: checksum,
        arrival: S3Part.Arrival(date: part.value.modifiedAt, tag: part.value.s3Tag))
    }
    return .xml(listing.document(bucket: exchange.bucket, details, shown, isTruncated: page.isTruncated))
  }

  /// Returns up to `max` uploaded parts whose numbers are greater than `number`.
  func parts(
    of upload: S3UploadName, after number: Int = 0, max: Int, _ cluster: Cluster
  ) async throws(ExchangeError) -> (parts: [(number: Int, value: ListedValue)], isTruncated: Bool) {
    var request = ListRequest(prefix: upload.partsPrefix)
    request.from = upload.part(min(number, S3Completion.partsMax) + 1)
    request.limit = Swift.max(max, 1)
    let page = try await catalog.page(request, cluster)
    let parts = page.entries.prefix(max).compactMap { entry -> (Int, ListedValue)? in
      guard case .value(let value) = entry, let number = S3UploadName.number(ofPart: value.key) else { return nil }
      return (number, value)
    }
    return (parts.map { (number: $0, value: $1) }, page.next != nil)
  }

  /// Ends an upload. If a completion has stored the object first, the response is NoSuchUpload, as for any completed
  /// upload.
  func abortUpload(_ id: String, _ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    let (head, name) = (try await upload(id, exchange), exchange.upload(id))
    // The record is empty until the first attempt to complete the upload.
    var isCompleted = head.byteCount > 0 ? await values.holdsObject(of: name) : false
    // No completion can use a record that has lost its checksum.
    if isCompleted || head.checksum == nil {
      try await values.delete(try Key(s3: name.name))
    } else {
      if let address = name.address, let upload = try await PartUpload(at: address, values) {
        try await values.cancel(upload, about: exchange.subject)
      }
      isCompleted = await values.holdsObject(of: name)
    }
    await removeParts(of: name)
    guard !isCompleted else { throw ExchangeError(S3Error(.noSuchUpload, "the upload has been completed")) }
    return .written(HTTPResponseHead(status: 204), [])
  }

  /// Removes the parts of an upload that has ended. What cannot be removed now is left to `UploadCollector`.
  func removeParts(of upload: S3UploadName) async {
    if upload.isWellFormed { try? await values.deleteMultipartParts(below: upload.partsPrefix) }
  }
}
