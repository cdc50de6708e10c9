import KVHTTP

/// Parses the framing of an `aws-chunked` body and verifies its chunk signatures. The caller moves the data.
///
/// The decoder works like `ChunkedDecoder`, one layer further in: the HTTP framing determines where the whole body
/// ends. Pass the available bytes to `next`. When data follows, move it and call `advance`. After a signed chunk, pass
/// its SHA-256 to `check`. Finally, `finish` verifies that everything announced has arrived.
package struct AWSChunkDecoder: Sendable {
  /// The caller's next step. Framing bytes are at the start of the available bytes, and must be discarded.
  package enum Step: Equatable, Sendable {
    /// All available bytes were framing; more input is needed.
    case needMore(framingBytes: Int)
    /// After `framingBytes` of framing, `remainingBytes` of data follow (at least one).
    case data(framingBytes: Int, remainingBytes: Int)
    /// All data of a signed chunk has been moved. Pass its digest to `check`, then continue with the remaining input.
    case digest
  }

  private enum State: Equatable {
    case sizeLine
    case data
    case digest
    case dataEnd
    case trailer
    case ended
  }

  /// The limit for a size line, which has about 100 bytes with its signature.
  private static let sizeLineBytesMax = 256
  private static let trailerBytesMax = 4096
  private static let trailersMax = 16
  private static let signatureTrailer = "x-amz-trailer-signature"

  /// The length of the decoded object.
  package let byteCount: Int
  /// Whether each chunk has a signature.
  package var isSigned: Bool { seed != nil }
  private let hasTrailer: Bool
  /// Whether a signature follows the trailers.
  private let signsTrailers: Bool
  /// The trailer names announced in `x-amz-trailer`.
  private let announcedTrailers: Set<String>
  /// The state for verifying chunk signatures; nil if they are not verified.
  private var seed: S3SigningSeed?

  private var state = State.sizeLine
  /// The current line so far, without its terminator.
  private var line: [UInt8] = []
  private var chunkSignature = ""
  private var chunkBytes = 0
  private var decodedBytes = 0
  private var trailers = HTTPFields()
  private var trailerBytes = 0
  private var isTrailerSigned = false

  /// Creates a decoder for the request's body, or returns nil if it is not `aws-chunked`. Without a seed, signatures
  /// are not checked.
  package init?(_ head: HTTPRequestHead, _ payload: S3Payload, _ seed: S3SigningSeed?) throws(S3Error) {
    guard case .chunks(let isSigned, let hasTrailer) = payload else { return nil }
    guard let length = head.fields["x-amz-decoded-content-length"] else {
      throw S3Error(.missingContentLength, "x-amz-decoded-content-length is missing")
    }
    byteCount = try S3Query.number(length, "x-amz-decoded-content-length", in: 0...HTTPHeadLimits.bodyBytesMax)
    (self.seed, self.hasTrailer, signsTrailers) = (isSigned ? seed : nil, hasTrailer, isSigned && hasTrailer)
    let names = head.fields.all("x-amz-trailer").joined(separator: ",").split(separator: ",")
    announcedTrailers = Set(names.map { $0.lowercased().filter { $0 != " " } })
  }

  /// Consumes framing bytes until data follows, a digest is needed or the input is exhausted.
  package mutating func next(_ available: Span<UInt8>) throws(S3Error) -> Step {
    var index = 0
    while true {
      if state == .data { return .data(framingBytes: index, remainingBytes: chunkBytes) }
      if state == .digest { return .digest }
      guard index < available.count else { return .needMore(framingBytes: index) }
      try consume(available[index])
      index += 1
    }
  }

  /// Records that `dataBytes` of data have been moved. Traps if the chunk has fewer left.
  package mutating func advance(dataBytes: Int) {
    if dataBytes == 0 { return }
    precondition(state == .data && dataBytes > 0 && dataBytes <= chunkBytes, "moved bytes that are not chunk data")
    chunkBytes -= dataBytes
    decodedBytes += dataBytes
    if chunkBytes == 0 { state = seed == nil ? .dataEnd : .digest }
  }

  /// Verifies the signature of the chunk that just ended, given the SHA-256 of its data.
  package mutating func check(digest: [UInt8]) throws(S3Error) {
    precondition(state == .digest, "no chunk has just ended")
    try checkChunk(digest)
    state = .dataEnd
  }

  /// Returns the trailers. Throws unless the body is complete.
  package func finish() throws(S3Error) -> HTTPFields {
    guard state == .ended, decodedBytes == byteCount else { throw S3Error(.incompleteBody) }
    for name in announcedTrailers where !trailers.contains(name) { throw malformed("the trailer \(name) did not come") }
    return trailers
  }

  private mutating func consume(_ byte: UInt8) throws(S3Error) {
    guard byte == HTTPByte.lineFeed else {
      line.append(byte)
      guard line.count <= (state == .trailer ? Self.trailerBytesMax : Self.sizeLineBytesMax) else {
        throw malformed("a line is too long")
      }
      return
    }
    if line.last == HTTPByte.carriageReturn { line.removeLast() }
    defer { line = [] }
    switch state {
    case .sizeLine: try parseSizeLine()
    case .dataEnd:
      guard line.isEmpty else { throw malformed("the data of a chunk go on after their end") }
      state = .sizeLine
    case .trailer: try parseTrailer()
    // Some clients end their trailers twice.
    case .ended: guard line.isEmpty else { throw malformed("there is something behind its end") }
    case .data, .digest: preconditionFailure("a byte of data is not framing")
    }
  }

  /// Parses a size line: `10000;chunk-signature=` and 64 digits, or the size alone.
  private mutating func parseSizeLine() throws(S3Error) {
    let parts = line.split(separator: HTTPByte.semicolon, maxSplits: 1)
    guard let digits = parts.first, digits.count <= 15, digits.allSatisfy({ HTTPByte.hexadecimalValue($0) != nil }),
      let size = Int(String(decoding: digits, as: UTF8.self), radix: 16)
    else { throw malformed("a chunk does not begin with its size") }
    guard size <= byteCount - decodedBytes else {
      throw malformed("the chunks have more bytes than x-amz-decoded-content-length says")
    }
    let opening = "chunk-signature="
    let `extension` = parts.count > 1 ? String(decoding: parts[1], as: UTF8.self) : ""
    chunkSignature = `extension`.hasPrefix(opening) ? String(`extension`.dropFirst(opening.count)) : ""
    chunkBytes = size
    state = size > 0 ? .data : .trailer
    if size == 0, seed != nil { try checkChunk(nil) }
  }

  /// Verifies the current chunk's signature. `digest` is nil for the final, empty chunk.
  private mutating func checkChunk(_ digest: [UInt8]?) throws(S3Error) {
    guard seed?.accepts(chunkSignature, chunk: digest) ?? false else {
      throw S3Error(.signatureDoesNotMatch, "the signature of a chunk does not match")
    }
  }

  private mutating func parseTrailer() throws(S3Error) {
    guard !line.isEmpty else {
      // An empty line may also precede the signature, as in AWS's own documentation.
      if !signsTrailers || isTrailerSigned { state = .ended }
      return
    }
    trailerBytes += line.count
    guard hasTrailer, trailerBytes <= Self.trailerBytesMax, trailers.count < Self.trailersMax, !isTrailerSigned else {
      throw malformed("there are trailers that do not belong there")
    }
    let field: HTTPField?
    do throws(HTTPSyntaxError) {
      field = try HTTPFields.parse(section: line + [HTTPByte.carriageReturn, HTTPByte.lineFeed]).first
    } catch { throw malformed(error.reason) }
    guard let field else { throw malformed("a trailer is malformed") }
    let name = field.name.lowercased()
    if signsTrailers, name == Self.signatureTrailer { return try checkTrailers(field.value) }
    guard announcedTrailers.contains(name), !trailers.contains(name) else {
      throw malformed("the trailer \(name) was not announced, or came twice")
    }
    trailers.append(name, field.value)
  }

  private mutating func checkTrailers(_ signature: String) throws(S3Error) {
    let signed = trailers.flatMap { Array("\($0.name):\($0.value)\n".utf8) }
    guard seed?.accepts(signature, trailer: signed) ?? true else {
      throw S3Error(.signatureDoesNotMatch, "the signature of the trailers does not match")
    }
    isTrailerSigned = true
  }

  private func malformed(_ reason: String) -> S3Error {
    S3Error(.invalidRequest, "the body is not in chunks as announced: \(reason)")
  }
}
