import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// Completion of a multipart upload. The object's owners assemble it from the parts, which they store locally.
extension S3Uploads {
  func completeUpload(
    _ id: String, _ exchange: S3Exchange, _ document: [UInt8], _ location: String
  ) async throws(ExchangeError) -> Response {
    let wanted = try mappingFailures { () throws(S3Error) in try S3Completion(try XMLDocument.s3(document)) }
    let stated = try mappingFailures { () throws(S3Error) in try S3ChecksumRequest(exchange.head) }
    let object: S3Object
    do throws(ExchangeError) { object = try await complete(wanted, id, exchange) } catch {
      // Another request may have completed the upload, and removed its record or its parts.
      guard case .refused(let failure) = error else { throw error }
      let present = try await values.singleFiles.state(of: exchange.key)
      guard let made = S3Object(present, madeBy: id) else {
        throw .refused(failure.kind == .notFound ? present.damage ?? failure : failure)
      }
      object = made
    }
    try mappingFailures { () throws(S3Error) in try wanted.check(object, stated) }
    // The object is stored even if this deletion fails.
    _ = try? await values.delete(try Key(s3: exchange.upload(id).name))
    let result = S3CompleteResult(
      location: location, bucket: exchange.bucket,
      key: exchange.objectKey, tag: object.tag, checksum: object.checksum)
    var fields: HTTPFields = [:]
    fields.append(newVersion: object.version)
    return .xml(result.document, fields)
  }

