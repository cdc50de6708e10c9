import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// DELETE of one object or of many.
extension S3Gateway {
  func deleteObject(_ exchange: S3Exchange) async throws(ExchangeError) -> Response {
    try await checkBucket(exchange)
    try await delete(exchange.key, if: S3Condition(exchange.head))
    return .deleted(exchange.key, existed: true)
  }

  /// How often a conditional deletion looks again because another client has written the object.
  private static let deletionAttemptsMax = 16

  /// Deletes the very version of which the condition holds: the same bytes stored again can have another ETag.
  private func delete(_ key: Key, if condition: S3Condition) async throws(ExchangeError) {
    // What is not there need not be deleted.
    guard !condition.isEmpty else { return _ = try await values.delete(key) }
    for attempt in 1... {
      let present = try await values.singleFiles.state(of: key)
      var conditions = try condition.fields(given: present)
      if let value = present.value { conditions.demand(value) }
      do throws(ExchangeError) { return _ = try await values.delete(key, if: try Preconditions(s3: conditions)) } catch
      {
        guard error.kind == .preconditionFailed, attempt < Self.deletionAttemptsMax else { throw error }
      }
    }
  }

  func deleteObjects(
    _ exchange: S3Exchange, _ document: [UInt8], at client: borrowing Client
  ) async throws(ExchangeError) -> Response {
    let controls = ControlCharacters(document)
    let wanted = try mappingFailures { () throws(S3Error) in
      try S3Deletions(try XMLDocument.s3(controls.document), bucket: exchange.bucket, controls)
    }
    let objects = wanted.objects.map { object in
      if object.error != nil { return object }
      let need = Need(.delete, keys: S3Name.object(object.key, in: exchange.bucket).bytes)
      let mayDelete = access.permits(need, to: exchange.caller, at: client, exchange.cluster.access)
      return mayDelete ? object : object.failing(S3Error(.accessDenied))
    }
    try await checkBucket(exchange)
    let removals = await objects.requestEach { object throws(ExchangeError) in
      guard object.error == nil else { return }
      try await self.delete(S3Name.object(object.key, in: exchange.bucket), if: S3Condition(ifMatch: object.tag))
    }
    let results = zip(objects, removals).map { object, removal in
      guard case .failure(let error) = removal else { return object }
      return object.failing(S3Error(error))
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
