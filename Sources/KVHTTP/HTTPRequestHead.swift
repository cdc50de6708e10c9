/// A request line and its fields (RFC 9112 sections 3 and 5).
package struct HTTPRequestHead: Equatable, Sendable {
  /// The method, a case-sensitive token such as `GET` or `PUT`.
  package var method: String
  package var target: HTTPTarget
  package var version: HTTPVersion
  package var fields: HTTPFields

  /// Creates the head of an outgoing request.
  package init(method: String, target: HTTPTarget, version: HTTPVersion = .http11, fields: HTTPFields = [:]) {
    self.method = method
    self.target = target
    self.version = version
    self.fields = fields
  }

  /// Parses the head at the start of `bytes`, and ignores anything after its blank line.
  ///
  /// Leading empty lines are an error. A caller that tolerates them (RFC 9112 section 2.2) must remove them first.
  package static func parse(
    _ bytes: Span<UInt8>, limits: HTTPHeadLimits = .forClientRequests
  ) throws(HTTPSyntaxError) -> HTTPParsed<HTTPRequestHead> {
    guard let lines = try HTTPHeadLines.scan(bytes, limits: limits) else { return .needMore }
    var (head, host) = try parseRequestLine(bytes.extracting(lines.startLine))
    head.fields = try HTTPFields.parse(bytes, lines: lines)
    try head.checkHost()
    // A host in the request target overrides the Host field (RFC 9112 section 3.2.2).
    if let host { head.fields.replace("Host", by: host) }
    return .head(head, byteCount: lines.byteCount)
  }

  /// Returns a head without fields, and the host if the target is in absolute form.
  private static func parseRequestLine(
    _ line: Span<UInt8>
  ) throws(HTTPSyntaxError) -> (head: HTTPRequestHead, host: String?) {
    var methodEnd = 0
    while methodEnd < line.count, HTTPByte.isToken(line[methodEnd]) { methodEnd += 1 }
    var targetEnd = methodEnd + 1
    while targetEnd < line.count, line[targetEnd] != HTTPByte.space { targetEnd += 1 }
    guard methodEnd > 0, methodEnd < line.count, line[methodEnd] == HTTPByte.space, targetEnd < line.count else {
      throw .bad("\(HTTPSyntaxError.quote(line)) is not a request line: method, target and version, one space between")
    }
    let version = try HTTPVersion.parse(line.extracting((targetEnd + 1)..<line.count))
    let target = line.extracting((methodEnd + 1)..<targetEnd)
    let head = HTTPRequestHead(
      method: String(decoding: [UInt8](copying: line, 0..<methodEnd), as: UTF8.self),
      target: try HTTPTarget.parse(target), version: version)
    return (head, target[0] == HTTPByte.slash ? nil : HTTPTarget.host(of: target))
  }

  /// Requires exactly one Host field in HTTP/1.1 and at most one in HTTP/1.0, with only the bytes that are valid in a
  /// host (RFC 9112 section 3.2).
  private func checkHost() throws(HTTPSyntaxError) {
    guard let index = fields.firstIndex(named: "host") else {
      if version == .http10 { return }
      throw .bad("an HTTP/1.1 request without a Host field")
    }
    guard fields.firstIndex(named: "host", from: index + 1) == nil else { throw .bad("more than one Host field") }
    let host = fields.bytes.span.extracting(fields.entries[index].value)
    for index in host.indices where !HTTPByte.isHost(host[index]) {
      throw .bad("the Host field \(HTTPSyntaxError.quote(host)) is not a host and port")
    }
  }

  /// Whether the client wants to send another request on this connection (RFC 9112 section 9.3).
  package var keepAlive: Bool { fields.keepsConnectionAlive(in: version) }

  /// Whether the client waits for 100 (Continue) before it sends the body; never in HTTP/1.0 (RFC 9110 section 10.1.1).
  package var expectsContinue: Bool { version == .http11 && fields.contains(token: "100-continue", in: "expect") }

  /// Returns the head in wire format, including its blank line. Traps if the method is not a token.
  package func encoded() -> [UInt8] {
    precondition(!method.isEmpty && method.utf8.allSatisfy(HTTPByte.isToken), "the method is not a token")
    var output: [UInt8] = []
    output.reserveCapacity(method.utf8.count + target.path.count + (target.query?.count ?? 0) + fields.byteCount + 16)
    output.append(contentsOf: method.utf8)
    output.append(HTTPByte.space)
    target.encode(into: &output)
    output.append(HTTPByte.space)
    output.append(contentsOf: version.rawValue.utf8)
    output.append(HTTPByte.carriageReturn)
    output.append(HTTPByte.lineFeed)
    fields.encode(into: &output)
    return output
  }
}
