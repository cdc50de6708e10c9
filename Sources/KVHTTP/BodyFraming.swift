/// How the end of a message's body is found (RFC 9112 section 6.3).
package enum BodyFraming: Equatable, Sendable {
  /// No body follows the head.
  case none
  /// The body has this many bytes, possibly 0.
  case length(Int)
  /// Chunks follow (RFC 9112 section 7.1).
  case chunked
  /// The body extends to the end of the connection. In HTTP, only responses use this.
  case untilEnd
  /// The body is declared to have this many bytes, after which the sender may or may not close the connection. Excess
  /// bytes are passed on too, so that the caller can detect them. HTTP never uses this.
  case exactly(Int)
}

extension HTTPRequestHead {
  /// Returns the framing of the request's body.
  ///
  /// Any framing that two parsers could interpret differently is an error (RFC 9112 section 11.2).
  package func bodyFraming() throws(HTTPSyntaxError) -> BodyFraming {
    try fields.bodyFraming(in: version) ?? .none
  }
}

extension HTTPResponseHead {
  /// Returns the framing of this response's body, given the request's method.
  ///
  /// Contradictory fields are an error even if no body can follow.
  package func bodyFraming(requestMethod: String) throws(HTTPSyntaxError) -> BodyFraming {
    let stated = try fields.bodyFraming(in: version)
    if requestMethod == "HEAD" || status < 200 || status == 204 || status == 304 { return .none }
    return stated ?? .untilEnd
  }
}

extension HTTPFields {
  /// Returns the Content-Length, or nil if there is none. A repeated field, or anything but digits, is an error.
  package func contentLength() throws(HTTPSyntaxError) -> Int? {
    guard let index = firstIndex(named: "content-length") else { return nil }
    guard firstIndex(named: "content-length", from: index + 1) == nil else {
      throw .bad("more than one Content-Length")
    }
    let digits = bytes.span.extracting(entries[index].value)
    guard digits.count > 0 else { throw .bad("an empty Content-Length") }
    var length = 0
    for index in digits.indices {
      guard HTTPByte.isDigit(digits[index]) else {
        throw .bad("the Content-Length \(HTTPSyntaxError.quote(digits)) is not a number")
      }
      let digit = Int(digits[index] - UInt8(ascii: "0"))
      guard length <= (HTTPHeadLimits.bodyBytesMax - digit) / 10 else {
        throw .bad("the Content-Length \(HTTPSyntaxError.quote(digits)) is too large")
      }
      length = 10 * length + digit
    }
    return length
  }

  /// Returns the framing that Content-Length or Transfer-Encoding specifies, or nil if neither is present.
  fileprivate func bodyFraming(in version: HTTPVersion) throws(HTTPSyntaxError) -> BodyFraming? {
    guard contains("transfer-encoding") else {
      guard let length = try contentLength() else { return nil }
      return .length(length)
    }
    guard !contains("content-length") else { throw .bad("Content-Length beside Transfer-Encoding") }
    guard version == .http11 else { throw .bad("Transfer-Encoding in HTTP/1.0") }
    try checkTransferCoding(all("transfer-encoding").joined(separator: ","))
    return .chunked
  }

  /// Accepts only `chunked` alone. If it is repeated or not last, the end of the body is ambiguous; other codings are
  /// not implemented.
  private func checkTransferCoding(_ list: String) throws(HTTPSyntaxError) {
    let codings = list.utf8.split(separator: HTTPByte.comma, omittingEmptySubsequences: false).map { part in
      let bytes = Array(part)
      return bytes[HTTPByte.trim(bytes.span, 0..<bytes.count)].map(HTTPByte.lowercased)
    }
    let chunked = Array("chunked".utf8)
    if codings == [chunked] { return }
    let quoted = HTTPSyntaxError.quote(list.utf8.span)
    guard !codings.contains([]) else { throw .bad("an empty coding in Transfer-Encoding \(quoted)") }
    guard !codings.dropLast().contains(chunked) else {
      throw .bad("chunked is not the last coding of Transfer-Encoding \(quoted), or not the only such")
    }
    throw .unsupportedTransferCoding("Transfer-Encoding \(quoted) is not implemented, only chunked")
  }
}