  private func complete(
    _ wanted: S3Completion, _ id: String, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> S3Object {
    let name = exchange.upload(id)
    guard let address = name.address, var upload = try await PartUpload(at: address, values) else {
      throw await noSuchUpload(exchange)
    }
    let present = try await allParts(of: name, exchange.cluster)
    let parts = try mappingFailures { () throws(S3Error) in try Self.selectedParts(wanted, of: present, exchange.head) }
    var kind = try await kind(of: upload, id, parts, wanted, exchange)
    let wasBegunEarlier = upload.record.attempts.isEmpty && present.first?.number == 0
    do throws(ExchangeError) {
      try await upload.complete(&kind, after: wasBegunEarlier ? try await earlierAttempt(name) : nil)
    } catch {
      if upload.record.attempts.isAborting { throw await noSuchUpload(exchange) }
      guard case .refused(upload.conflictFailure) = error else { throw error }
      throw await conflictError(id, exchange)
    }
    guard let object = kind.object else { throw await noSuchUpload(exchange) }
    return object
  }

  private func conflictError(_ id: String, _ exchange: S3Exchange) async -> ExchangeError {
    do throws(ExchangeError) { _ = try await upload(id, exchange) } catch { return error }
    return ExchangeError(S3Error(.slowDown, "other requests are completing the upload"))
  }

  /// Reads a completion attempt of an earlier release, which recorded it as part 0 with the checksum and time of the
  /// key's previous value.
  private func earlierAttempt(_ name: S3UploadName) async throws(ExchangeError) -> CompletionAttempts? {
    guard let record = try await values.head(try Key(s3: name.part(0)), consistency: .majority) else { return nil }
    let present = try await values.singleFiles.state(of: name.object)
    let text = present.value.map { "\($0.checksum?.entityTag ?? ""),\($0.modifiedAt.secondsSince1970)" } ?? "nothing"
    let fence = S3Properties(record.fields).replacedValueID == text ? present.fence : nil
    return CompletionAttempts(unknownUnder: fence ?? .alwaysFailing)
  }

  private func allParts(
    of upload: S3UploadName, _ cluster: Cluster
  ) async throws(ExchangeError) -> [(number: Int, value: ListedValue)] {
    var all: [(number: Int, value: ListedValue)] = []
    while true {
      let page = try await parts(of: upload, after: all.last?.number ?? -1, max: S3Completion.partsMax, cluster)
      all += page.parts
      if !page.isTruncated || page.parts.isEmpty { return all }
    }
  }

  /// Returns the uploaded parts that the client lists, after checking their ETags and sizes.
  private static func selectedParts(
    _ wanted: S3Completion, of present: [(number: Int, value: ListedValue)], _ head: HTTPRequestHead
  ) throws(S3Error) -> [ListedValue] {
    let found = Dictionary(present) { first, _ in first }
    var parts: [ListedValue] = []
    for part in wanted.parts {
      guard part.number > 0, let value = found[part.number], value.checksum != nil, value.s3Tag == part.tag else {
        throw S3Error(
          .invalidPart, "part \(part.number) has not come, or has another tag",
          details: [.partNumber: "\(part.number)", .entityTag: part.tag])
      }
      parts.append(value)
    }
    for (part, value) in zip(wanted.parts, parts).dropLast() where value.byteCount < Geometry.partBytesMin {
      throw S3Error(
        .entityTooSmall,
        details: [
          .partNumber: "\(part.number)", .entityTag: part.tag, .proposedSize: "\(value.byteCount)",
          .minSizeAllowed: "\(Geometry.partBytesMin)",
        ])
    }
    let byteCount = parts.reduce(0) { $0 + $1.byteCount }
    if let stated = head.fields["x-amz-mp-object-size"], Int(stated) != byteCount {
      throw S3Error(.invalidRequest, "x-amz-mp-object-size: the parts have \(byteCount) bytes together")
    }
    return parts
  }

  /// Prepares the request and properties of the object that is assembled from `parts`.
  private func kind(
    of upload: PartUpload, _ id: String, _ parts: [ListedValue], _ wanted: S3Completion, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> MultipartKind {
    var properties = S3Properties(upload.fields)
    guard try [VersionLock(), properties.lock].contains(exchange.statedLock) else {
      throw ExchangeError(S3Error(.invalidRequest, "the upload was created with another lock; state it there"))
    }
    let write = try exchange.newVersionTerms(properties.lock)
    (properties.uploadID, properties.lock) = (id, VersionLock())
    properties.tag = Self.tag(of: parts)
    (properties.partCount, properties.partSizes) = (parts.count, parts.map(\.byteCount))
    let (wantedDigests, statedDigests) = try await resolveChecksums(&properties, of: parts, wanted, exchange)
    var kept: HTTPFields = [:]
    upload.fields.append(to: &kept)
    var request = try ValueRequest(storing: exchange.key, kept, properties, wanted: wantedDigests, write)
    (request.options.peerOperation, request.options.digests) = (.compose, statedDigests)
    return MultipartKind(
      values: values, id: id, request: request, sources: try Self.sources(parts), properties: properties,
      condition: S3Condition(exchange.head))
  }

  /// Returns the composition of the parts, omitting empty ones.
  private static func sources(_ parts: [ListedValue]) throws(ExchangeError) -> Composition {
    var sources: [Composition.Part] = []
    for part in parts where part.byteCount > 0 {
      guard let checksum = part.checksum else { preconditionFailure("a part without a checksum is not chosen") }
      sources.append(Composition.Part(of: try Key(s3: part.key), checksum, 0..<part.byteCount))
    }
    return Composition(sources)
  }

  /// Returns the ETag of a multipart object: the MD5 of the parts' MD5s, and their count. A part without an MD5
  /// contributes the store's checksum instead.
  private static func tag(of parts: [ListedValue]) -> String {
    let sums = parts.flatMap { part in
      Hexadecimal.bytes(Array((part.tag ?? part.checksum?.description ?? "").utf8)[...]) ?? []
    }
    return "\(Hexadecimal.digits(MD5.digest(sums)))-\(parts.count)"
  }
}

extension Client {
  /// Returns the absolute URL of `path`, with the scheme and host of the request.
  func location(_ path: [UInt8], _ exchange: S3Exchange) -> String {
    let scheme = body.stream.isEncrypted ? "https" : "http"
    return "\(scheme)://\(exchange.head.fields["Host"] ?? "")\(String(decoding: path, as: UTF8.self))"
  }
}
