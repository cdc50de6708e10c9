/// Parsing and encoding of a head's field lines (RFC 9112 section 5).
extension HTTPFields {
  /// Parses the field lines that `HTTPHeadLines.scan` has located. The scan has already validated their CRLFs.
  package static func parse(_ bytes: Span<UInt8>, lines: HTTPHeadLines) throws(HTTPSyntaxError) -> HTTPFields {
    let section = bytes.extracting(lines.fieldSection)
    var entries: [Entry] = []
    entries.reserveCapacity(lines.fieldCount)
    var lineStart = 0
    while lineStart < section.count {
      let nameEnd = try endOfName(in: section, from: lineStart)
      let lineEnd = try endOfValue(in: section, from: nameEnd + 1)
      let value = HTTPByte.trim(section, (nameEnd + 1)..<lineEnd)
      entries.append(Entry(name: lineStart..<nameEnd, value: value))
      lineStart = lineEnd + 2
    }
    return HTTPFields(bytes: [UInt8](copying: section, 0..<section.count), entries: entries)
  }

  /// Parses field lines without a start line, each ending in CRLF.
  package static func parse(section: [UInt8]) throws(HTTPSyntaxError) -> HTTPFields {
    let head = Array("-\r\n".utf8) + section + [HTTPByte.carriageReturn, HTTPByte.lineFeed]
    guard let lines = try HTTPHeadLines.scan(head.span), lines.byteCount == head.count else {
      throw .bad("the field lines have no end, or one in their midst")
    }
    return try parse(head.span, lines: lines)
  }

  /// The field lines alone, each with its CRLF.
  package var lines: [UInt8] { bytes }

  /// Returns the index of the colon after the name. Whitespace before the colon is an error, because parsers could
  /// disagree about the name (RFC 9112 section 5.1).
  private static func endOfName(in section: Span<UInt8>, from start: Int) throws(HTTPSyntaxError) -> Int {
    var index = start
    while HTTPByte.isToken(section[index]) { index += 1 }
    let byte = section[index]
    if byte == HTTPByte.colon, index > start { return index }
    if index == start, HTTPByte.isBlank(byte) {
      throw .bad("a field is folded over two lines, or begins with a blank")
    }
    if byte == HTTPByte.colon { throw .bad("a field has no name before its colon") }
    let name = HTTPSyntaxError.quote(section.extracting(start..<index))
    if HTTPByte.isBlank(byte) { throw .bad("a blank after the field name \(name)") }
    if byte == HTTPByte.carriageReturn { throw .bad("a field line without a colon: \(name)") }
    let wrong = HTTPSyntaxError.quote(section.extracting(index..<(index + 1)))
    throw .bad("the byte \(wrong) in a field name, after \(name)")
  }

  /// The index of the CR that ends the line.
  private static func endOfValue(in section: Span<UInt8>, from start: Int) throws(HTTPSyntaxError) -> Int {
    var index = start
    while HTTPByte.isFieldValue(section[index]) { index += 1 }
    guard section[index] == HTTPByte.carriageReturn else {
      let wrong = HTTPSyntaxError.quote(section.extracting(index..<(index + 1)))
      throw .bad("the control character \(wrong) in the value of a field")
    }
    return index
  }

  /// The total length of the field lines.
  var byteCount: Int { bytes.count }

  /// Writes the fields and the blank line that ends a head.
  package func encode(into output: inout [UInt8]) {
    output.append(contentsOf: bytes)
    output.append(HTTPByte.carriageReturn)
    output.append(HTTPByte.lineFeed)
  }

  /// Whether the connection stays open after the message (RFC 9112 section 9.3).
  package func keepsConnectionAlive(in version: HTTPVersion) -> Bool {
    if contains(token: "close", in: "connection") { return false }
    return version == .http11 || contains(token: "keep-alive", in: "connection")
  }
}
