import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire
import Logging

/// Handles the actions on objects. This file implements PUT.
struct S3Objects: Sendable {
  let catalog: S3Catalog
  let access: AccessControl
  let logger: Logger

  var values: LargeValues { catalog.values }
  var versions: VersionedValues { catalog.versions }

  nonisolated(nonsending) func putObject(_ exchange: S3Exchange, _ body: inout RequestBody) async throws(ExchangeError)
    -> Answer
  {
    try await catalog.checkBucket(exchange)
    let conditions = try await S3Condition(exchange.head).fields(for: exchange.key, values)
    var properties = S3Properties()
    properties.tags = try mappingFailures { () throws(S3Error) in try S3Tags(exchange.head).tags }
    let kept = S3Answer.storedFields(of: exchange.head)
    return try await put(exchange.key, kept, properties, conditions, exchange) {
      request, checksum throws(ExchangeError) in try await store(request, checksum, exchange, &body)
    }
  }

  /// Stores the body as for any other client, after decoding it if it is `aws-chunked`.
  nonisolated(nonsending) func store(
    _ request: ValueRequest, _ checksum: S3ChecksumRequest?, _ exchange: S3Exchange, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    if case .chunks = exchange.payload { return try await putChunks(request, checksum, exchange, &body) }
    return try await values.answer(request, &body)
  }

  /// Builds the request that stores the body under `key`, calls `store` to execute it, and returns S3's response.
  nonisolated(nonsending) func put(
    _ key: Key, _ kept: HTTPFields, _ properties: S3Properties, _ conditions: HTTPFields, _ exchange: S3Exchange,
    wanted: S3Checksum.Algorithm? = nil,
    by store: (ValueRequest, S3ChecksumRequest?) async throws(ExchangeError) -> Answer
  ) async throws(ExchangeError) -> Answer {
    let stated = try mappingFailures { () throws(S3Error) in try S3StatedBody(exchange) }
    if let wanted { try mappingFailures { () throws(S3Error) in try stated.checksum?.check(isOfUpload: wanted) } }
    let algorithm = wanted ?? stated.checksum?.algorithm
    var properties = properties
    properties.hasMD5Checksum = algorithm == .md5
    // Parts, which have reserved keys, are not versioned.
    let write = key.isReserved ? S3WriteTerms() : try exchange.newVersionTerms()
    var request = try ValueRequest(
      storing: key, kept, properties, if: conditions,
      wanted: exchange.digestsToStore(algorithm, hasMD5: stated.digests.contains { $0.algorithm == .md5 }), write)
    request.options.digests = stated.digests
    request.options.idempotencyKey = S3Condition(exchange.head).idempotencyKey
    request.body = (try? exchange.head.bodyFraming()) ?? .none
    if request.body == .none { throw ExchangeError(S3Error(.missingContentLength)) }
    if case .length(let byteCount) = request.body { request.valueBytes = byteCount }
    do throws(ExchangeError) {
      let answer = try await store(request, stated.checksum)
      try request.checkLock(of: answer.response)
      guard let object = S3Object(storedBy: request, answer.response) else { return answer }
      return Answer(
        .written(HTTPResponseHead(status: 200, fields: object.uploadResponseFields), []),
        receivedBytes: answer.receivedBytes)
    } catch {
      throw S3StatedBody.translatedError(error, exchange.payload)
    }
  }
}
