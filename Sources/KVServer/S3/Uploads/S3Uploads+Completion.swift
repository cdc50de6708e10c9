import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The end of a multipart upload: the owners of the object make it out of the parts, which lie beside each other on them.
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
    // The object is stored whatever becomes of this.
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
    let parts = try mappingFailures { () throws(S3Error) in try Self.chosen(wanted, of: present, exchange.head) }
    var kind = try await kind(of: upload, id, parts, wanted, exchange)
    let wasBegunEarlier = upload.record.attempts.isEmpty && present.first?.number == 0
    do throws(ExchangeError) {
      try await upload.complete(&kind, after: wasBegunEarlier ? try await earlierAttempt(name) : nil)
    } catch {
      guard case .refused(upload.overtaken) = error else { throw error }
      throw await overtaken(id, exchange)
    }
    guard let object = kind.object else { throw await noSuchUpload(exchange) }
    return object
  }

  private func overtaken(_ id: String, _ exchange: S3Exchange) async -> ExchangeError {
    do throws(ExchangeError) { _ = try await upload(id, exchange) } catch { return error }
    return ExchangeError(S3Error(.slowDown, "other requests are completing the upload"))
  }

  /// An earlier release recorded its attempt as part 0, with the checksum and the second of what the key held.
  private func earlierAttempt(_ name: S3UploadName) async throws(ExchangeError) -> CompletionAttempts? {
    guard let record = try await values.head(try Key(s3: name.part(0)), consistency: .majority) else { return nil }
    let present = try await values.singleFiles.state(of: name.object)
    let text = present.value.map { "\($0.checksum?.entityTag ?? ""),\($0.modifiedAt.secondsSince1970)" } ?? "nothing"
    let fence = S3Properties(record.fields).replaced == text ? present.fence : nil
    return CompletionAttempts(unknownUnder: fence ?? .never)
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

  /// The parts that the client names, if they have come as it says.
  private static func chosen(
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

  /// The object that is to be made of the parts.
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
    let (wantedDigests, statedDigests) = try await settleChecksums(&properties, of: parts, wanted, exchange)
    var kept: HTTPFields = [:]
    upload.fields.append(to: &kept)
    var request = try ValueRequest(storing: exchange.key, kept, properties, wanted: wantedDigests, write)
    (request.options.peerOperation, request.options.digests) = (.compose, statedDigests)
    return MultipartKind(
      values: values, id: id, request: request, sources: try Self.sources(parts), properties: properties,
      condition: S3Condition(exchange.head))
  }

  /// The values that another is to be made of. Empty ones add nothing.
  private static func sources(_ parts: [ListedValue]) throws(ExchangeError) -> Composition {
    var sources: [Composition.Part] = []
    for part in parts where part.byteCount > 0 {
      guard let checksum = part.checksum else { preconditionFailure("a part without a checksum is not chosen") }
      sources.append(Composition.Part(of: try Key(s3: part.key), checksum, 0..<part.byteCount))
    }
    return Composition(sources)
  }

  /// That of an object in parts: the MD5 of the parts' MD5s, and how many there are. A part without one has another checksum.
  private static func tag(of parts: [ListedValue]) -> String {
    let sums = parts.flatMap { part in
      Hexadecimal.bytes(Array((part.tag ?? part.checksum?.description ?? "").utf8)[...]) ?? []
    }
    return "\(Hexadecimal.digits(MD5.digest(sums)))-\(parts.count)"
  }
}

extension Client {
  /// Where something can be fetched, as an URL that begins like the one that was asked for.
  func location(_ path: [UInt8], _ exchange: S3Exchange) -> String {
    let scheme = body.stream.isEncrypted ? "https" : "http"
    return "\(scheme)://\(exchange.head.fields["Host"] ?? "")\(String(decoding: path, as: UTF8.self))"
  }
}
