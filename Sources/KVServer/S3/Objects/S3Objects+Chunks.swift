import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire

extension RequestBody {
  /// The size limit for a document that lists many objects, parts or rules.
  private static let listBytesMax = 4 << 20
  /// The size limit for any other document.
  private static let documentBytesMax = 64 << 10

  /// Receives the request's document and verifies its digests. The result is empty if the request has no body.
  mutating func receiveDocument(_ exchange: S3Exchange) async throws(ExchangeError) -> [UInt8] {
    if reader.isComplete, ["GET", "HEAD", "DELETE"].contains(exchange.head.method) { return [] }
    if case .chunks = exchange.payload, !reader.isComplete {
      throw ExchangeError(S3Error(.notImplemented, "a document in chunks of AWS's own is not taken"))
    }
    var request = ValueRequest(.put, exchange.key)
    request.options.digests = try mappingFailures { () throws(S3Error) in try S3StatedBody(exchange).digests }
    let digests = BodyDigests(request)
    let bytesMax = exchange.request.profile.has(.hasLargeDocument) ? Self.listBytesMax : Self.documentBytesMax
    let document = reader.isComplete ? [] : try await receiveText(about: exchange.subject, bytesMax: bytesMax)
    document.withBytes { digests.update($0) }
    do throws(Failure) { _ = try digests.finish(request) } catch {
      throw ExchangeError(S3StatedBody.error(error, exchange.payload))
    }
    return document
  }
}

/// Uploads with an `aws-chunked` body.
extension S3Objects {
  /// Decodes the chunks and stores their content. Nothing is stored unless all chunk signatures and the trailing
  /// checksum are valid.
  func putChunks(
    _ request: ValueRequest, _ checksum: S3ChecksumRequest?, _ exchange: S3Exchange, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let decoder = try mappingFailures { () throws(S3Error) in
      try AWSChunkDecoder(exchange.head, exchange.payload, exchange.seed)
    }
    guard let decoder else { preconditionFailure("the payload is in chunks") }
    var chunks = S3ChunkedBody(decoder, checksum, request)
    return Answer(try await store(request, in: &chunks, &body), receivedBytes: decoder.byteCount)
  }
}

/// Decodes and verifies an `aws-chunked` body while it is being stored.
private struct S3ChunkedBody: S3WrappedBody, ~Copyable {
  private var decoder: AWSChunkDecoder
  private let checksum: S3ChecksumRequest?
  /// The request that selects the digest of the whole value, if a trailer states its checksum.
  private let whole: ValueRequest
  private var wholeDigest: BodyDigests
  /// The request that selects each chunk's SHA-256, if the chunks are signed.
  private let chunk: ValueRequest
  private var chunkDigest: BodyDigests

  init(_ decoder: AWSChunkDecoder, _ checksum: S3ChecksumRequest?, _ request: ValueRequest) {
    (self.decoder, self.checksum) = (decoder, checksum)
    var (whole, chunk) = (ValueRequest(.put, request.key), ValueRequest(.put, request.key))
    if let checksum, checksum.isInTrailer { whole.options.wantedDigests = [checksum.algorithm.digest] }
    if decoder.isSigned { chunk.options.wantedDigests = [.sha256] }
    (self.whole, self.chunk) = (whole, chunk)
    wholeDigest = BodyDigests(whole)
    chunkDigest = BodyDigests(chunk)
  }

  var valueBytes: Int? { decoder.byteCount }

  mutating func decode(_ bytes: [UInt8], _ value: inout [UInt8]) throws(S3Error) {
    var rest = bytes[...]
    while true {
      switch try decoder.next(rest.span) {
      case .needMore: return
      case .data(let framingBytes, let remainingBytes):
        let data = rest.dropFirst(framingBytes).prefix(remainingBytes)
        if data.isEmpty { return }
        data.withBytes { wholeDigest.update($0) }
        data.withBytes { chunkDigest.update($0) }
        value += data
        decoder.advance(dataBytes: data.count)
        rest = rest[data.endIndex...]
      case .digest:
        let digest = (try? chunkDigest.finish(chunk))?.first?.bytes ?? []
        chunkDigest = BodyDigests(chunk)
        try decoder.check(digest: digest)
      }
    }
  }

  func check() throws(S3Error) {
    let trailers = try decoder.finish()
    guard let checksum, checksum.isInTrailer else { return }
    let computed = (try? wholeDigest.finish(whole))?.first?.bytes ?? []
    try checksum.check(S3Checksum(checksum.algorithm, digest: computed), trailers: trailers)
  }
}
