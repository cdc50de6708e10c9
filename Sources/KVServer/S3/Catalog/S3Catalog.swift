import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The buckets, objects, versions and uploads that exist, and the records that stand for them. It checks no permission.
final class S3Catalog: Sendable {
  let values: LargeValues
  private let leases = BucketLeases()

  init(_ values: LargeValues) { self.values = values }

  /// What is kept under a name; nil if there is nothing.
  func head(_ name: [UInt8]) async throws(ExchangeError) -> ValueHead? { try await values.head(try Key(s3: name)) }

  /// What is kept of a bucket that must be there, and its owner's, if the client names one.
  @discardableResult
  func bucket(_ exchange: S3Exchange) async throws(ExchangeError) -> S3Properties {
    S3Properties(try await bucketHead(exchange).fields)
  }

  func bucketHead(_ exchange: S3Exchange) async throws(ExchangeError) -> ValueHead {
    guard let bucket = try await head(S3Name.bucket(exchange.bucket)) else {
      throw ExchangeError(S3Error(.noSuchBucket))
    }
    if let expected = exchange.request.expectedOwner, expected != S3Properties(bucket.fields).owner {
      throw ExchangeError(S3Error(.accessDenied, "the bucket belongs to somebody else"))
    }
    return bucket
  }

  /// Fails as `bucket` does, but mostly without asking.
  nonisolated(nonsending) func checkBucket(_ exchange: S3Exchange) async throws(ExchangeError) {
    let now = Instant.now
    if exchange.request.expectedOwner == nil, leases.covers(exchange.bucket, at: now) { return }
    try await bucket(exchange)
    leases.grant(exchange.bucket, askedAt: now)
  }

  /// Stores what has no bytes, and stands for something of S3's. False if a condition does not hold.
  func put(
    _ name: [UInt8], _ properties: S3Properties, keeping kept: HTTPFields = [:], if conditions: HTTPFields = [:]
  ) async throws(ExchangeError) -> Bool {
    let request = try ValueRequest(storing: try Key(s3: name), kept, properties, if: conditions)
    do throws(ExchangeError) {
      _ = try await values.answer(request)
      return true
    } catch {
      guard case .refused(let failure) = error, failure.kind == .preconditionFailed else { throw error }
      return false
    }
  }
}

extension ValueRequest {
  /// What stores an object, or something else of S3's.
  init(
    storing key: Key, _ kept: HTTPFields, _ properties: S3Properties, if conditions: HTTPFields = [:],
    wanted: [StatedDigest.Algorithm] = [], _ write: S3WriteTerms = S3WriteTerms()
  ) throws(ExchangeError) {
    self.init(.put, key)
    let fields = try mappingFailures { () throws(S3Error) in
      try Self.fields(kept, properties, wanted, bytesMax: write.fieldsBytesMax)
    }
    preconditions = try Preconditions(s3: conditions)
    do throws(HTTPSyntaxError) {
      options.wantedDigests = wanted
      options.fields = try ValueFields(fields, digests: wanted)
    } catch {
      throw ExchangeError(S3Error(.metadataTooLarge, error.reason))
    }
    (options.versionTerms, options.expectsLock) = (write.terms, write.isLocked)
    guard write.keepsVersions,
      options.fields.byteCount(with: wanted) > write.fieldsBytesMax
    else { return }
    throw ExchangeError(
      S3Error(.metadataTooLarge, "with versions, metadata and tags have at most \(write.fieldsBytesMax) bytes"))
  }

  /// What is kept beside the value: all of it has to fit together.
  private static func fields(
    _ kept: HTTPFields, _ properties: S3Properties, _ wanted: [StatedDigest.Algorithm], bytesMax: Int
  ) throws(S3Error) -> HTTPFields {
    var fields: HTTPFields = [:]
    for field in kept where field.name != ValueFields.s3Name && field.name != ValueFields.digestName {
      fields.append(field.name, field.value)
    }
    if properties.isEmpty { return fields }
    let others = (try? ValueFields(kept))?.byteCount(with: wanted) ?? 0
    let room = bytesMax - others - "\r\n\(ValueFields.s3Name): \r\n".utf8.count
    fields.append(ValueFields.s3Name, try properties.encoded(bytesMax: min(room, S3Properties.bytesMax)))
    return fields
  }
}

extension Preconditions {
  /// Those that the fields of a request of S3 state.
  init(s3 fields: HTTPFields, ignoresUnreadable: Bool = false) throws(ExchangeError) {
    do throws(HTTPSyntaxError) { try self.init(fields, now: .now, ignoresUnreadable: ignoresUnreadable) } catch {
      throw ExchangeError(S3Error(.invalidArgument, error.reason))
    }
  }
}

extension XMLDocument {
  /// The outermost element of a document that a client of S3 has sent.
  static func s3(_ bytes: [UInt8]) throws(S3Error) -> XMLElement {
    do throws(XMLError) { return try parse(bytes) } catch { throw S3Error(.malformedXML, "\(error)") }
  }
}

extension Key {
  /// The key of a name. One that a client has made may be too long.
  init(s3 name: [UInt8]) throws(ExchangeError) {
    do throws(KeyError) { self = try Key(name) } catch { throw ExchangeError(S3Error(.keyTooLong)) }
  }
}
