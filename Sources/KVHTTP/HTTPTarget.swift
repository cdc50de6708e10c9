/// A request target: a path and an optional query, both encoded as in the request line (RFC 9112 section 3.2).
package struct HTTPTarget: Equatable, Sendable {
  /// The path, still percent-encoded: it begins with a slash, or is `*` alone.
  package let path: [UInt8]
  /// The text after the first `?`, still percent-encoded, or nil if there is no `?`.
  package let query: [UInt8]?

  /// The query's non-empty parameters, still encoded. Unlike `HTTPQuery`, this accepts any query.
  package var encodedParameters: [ArraySlice<UInt8>] { query?.split(separator: UInt8(ascii: "&")) ?? [] }

  /// Creates the target for a key, by percent-encoding the key as the path.
  package init(key: [UInt8], query: [UInt8]? = nil) {
    path = [HTTPByte.slash] + PercentCoding.encode(key)
    self.query = query
  }

  private init(path: [UInt8], query: [UInt8]?) {
    self.path = path
    self.query = query
  }

  /// Parses a request target: `/path?query`, `*`, or `http://host/path?query`, of which only the path and query are
  /// kept. The authority form is only for proxies, and is refused.
  package static func parse(_ target: Span<UInt8>) throws(HTTPSyntaxError) -> HTTPTarget {
    for index in target.indices where !HTTPByte.isTarget(target[index]) {
      let wrong = HTTPSyntaxError.quote(target.extracting(index..<(index + 1)))
      throw .bad("the byte \(wrong) in the request target must be percent-encoded")
    }
    guard target.count > 0 else { throw .bad("the request target is empty") }
    if target[0] == HTTPByte.slash { return split(target, pathStart: 0) }
    if target[0] == HTTPByte.asterisk, target.count == 1 { return HTTPTarget(path: [HTTPByte.asterisk], query: nil) }
    return split(target, pathStart: try endOfAuthority(target))
  }

  private static func split(_ target: Span<UInt8>, pathStart: Int) -> HTTPTarget {
    var pathEnd = pathStart
    while pathEnd < target.count, target[pathEnd] != HTTPByte.questionMark { pathEnd += 1 }
    let path = pathStart == pathEnd ? [HTTPByte.slash] : [UInt8](copying: target, pathStart..<pathEnd)
    let query = pathEnd < target.count ? [UInt8](copying: target, (pathEnd + 1)..<target.count) : nil
    return HTTPTarget(path: path, query: query)
  }

  /// Returns the host of a valid target in absolute form, or nil for any other target.
  static func host(of target: Span<UInt8>) -> String? {
    guard let start = endOfPrefix("http://", of: target) ?? endOfPrefix("https://", of: target),
      let end = try? endOfAuthority(target)
    else { return nil }
    return String(decoding: [UInt8](copying: target, start..<end), as: UTF8.self)
  }

  /// Returns the index after the scheme and host of a target in absolute form.
  private static func endOfAuthority(_ target: Span<UInt8>) throws(HTTPSyntaxError) -> Int {
    guard let hostStart = endOfPrefix("http://", of: target) ?? endOfPrefix("https://", of: target) else {
      throw .bad("the request target \(HTTPSyntaxError.quote(target)) is neither a path nor an http URI")
    }
    var index = hostStart
    while index < target.count, target[index] != HTTPByte.slash, target[index] != HTTPByte.questionMark {
      guard HTTPByte.isHost(target[index]) else {
        throw .bad("the host in the request target \(HTTPSyntaxError.quote(target)) is not valid")
      }
      index += 1
    }
    guard index > hostStart else { throw .bad("no host in the request target \(HTTPSyntaxError.quote(target))") }
    return index
  }

  private static func endOfPrefix(_ prefix: String, of target: Span<UInt8>) -> Int? {
    let length = prefix.utf8.count
    guard target.count >= length else { return nil }
    return HTTPByte.isEqualIgnoringCase(target.extracting(0..<length), prefix.utf8.span) ? length : nil
  }

  /// Returns the percent-decoded path without its leading slash. Other slashes are part of the key.
  ///
  /// The result may be empty or too long for a key; `Key` validates that. The target `*` is an error.
  package func keyBytes() throws(HTTPSyntaxError) -> [UInt8] {
    guard path.first == HTTPByte.slash else { throw .bad("the request target '*' names no key") }
    return try PercentCoding.decode(path.span.extracting(1..<path.count))
  }

  /// Appends the path and query as they appear in a request line.
  package func encode(into output: inout [UInt8]) {
    output.append(contentsOf: path)
    if let query {
      output.append(HTTPByte.questionMark)
      output.append(contentsOf: query)
    }
  }
}
