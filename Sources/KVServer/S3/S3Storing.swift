import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// What the gateway stores under names of its own, and how requests of S3 become those of the node.
extension S3Gateway {
  /// The key of a name. One that a client has made may be too long.
  static func key(_ name: [UInt8]) throws(ExchangeError) -> Key {
    do throws(KeyError) { return try Key(name) } catch { throw ExchangeError(S3Error(.keyTooLong)) }
  }

  /// What is kept under a name; nil if there is nothing.
  func head(_ name: [UInt8]) async throws(ExchangeError) -> ValueHead? { try await values.head(try Self.key(name)) }

  /// Stores what has no bytes, and stands for something of S3's. False if a condition does not hold.
  func put(
    _ name: [UInt8], _ properties: S3Properties, keeping kept: HTTPFields = [:], if conditions: HTTPFields = [:]
  ) async throws(ExchangeError) -> Bool {
    let request = try ValueRequest(storing: try Self.key(name), kept, properties, if: conditions)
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
