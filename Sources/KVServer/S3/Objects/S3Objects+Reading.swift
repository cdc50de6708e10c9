import KVCore
import KVHTTP
import KVReplica
import KVS3

/// GET and HEAD of objects.
extension S3Objects {
  nonisolated(nonsending) func read(
    _ operation: Operation, _ reading: S3ReadOptions, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Answer {
    var request = ValueRequest(operation, exchange.key)
    request.options.range = exchange.head.fields["Range"]
    request.preconditions = try Preconditions(s3: S3Conditions.ofObject(exchange.head), ignoresUnreadable: true)
    do throws(ExchangeError) {
      if let part = reading.part {
        request.options.range = try await range(ofPart: part, exchange, request.options.range)
      }
      guard let name = exchange.version else { return try await values.answer(request).adjustedForVersioning(exchange) }
      let found = try await versions.read(request, name)
      guard let answer = found?.answer else { throw await catalog.notFoundError(found?.version.record, exchange) }
      return answer.adjustedForVersioning(exchange)
    } catch {
      throw await refinedError(error, exchange)
    }
  }

  /// Returns the Range header that selects a part. An object that was not uploaded in parts has a single part, the
  /// whole object.
  private func range(
    ofPart number: Int, _ exchange: S3Exchange, _ range: String?
  ) async throws(ExchangeError) -> String? {
    guard range == nil else { throw ExchangeError(S3Error(.invalidRequest, "both a part and a range are asked for")) }
    let object = try await catalog.object(exchange).head
    let properties = S3Properties(object.fields)
    let sizes = properties.partSizes
    if properties.partCount == nil, number == 1 { return object.byteCount == 0 ? nil : "bytes=0-" }
    if object.byteCount == 0, number <= sizes.count { return nil }
    guard number <= sizes.count, sizes[number - 1] > 0 else {
      let details: [S3Error.Detail: String] = [
        .partNumberRequested: "\(number)", .actualPartCount: "\(properties.partCount ?? 1)",
      ]
      throw ExchangeError(S3Error(.invalidPart, "the object has no part \(number)", details: details))
    }
    let start = sizes[..<(number - 1)].reduce(0, +)
    return "bytes=\(start)-\(start + sizes[number - 1] - 1)"
  }

  /// Refines the store's "not found" into S3's more specific errors, such as NoSuchBucket.
  private func refinedError(_ error: ExchangeError, _ exchange: S3Exchange) async -> ExchangeError {
    guard case .refused(let failure) = error, failure.kind == .notFound, failure.s3Code == nil else { return error }
    return await catalog.notFoundErrorForCurrent(exchange)
  }

  /// Handles GetObjectAttributes.
  func objectAttributes(
    _ request: S3AttributesRequest, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Response {
    let version = try await self.catalog.object(exchange)
    let object = version.head
    let conditions = try Preconditions(s3: S3Conditions.ofObject(exchange.head), ignoresUnreadable: true)
    switch conditions.evaluate(object.stateWithTags, for: .get) {
    case .proceed: break
    case .notModified: return .notModified(object)
    case .failed: throw ExchangeError(S3Error(.preconditionFailed))
    }
    let known = S3Object(object)
    let document = request.document(
      tag: known.tag, byteCount: object.byteCount, checksum: known.checksum, partCount: known.properties.partCount,
      parts: known.parts)
    var fields = version.fields
    fields.append("Last-Modified", object.modifiedAt.formatted)
    return .xml(document, fields)
  }
}

extension Answer {
  /// Returns the answer with a version record if and only if the bucket has versioning.
  fileprivate func adjustedForVersioning(_ exchange: S3Exchange) -> Answer {
    let hasVersioning = exchange.versioning != nil
    return switch response {
    case .value(let head) where hasVersioning != (head.versionRecord != nil):
      Answer(.value(head.shownToS3(hasVersioning: hasVersioning)), value)
    case .notModified(let head): Answer(.notModified(head.shownToS3(hasVersioning: hasVersioning)))
    default: self
    }
  }
}
