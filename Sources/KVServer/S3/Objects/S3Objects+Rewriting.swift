import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// New metadata for an object whose bytes do not change.
struct S3FieldsChange {
  var storedFields: HTTPFields
  var properties: S3Properties
  /// Conditions on the change, in addition to the object being unchanged.
  var conditions: HTTPFields = [:]
  /// Whether the object keeps its modification time.
  var keepsTime = false
  var write = S3WriteTerms()
}

/// Changes of an object's metadata only: tags, and a copy of the object onto itself.
extension S3Objects {
  /// The maximum number of attempts to change tags while other clients write the object.
  private static let tagAttemptsMax = 16

  /// Reads or changes the tags of an object.
  func changeTags(_ exchange: S3Exchange, _ document: [UInt8]) async throws(ExchangeError) -> Response {
    let wanted: [S3Tags.Tag]
    switch exchange.request.action {
    case .getObjectTagging:
      let present = try await catalog.object(exchange)
      return .xml(
        try mappingFailures { () throws(S3Error) in try S3Tags(S3Properties(present.head.fields).tags).document },
        present.fields)
    case .putObjectTagging:
      wanted = try mappingFailures { () throws(S3Error) in try S3Tags(try XMLDocument.s3(document), of: .object).tags }
    default: wanted = []
    }
    let version = try await set(wanted, exchange)
    let isDeletion = exchange.request.action == .deleteObjectTagging
    return .written(HTTPResponseHead(status: isDeletion ? 204 : 200, fields: version.fields), [])
  }

  private func set(_ tags: [S3Tags.Tag], _ exchange: S3Exchange) async throws(ExchangeError) -> S3Version {
    var attempt = 0
    while true {
      attempt += 1
      do throws(ExchangeError) {
        let present = try await catalog.object(exchange)
        var change = S3FieldsChange(storedFields: [:], properties: S3Properties(present.head.fields), keepsTime: true)
        present.head.fields.append(to: &change.storedFields)
        change.properties.tags = tags
        change.write = exchange.writeTerms
        if present.hasVersionRecord { change.write.keepsVersions = true }
        change.write.terms.updatesMetadataOnly = change.write.keepsVersions
        _ = try await rewrite(present, change, exchange)
        return present
      } catch {
        guard case .refused(let failure) = error, [.preconditionFailed, .conflict].contains(failure.kind),
          attempt < Self.tagAttemptsMax
        else { throw error }
      }
    }
  }

  /// Replaces an object's metadata, provided that the object has not changed.
  ///
  /// The request composes the object from its own whole content, which the owners carry out by changing only the
  /// metadata.
  func rewrite(
    _ version: S3Version, _ change: S3FieldsChange, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> ValueHead {
    let (key, object) = (version.storedKey, version.head)
    var conditions = change.conditions
    conditions.requireUnchanged(object)
    let storedAt = change.keepsTime ? Int64(max(object.modifiedAt.secondsSince1970, 0)) * 1_000_000_000 : nil
    guard let checksum = object.checksum, object.byteCount > 0 else {
      // Composition needs bytes and a checksum that identifies them, so fall back to a copy.
      var new = S3Transfer(to: key, change.write)
      (new.storedFields, new.properties, new.conditions) = (change.storedFields, change.properties, conditions)
      new.checksum = change.properties.checksum == nil ? S3Object(object).checksum?.algorithm : nil
      new.storedAtNanoseconds = storedAt
      return try await transfer(key, object, new, exchange)
    }
    let digests = StatedDigest.storedDigests(in: object.fields.digests)
    var request = try ValueRequest(
      storing: key, change.storedFields, change.properties, if: conditions, wanted: digests.map(\.algorithm),
      change.write)
    (request.options.peerOperation, request.options.storedAtNanoseconds) = (.compose, storedAt)
    // With versioning, a copy onto itself keeps the object twice, so it counts against the quota.
    let claim = values.claim(for: request)
    defer { claim?.end() }
    try await claim?.grow(to: max(object.byteCount, Charge.bytesMin))
    let whole = Composition([Composition.Part(of: key, checksum, 0..<object.byteCount)])
    return try await storedHead(by: request, try await values.answer(request, bytes: whole.encoded).response)
  }
}

extension HTTPFields {
  /// Adds conditions that the key still holds `value`, so that another client's concurrent write is not overwritten.
  mutating func requireUnchanged(_ value: ValueHead) {
    guard let checksum = value.checksum else { return }
    if !contains("If-Match") { append("If-Match", "\"\(checksum.entityTag)\"") }
    if let version = value.blob { replace(Preconditions.versionField, by: version.text) }
  }
}
