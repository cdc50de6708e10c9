import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Looks up buckets, objects, versions and uploads, and stores their records. The catalog checks no permissions.
final class S3Catalog: Sendable {
  let values: LargeValues
  private let leases = BucketLeases()

  init(_ values: LargeValues) { self.values = values }

  /// Returns the head of the value stored under `name`, or nil if there is none.
  func head(_ name: [UInt8]) async throws(ExchangeError) -> ValueHead? { try await values.head(try Key(s3: name)) }

  /// Returns the properties of the request's bucket. Throws if it does not exist or does not have the owner that the
  /// client expects.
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

  /// Throws like `bucket`, but skips the lookup while this host has a lease on the bucket.
  nonisolated(nonsending) func checkBucket(_ exchange: S3Exchange) async throws(ExchangeError) {
    let now = Instant.now
    if exchange.request.expectedOwner == nil, leases.covers(exchange.bucket, at: now) { return }
    try await bucket(exchange)
    leases.grant(exchange.bucket, askedAt: now)
  }

  /// Stores an empty value as the record of a bucket or upload. Returns false if a condition fails.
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
  /// Creates the PUT request that stores an object or another S3 record.
  init(
    storing key: Key, _ kept: HTTPFields, _ properties: S3Properties, if conditions: HTTPFields = [:],
    wanted: [StatedDigest.Algorithm] = [], _ write: S3WriteTerms = S3WriteTerms()
  ) throws(ExchangeError) {
    self.init(.put, key)
    var properties = properties
    if !write.terms.updatesMetadataOnly { properties.session = write.session }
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

  /// Returns the metadata to store with the value: `kept`, and `properties` encoded into the remaining space.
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
    let text = try properties.encoded(bytesMax: min(room, S3Properties.bytesMax))
    if !text.isEmpty { fields.append(ValueFields.s3Name, text) }
    return fields
  }
}

extension Preconditions {
  /// Parses the conditional headers of an S3 request.
  init(s3 fields: HTTPFields, ignoresUnreadable: Bool = false) throws(ExchangeError) {
    do throws(HTTPSyntaxError) { try self.init(fields, now: .now, ignoresUnreadable: ignoresUnreadable) } catch {
      throw ExchangeError(S3Error(.invalidArgument, error.reason))
    }
  }
}

extension XMLDocument {
  /// Parses an S3 client's document and returns its root element.
  static func s3(_ bytes: [UInt8]) throws(S3Error) -> XMLElement {
    do throws(XMLError) { return try parse(bytes) } catch { throw S3Error(.malformedXML, "\(error)") }
  }
}

extension Key {
  /// Creates a key from `name`. Throws KeyTooLongError if client input has made it too long.
  init(s3 name: [UInt8]) throws(ExchangeError) {
    do throws(KeyError) { self = try Key(name) } catch { throw ExchangeError(S3Error(.keyTooLong)) }
  }
}
