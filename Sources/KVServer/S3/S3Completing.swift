import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3

/// The end of an upload in parts: the owners of the object make it out of the parts, which lie beside each other on them.
extension S3Gateway {
  /// How often a completion begins anew because the object's key is being written by others.
  private static let completionAttemptsMax = 16

  func completeUpload(
    _ id: String, _ exchange: S3Exchange, _ document: [UInt8], _ location: String
  ) async throws(ExchangeError) -> Response {
    let wanted = try refusing { () throws(S3Error) in try S3Completion(try XMLDocument.s3(document)) }
    let object = try await completed(wanted, id, exchange)
    // The object is made, whatever becomes of this: `forgetCompleted` tries again.
    _ = try? await values.delete(try Self.key(exchange.upload(id).name))
    let result = S3CompleteResult(
      location: location, bucket: exchange.bucket,
      key: exchange.objectKey, tag: object.tag, checksum: object.checksum)
    return .xml(result.document)
  }

  /// Removes the parts once the client has its answer. What cannot be removed expires like an unfinished upload.
  func forgetCompleted(_ upload: S3UploadName) async { _ = try? await forget(upload, values.current.value) }

  /// The object that the upload has become, by this request or an earlier one.
  private func completed(
    _ wanted: S3Completion, _ id: String, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> S3Object {
    for _ in 0..<Self.completionAttemptsMax {
      let begun = try await completionBegun(id, exchange)
      if let object = try begun.object(exchange) { return object }
      do throws(ExchangeError) {
        if let object = try await complete(wanted, begun, exchange) { return object }
      } catch {
        // Another request may have removed the parts while this one was about to use them.
        guard case .refused = error, let object = try await completionBegun(id, exchange).object(exchange) else {
          throw error
        }
        return object
      }
    }
    throw ExchangeError(S3Error(.slowDown, "the object is being written by others"))
  }

  /// Makes the object if its key still holds what it did; nil if it has been written meanwhile.
  private func complete(
    _ wanted: S3Completion, _ begun: S3CompletionBegun, _ exchange: S3Exchange
  ) async throws(ExchangeError) -> S3Object? {
    let upload = try await self.upload(begun.id, exchange)
    let present = try await allParts(of: exchange.upload(begun.id), exchange.cluster)
    let parts = try refusing { () throws(S3Error) in
      let parts = try Self.chosen(wanted, of: present)
      let byteCount = parts.reduce(0) { $0 + $1.byteCount }
      if let stated = exchange.head.fields["x-amz-mp-object-size"], Int(stated) != byteCount {
        throw S3Error(.invalidRequest, "x-amz-mp-object-size: the parts have \(byteCount) bytes together")
      }
      return parts
    }
    return try await compose(parts, wanted, upload, begun, exchange)
  }

  private func allParts(
    of upload: S3UploadName, _ cluster: Cluster
  ) async throws(ExchangeError) -> [(number: Int, value: ListedValue)] {
    var all: [(number: Int, value: ListedValue)] = []
    while true {
      let page = try await parts(of: upload, after: all.last?.number ?? 0, max: S3Completion.partsMax, cluster)
      all += page.parts
      if !page.isTruncated || page.parts.isEmpty { return all }
    }
  }

  /// The parts that the client names, if they have come as it says.
  private static func chosen(
    _ wanted: S3Completion, of present: [(number: Int, value: ListedValue)]
  ) throws(S3Error) -> [ListedValue] {
    let found = Dictionary(present) { first, _ in first }
    var parts: [ListedValue] = []
    for part in wanted.parts {
      guard let value = found[part.number], value.s3Tag == part.tag else {
        throw S3Error(.invalidPart, "part \(part.number) has not come, or has another tag")
      }
      parts.append(value)
    }
    guard parts.dropLast().allSatisfy({ $0.byteCount >= partBytesMin }) else { throw S3Error(.entityTooSmall) }
    return parts
  }

  /// All parts but the last have so many bytes, as S3 demands.
  private static let partBytesMin = 5 << 20

  /// Has the object made, and returns what it has become; nil if its key has been written meanwhile.
  private func compose(
    _ parts: [ListedValue], _ wanted: S3Completion, _ upload: ValueHead, _ begun: S3CompletionBegun,
    _ exchange: S3Exchange
  ) async throws(ExchangeError) -> S3Object? {
    let conditions = try S3Condition(exchange.head).fields(given: begun.present)
    let known = S3Properties(upload.fields)
    var properties = known
    properties.uploadID = begun.id
    properties.tag = Self.tag(of: parts)
    (properties.partCount, properties.partSizes) = (parts.count, parts.map(\.byteCount))
    var digests: [StatedDigest.Algorithm] = []
    var stated: StatedDigest?
    if let checksum = known.checksum {
      properties.partChecksums = try Self.verified(
        try await checksums(of: parts, checksum.algorithm, exchange.cluster), checksum.algorithm, wanted)
      if checksum.kind == .fullObject {
        // It is computed over the bytes, and kept with them.
        (properties.checksum, digests) = (nil, [checksum.algorithm.digest])
        stated = try refusing { () throws(S3Error) in try S3StatedBody.digest(ofObject: exchange.head) }
      } else {
        let made = Self.composite(checksum.algorithm, of: properties.partChecksums)
        try refusing { () throws(S3Error) in try S3ChecksumRequest(exchange.head)?.check(made) }
        properties.checksum = made
      }
    }
    var kept: HTTPFields = [:]
    upload.fields.append(to: &kept)
    var request = try ValueRequest(storing: exchange.key, kept, properties, if: conditions, wanted: digests)
    request.options.isComposed = true
    if let stated { request.options.digests = [stated] }
    if !begun.isRecorded, try await !record(properties, begun, exchange) { return nil }
    do throws(ExchangeError) { _ = try await values.answer(request, bytes: Self.sources(parts)) } catch {
      guard case .refused(let failure) = error else { throw error }
      if try await isOvertaken(failure, begun, exchange) { return nil }
      if stated != nil, failure.kind == .badRequest { throw ExchangeError(S3Error(.badDigest, failure.message)) }
      throw error
    }
    // It may have been replaced already.
    let made = try await values.head(exchange.key).map { S3Object($0) }
    return made?.properties.uploadID == begun.id ? made : S3Object(properties, digests: nil, nil)
  }

  /// The values that another is to be made of, as the store wants them. Empty ones add nothing.
  private static func sources(_ parts: [ListedValue]) -> [UInt8] {
    parts.filter { $0.byteCount > 0 }.flatMap { part in
      PercentCoding.encode(part.key)
        + " \(part.checksum?.entityTag ?? "-") 0-\(part.byteCount - 1)\n".utf8
    }
  }

  /// That of an object in parts: the MD5 of the parts' MD5s, and how many there are. A part without one has another checksum.
  private static func tag(of parts: [ListedValue]) -> String {
    let sums = parts.flatMap { part in
      Hexadecimal.bytes(Array((part.tag ?? part.checksum?.description ?? "").utf8)[...]) ?? []
    }
    return "\(Hexadecimal.digits(MD5.digest(sums)))-\(parts.count)"
  }

  /// The checksums of the parts as texts. What the client repeats must be the same.
  private static func verified(
    _ known: [S3Checksum?], _ algorithm: S3Checksum.Algorithm, _ wanted: S3Completion
  ) throws(ExchangeError) -> [String] {
    var texts: [String] = []
    for (checksum, named) in zip(known, wanted.parts) {
      guard let checksum, checksum.algorithm == algorithm,
        named.checksum.map({ $0.text == checksum.text }) ?? true
      else {
        throw ExchangeError(S3Error(.invalidPart, "part \(named.number) has another checksum"))
      }
      texts.append(checksum.text)
    }
    return texts
  }

  private static func composite(_ algorithm: S3Checksum.Algorithm, of parts: [String]) -> S3Checksum {
    let digest = BodyDigests.digest(algorithm.digest, of: parts.flatMap { Base64.decode($0) ?? [] })
    return S3Checksum(algorithm, compositeDigest: digest, partCount: parts.count)
  }
}

extension Client {
  /// Where something can be fetched, as an URL that begins like the one that was asked for.
  func location(_ path: [UInt8], _ exchange: S3Exchange) -> String {
    let scheme = body.stream.isEncrypted ? "https" : "http"
    return "\(scheme)://\(exchange.head.fields["Host"] ?? "")\(String(decoding: path, as: UTF8.self))"
  }
}
