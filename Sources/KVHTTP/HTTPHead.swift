/// The positions of the lines in a complete message head. Finding them is the first pass of parsing, which decodes
/// nothing.
package struct HTTPHeadLines {
  /// The request or status line without its CRLF.
  package let startLine: Range<Int>
  /// All field lines, each with its CRLF; empty if there are none.
  package let fieldSection: Range<Int>
  /// The number of field lines.
  package let fieldCount: Int
  /// The length of the head, including the blank line that ends it.
  package let byteCount: Int

  /// Scans for the blank line that ends a head. Returns nil if it has not arrived yet.
  ///
  /// Every line must end in CRLF. Any other line ending is an immediate error, so that a client that sends bare LFs
  /// gets a response instead of waiting.
  package static func scan(
    _ bytes: Span<UInt8>, limits: HTTPHeadLimits = .forClientRequests
  ) throws(HTTPSyntaxError) -> HTTPHeadLines? {
    let limit = min(bytes.count, limits.bytesMax)
    var startLine: Range<Int>?
    var lineStart = 0
    var fieldCount = 0
    while let lineEnd = try endOfLine(in: bytes, from: lineStart, limit: limit) {
      let line = lineStart..<lineEnd
      lineStart = lineEnd + 2
      switch (startLine, line.isEmpty) {
      case (nil, true):
        throw .bad("an empty line where a head should begin")
      case (nil, false):
        startLine = line
      case (_?, false):
        fieldCount += 1
        guard fieldCount <= limits.fieldsMax else {
          throw .tooLarge("the head has more than \(limits.fieldsMax) fields")
        }
      case (let startLine?, true):
        return HTTPHeadLines(
          startLine: startLine, fieldSection: (startLine.upperBound + 2)..<line.lowerBound,
          fieldCount: fieldCount, byteCount: lineStart)
      }
    }
    guard bytes.count < limits.bytesMax else {
      throw .tooLarge("the head is longer than \(limits.bytesMax) bytes")
    }
    return nil
  }

  /// Returns the index of the CR of the next CRLF, or nil if there is none before `limit`.
  private static func endOfLine(
    in bytes: Span<UInt8>, from start: Int, limit: Int
  ) throws(HTTPSyntaxError) -> Int? {
    var index = start
    while index < limit {
      let byte = bytes[index]
      if byte <= HTTPByte.carriageReturn {
        if byte == HTTPByte.lineFeed { throw .bad("a line of the head ends in LF without CR") }
        if byte == HTTPByte.carriageReturn {
          guard index + 1 < limit else { return nil }
          guard bytes[index + 1] == HTTPByte.lineFeed else { throw .bad("a CR without LF in the head") }
          return index
        }
      }
      index += 1
    }
    return nil
  }
}

/// Limits on the size of incoming messages, which bound the memory and work that a sender can cause.
package struct HTTPHeadLimits: Sendable {
  /// The maximum length of a head.
  package let bytesMax: Int
  /// The maximum number of fields in a head.
  package let fieldsMax: Int

  /// The limits for requests from clients.
  package static let forClientRequests = HTTPHeadLimits(bytesMax: headBytesMax, fieldsMax: fieldsMax)

  /// The limits for a client's request that another node has relayed. Relaying adds a few fields, and may encode the
  /// key in a longer form than the client did.
  package static let forRelayedRequests = HTTPHeadLimits(bytesMax: headBytesMax + 6144, fieldsMax: fieldsMax + 16)

  /// The longest head in bytes, from its first byte through the blank line; also the longest trailer section.
  package static let headBytesMax = 16_384

  /// The most fields in one head or one trailer section.
  package static let fieldsMax = 100

  /// The number of empty lines that are tolerated before a request line (RFC 9112 section 2.2).
  package static let emptyLinesMax = 2

  /// The longest chunk-size line in bytes, extensions and CRLF included.
  package static let chunkLineBytesMax = 256

  /// The longest body or chunk that a sender may announce: 1 EiB.
  ///
  /// No supported file system holds more, and the sum of a few such numbers cannot overflow an `Int`.
  package static let bodyBytesMax = 1 << 60
}

/// The result of parsing the bytes received so far.
package enum HTTPParsed<Head: Sendable & Equatable>: Sendable, Equatable {
  /// The head is incomplete. Read more, and parse again from the same first byte.
  case needMore
  /// The parsed head and its length. The next byte belongs to the body or to the next message.
  case head(Head, byteCount: Int)
}

/// The versions of HTTP that have this message syntax (RFC 9112 section 2.3).
package enum HTTPVersion: String, Equatable, Sendable {
  case http10 = "HTTP/1.0"
  case http11 = "HTTP/1.1"

  /// Parses exactly `HTTP/1.0` or `HTTP/1.1`, case-sensitively.
  package static func parse(_ bytes: Span<UInt8>) throws(HTTPSyntaxError) -> HTTPVersion {
    if matches(bytes, HTTPVersion.http11) { return .http11 }
    if matches(bytes, HTTPVersion.http10) { return .http10 }
    if hasVersionShape(bytes) {
      throw .unsupportedVersion("\(HTTPSyntaxError.quote(bytes)) is not served, only HTTP/1.0 and HTTP/1.1")
    }
    throw .bad("\(HTTPSyntaxError.quote(bytes)) is not an HTTP version")
  }

  private static func matches(_ bytes: Span<UInt8>, _ version: HTTPVersion) -> Bool {
    bytes.count == 8 && hasVersionShape(bytes) && bytes[5] == UInt8(ascii: "1")
      && bytes[7] == (version == .http11 ? UInt8(ascii: "1") : UInt8(ascii: "0"))
  }

  private static func hasVersionShape(_ bytes: Span<UInt8>) -> Bool {
    bytes.count == 8 && bytes[0] == UInt8(ascii: "H") && bytes[1] == UInt8(ascii: "T")
      && bytes[2] == UInt8(ascii: "T") && bytes[3] == UInt8(ascii: "P") && bytes[4] == HTTPByte.slash
      && HTTPByte.isDigit(bytes[5]) && bytes[6] == HTTPByte.dot && HTTPByte.isDigit(bytes[7])
  }
}
