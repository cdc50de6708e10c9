import KVCore
import KVHTTP
import KVReplica
import KVS3

/// GET and HEAD of objects.
extension S3Gateway {
  nonisolated(nonsending) func read(
    _ operation: Operation, _ reading: S3Reading, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Answer {
    var request = ValueRequest(operation, exchange.key)
    request.options.range = exchange.head.fields["Range"]
    request.preconditions = try Preconditions(s3: S3Conditions.ofObject(exchange.head), ignoresUnreadable: true)
    do throws(ExchangeError) {
      if let part = reading.part {
        request.options.range = try await range(ofPart: part, exchange, request.options.range)
      }
      return try await values.answer(request)
    } catch {
      throw await explained(error, exchange)
    }
  }

  /// Where a part of an object lies. Any object that was not uploaded in parts has one, the whole.
  private func range(
    ofPart number: Int, _ exchange: S3Exchange, _ range: String?
  ) async throws(ExchangeError) -> String? {
    guard range == nil else { throw ExchangeError(S3Error(.invalidRequest, "both a part and a range are asked for")) }
    guard let object = try await values.head(exchange.key) else {
      throw .refused(.absent(.get, exchange.key))
    }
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

  /// An error of the store, less exact than what S3 would say: where there is no object, there may be no bucket.
  private func explained(_ error: ExchangeError, _ exchange: S3Exchange) async -> ExchangeError {
    guard case .refused(let failure) = error, failure.kind == .notFound, failure.s3Code == nil else { return error }
    do throws(ExchangeError) {
      try await bucket(exchange)
      return ExchangeError(S3Error(.noSuchKey))
    } catch {
      return error
    }
  }

  /// What is known of an object beside its bytes.
  func objectAttributes(
    _ question: S3AttributesQuestion, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> Response {
    let object = try await self.object(exchange)
    let conditions = try Preconditions(s3: S3Conditions.ofObject(exchange.head), ignoresUnreadable: true)
    switch conditions.evaluate(object.stateWithTags, for: .get) {
    case .proceed: break
    case .notModified: return .notModified(object)
    case .failed: throw ExchangeError(S3Error(.preconditionFailed))
    }
    let known = S3Object(object)
    let document = question.document(
      tag: known.tag, byteCount: object.byteCount, checksum: known.checksum, partCount: known.properties.partCount,
      parts: known.parts)
    return .written(
      HTTPResponseHead(
        status: 200, fields: ["Content-Type": "application/xml", "Last-Modified": object.modifiedAt.formatted]),
      document)
  }

  /// The head of the object that is asked about, or why there is none.
  func object(_ exchange: S3Exchange) async throws(ExchangeError) -> ValueHead {
    if let object = try await values.head(exchange.key) { return object }
    try await bucket(exchange)
    throw ExchangeError(S3Error(.noSuchKey))
  }
}
