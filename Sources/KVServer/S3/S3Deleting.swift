import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// DELETE of one object or of many.
extension S3Gateway {
  func deleteObject(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await bucket(exchange)
    let conditions = try await S3Condition(exchange.head).fields(for: exchange.key, values)
    // What is not there need not be deleted.
    try await values.delete(exchange.key, if: try Preconditions(s3: conditions))
    return .deleted(exchange.key, existed: true)
  }

  func deleteObjects(
    _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let controls = ControlCharacters(document)
    let wanted = try refusing { () throws(S3Error) in
      try S3Deletions(try XMLDocument.s3(controls.document), bucket: exchange.bucket, controls)
    }
    let objects = wanted.objects.map { object in
      if object.error != nil { return object }
      let need = Need(.delete, keys: S3Name.object(object.key, in: exchange.bucket).bytes)
      let mayDelete = access.permits(need, to: exchange.caller, at: client, exchange.cluster.configuration.access)
      return mayDelete ? object : S3DeleteResult(key: object.key, error: S3Error(.accessDenied))
    }
    try await bucket(exchange)
    let removals = await objects.requestEach { object throws(ExchangeError) in
      if object.error == nil { try await values.delete(S3Name.object(object.key, in: exchange.bucket)) }
    }
    let results = zip(objects, removals).map { object, removal in
      guard case .failure(let error) = removal else { return object }
      return S3DeleteResult(key: object.key, error: S3Error(error))
    }
    return .xml(S3DeleteResult.document(results, isQuiet: wanted.isQuiet))
  }
}

extension S3Error {
  /// What a client is told of a request that was made for it.
  fileprivate init(_ error: ExchangeError) {
    if case .refused(let failure) = error { self.init(failure) } else { self.init(.internalError) }
  }
}

extension Response {
  /// A document.
  static func xml(_ document: [UInt8]) -> Response {
    .written(HTTPResponseHead(status: 200, fields: ["Content-Type": "application/xml"]), document)
  }
}
