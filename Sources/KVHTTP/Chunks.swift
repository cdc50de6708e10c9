/// An incremental parser of chunked framing (RFC 9112 section 7.1). It locates the chunk data but does not transfer it.
///
/// Pass the received bytes to `next`. When it returns `.data`, transfer the data by any means and call `advance`. The
/// caller may discard all framing bytes that have been consumed. After an error, the stream is unusable. Chunk
/// extensions are ignored; trailer fields are validated and kept.
package struct ChunkedDecoder: Equatable, Sendable {
  /// The result of `next`. In each case, the first `framingBytes` bytes of the input have been consumed.
  package enum Step: Equatable, Sendable {
    /// The whole input was framing, and more input is needed.
    case needMore(framingBytes: Int)
    /// The framing is followed by `remainingBytes` bytes of chunk data, at least one.
    case data(framingBytes: Int, remainingBytes: Int)
    /// The body ends after the framing. The next byte belongs to another message.
    case end(framingBytes: Int)
  }

  /// The part of the chunked syntax that the next byte belongs to.
  private enum State: Equatable {
    case size
    case extensionStart
    case extensionText
    case sizeLineFeed
    case data
    case dataCarriageReturn
    case dataLineFeed
    case trailerStart
    case trailerName
    case trailerValue
    case trailerLineFeed
    case lastLineFeed
    case ended
  }

  private static let sizeDigitsMax = 16

  private var state = State.size
  private var chunkBytes = 0
  private var sizeDigits = 0
  private var lineBytes = 0
  private var trailerBytes: [UInt8] = []
  private var trailerFields = 0

  /// Creates a decoder that is positioned before the first chunk-size line.
  package init() {}

  /// The lines of the trailer fields, each with its CRLF, once the body has ended.
  package var trailerLines: [UInt8] { trailerBytes.dropLast(2) }

  /// Consumes framing until chunk data follows, the body ends or the input is exhausted.
  package mutating func next(_ available: Span<UInt8>) throws(HTTPSyntaxError) -> Step {
    var index = 0
    while true {
      if state == .data { return .data(framingBytes: index, remainingBytes: chunkBytes) }
      if state == .ended { return .end(framingBytes: index) }
      guard index < available.count else { return .needMore(framingBytes: index) }
      try consume(available[index])
      index += 1
    }
  }

  /// Records that `dataBytes` bytes of chunk data were transferred. Traps if the chunk has fewer left.
  package mutating func advance(dataBytes: Int) {
    if dataBytes == 0 { return }
    precondition(state == .data && dataBytes > 0 && dataBytes <= chunkBytes, "moved bytes that are not chunk data")
    chunkBytes -= dataBytes
    if chunkBytes == 0 { state = .dataCarriageReturn }
  }

  private mutating func consume(_ byte: UInt8) throws(HTTPSyntaxError) {
    switch state {
    case .size, .extensionStart, .extensionText, .sizeLineFeed:
      lineBytes += 1
      guard lineBytes <= HTTPHeadLimits.chunkLineBytesMax else {
        throw .bad("a chunk-size line is longer than \(HTTPHeadLimits.chunkLineBytesMax) bytes")
      }
      if state == .size { try consumeSize(byte) } else { try consumeExtension(byte) }
    case .dataCarriageReturn:
      guard byte == HTTPByte.carriageReturn else { throw .bad("no CRLF where the data of a chunk end") }
      state = .dataLineFeed
    case .dataLineFeed:
      guard byte == HTTPByte.lineFeed else { throw .bad("no CRLF where the data of a chunk end") }
      state = .size
    case .trailerStart, .trailerName, .trailerValue, .trailerLineFeed, .lastLineFeed:
      trailerBytes.append(byte)
      guard trailerBytes.count <= HTTPHeadLimits.headBytesMax else {
        throw .tooLarge("the trailers are longer than \(HTTPHeadLimits.headBytesMax) bytes")
      }
      try consumeTrailer(byte)
    case .data, .ended:
      preconditionFailure("a byte of data is not framing")
    }
  }

  private mutating func consumeSize(_ byte: UInt8) throws(HTTPSyntaxError) {
    if let digit = HTTPByte.hexadecimalValue(byte) {
      sizeDigits += 1
      guard sizeDigits <= Self.sizeDigitsMax, chunkBytes <= (HTTPHeadLimits.bodyBytesMax - Int(digit)) >> 4 else {
        throw .bad("a chunk size is too large")
      }
      chunkBytes = chunkBytes << 4 | Int(digit)
      return
    }
    guard sizeDigits > 0 else { throw .bad("a chunk begins with no hexadecimal size") }
    if byte == HTTPByte.carriageReturn {
      state = .sizeLineFeed
    } else {
      state = .extensionStart
      try consumeExtension(byte)
    }
  }

  /// Parses a byte between the chunk size and the end of its line. Whitespace after the size must be followed by a
  /// semicolon.
  private mutating func consumeExtension(_ byte: UInt8) throws(HTTPSyntaxError) {
    if state == .sizeLineFeed {
      guard byte == HTTPByte.lineFeed else { throw .bad("a CR without LF in a chunk-size line") }
      endSizeLine()
    } else if state == .extensionText {
      if byte == HTTPByte.carriageReturn {
        state = .sizeLineFeed
      } else if !HTTPByte.isFieldValue(byte) {
        throw .bad("a control character in a chunk extension")
      }
    } else if byte == HTTPByte.semicolon {
      state = .extensionText
    } else if !HTTPByte.isBlank(byte) {
      throw .bad("neither CRLF nor an extension after a chunk size")
    }
  }

  private mutating func endSizeLine() {
    state = chunkBytes > 0 ? .data : .trailerStart
    sizeDigits = 0
    lineBytes = 0
  }

  private mutating func consumeTrailer(_ byte: UInt8) throws(HTTPSyntaxError) {
    switch state {
    case .trailerStart where byte == HTTPByte.carriageReturn:
      state = .lastLineFeed
    case .trailerStart:
      trailerFields += 1
      guard trailerFields <= HTTPHeadLimits.fieldsMax else {
        throw .tooLarge("more than \(HTTPHeadLimits.fieldsMax) trailer fields")
      }
      guard HTTPByte.isToken(byte) else { throw .bad("a trailer field has no name") }
      state = .trailerName
    case .trailerName where byte == HTTPByte.colon:
      state = .trailerValue
    case .trailerName:
      guard HTTPByte.isToken(byte) else { throw .bad("the name of a trailer field is not a token") }
    case .trailerValue where byte == HTTPByte.carriageReturn:
      state = .trailerLineFeed
    case .trailerValue:
      guard HTTPByte.isFieldValue(byte) else { throw .bad("a control character in the value of a trailer field") }
    default:
      guard byte == HTTPByte.lineFeed else { throw .bad("a CR without LF in the trailers") }
      state = state == .lastLineFeed ? .ended : .trailerStart
    }
  }
}

/// The framing for outgoing chunks (RFC 9112 section 7.1).
package enum ChunkHead {
  /// The CRLF after the data of every chunk.
  package static let chunkEnd: [UInt8] = Array("\r\n".utf8)

  /// The end of a chunked body: the chunk of size zero and an empty trailer section.
  package static let lastChunk: [UInt8] = Array("0\r\n\r\n".utf8)

  /// Returns the end of a chunked body with trailer fields.
  package static func lastChunk(with trailers: HTTPFields) -> [UInt8] {
    Array("0\r\n".utf8) + trailers.lines + chunkEnd
  }

  /// Returns the size line for a chunk of `byteCount` bytes. Traps on zero, which would end the body.
  package static func encoded(byteCount: Int) -> [UInt8] {
    precondition(byteCount > 0, "a chunk without data")
    return Array(String(byteCount, radix: 16).utf8) + chunkEnd
  }
}
