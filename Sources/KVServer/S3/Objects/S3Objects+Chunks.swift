import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVS3
import KVWire

extension RequestBody {
  /// The longest document that a request may bring that names many objects, parts or rules.
  private static let listBytesMax = 4 << 20
  /// The longest of another kind.
  private static let documentBytesMax = 64 << 10

  /// Reads the document that belongs to a request; empty if none came.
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

/// The bodies that come in chunks of AWS's own.
extension S3Objects {
  /// Takes the chunks apart and gives the node the value that is in them; nothing is stored unless all of it was signed as it
  /// should be, and has the checksum that came behind it.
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

/// A body in chunks on its way into the store.
private struct S3ChunkedBody: S3WrappedBody, ~Copyable {
  private var decoder: AWSChunkDecoder
  private let checksum: S3ChecksumRequest?
  /// Computes the checksum of all bytes, where one comes behind them.
  private let whole: ValueRequest
  private var wholeDigest: BodyDigests
  /// Computes what the signature of a chunk is over.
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

  mutating func take(_ bytes: [UInt8], _ value: inout [UInt8]) throws(S3Error) {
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
