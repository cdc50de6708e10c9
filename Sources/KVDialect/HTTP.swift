import KVCore
import KVHTTP

/// Parses requests in the HTTP dialect, which docs/http.md specifies.
package enum HTTPDialect {
  /// The encoded 100 (Continue) response, which reports that the owner is ready to accept the value.
  package static let continueHead = HTTPResponseHead(status: 100).encoded()

  /// The encoded 102 response (RFC 2518 section 10.1), which reports that the final response will take a while.
  package static let progressHead = HTTPResponseHead(status: 102).encoded()

  /// Returns whether the client accepts interim responses other than 100. HTTP/1.0 has none (RFC 9110 section 15.2). A
  /// proxy that would mistake them for the final response, as nginx does, sends `Kvnode-Interim: no`.
  package static func acceptsInterimResponses(_ head: HTTPRequestHead) -> Bool {
    head.version == .http11 && head.fields["Kvnode-Interim"] != "no"
  }

  /// The methods that are served.
  package static let methods = (Operation.allCases.map(\.method) + ["OPTIONS"]).joined(separator: ", ")

  /// Parses a request head. If `servesPage` is true, a browser's request for a path that ends in a slash is for the web
  /// page.
  package static func request(
    _ head: HTTPRequestHead, now: HTTPDate, servesPage: Bool = false
  ) throws(Failure) -> Request {
    try rejectUnsupportedFields(head.fields)
    if let upload = try ResumableRequest(head, now: now) { return .upload(upload) }
    if servesPage, let page = NodeRequest(page: head) {
      return try checkingBody(.node(page, relayed: try PeerProtocol.mark(head.fields)), head)
    }
    if head.target.path.count > 1, let operation = Operation(method: head.method),
      head.target.query == nil || operation.isRead && !head.target.hasKnownParameter
    {
      return .value(try valueRequest(head, now: now))
    }
    let query = try translatingError(Failure.init) { () throws(HTTPSyntaxError) in try HTTPQuery(head.target.query) }
    if let request = try LeftoversRequest(head, query).map(NodeRequest.leftovers) ?? NodeRequest(head, query) {
      return try checkingBody(.node(request, relayed: try PeerProtocol.mark(head.fields)), head)
    }
    if let request = try SettingsRequest(head, query) { return try checkingBody(.settings(request), head) }
    if let mark = try PeerProtocol.messageMark(head, query) { return try checkingBody(.message(mark), head) }
    if let request = try VersionRequest(head, query, now: now) { return try checkingBody(.versions(request), head) }
    if let list = try ListRequest(head, query) { return try checkingBody(.list(list), head) }
    let request = try valueRequest(head, now: now)
    try check(query, request)
    return .value(request)
  }

  private static func checkingBody(_ request: Request, _ head: HTTPRequestHead) throws(Failure) -> Request {
    try checkBody(request, try translatingError(Failure.init) { () throws(HTTPSyntaxError) in try head.bodyFraming() })
    return request
  }

  /// Parses the head of a request for a key's value.
  static func valueRequest(_ head: HTTPRequestHead, now: HTTPDate) throws(Failure) -> ValueRequest {
    guard let operation = Operation(method: head.method) else {
      throw Failure(.methodNotAllowed, "\(head.method) is not supported (only \(methods))")
    }
    var request = ValueRequest(operation, try key(head.target))
    do throws(HTTPSyntaxError) { request.body = try head.bodyFraming() } catch { throw Failure(error) }
    try checkBody(.value(request), request.body)
    request.valueBytes = try PeerProtocol.statedValueBytes(head.fields)
    if case .length(let byteCount) = request.body { request.valueBytes = byteCount }
    if operation == .put, request.valueBytes == nil, !head.fields.contains(ResumableRequest.Field.complete) {
      // Enforces Upload-Length, because a partial body in chunks would otherwise be stored as the whole value.
      request.valueBytes = head.fields[ResumableRequest.Field.length].flatMap { Int(decimalDigits: $0) }
    }
    request.relayMark = try PeerProtocol.mark(head.fields)
    // Assigns options only if they are present: most requests have none, and the setter's check for that is slow.
    if let asked = try PeerOperation(head.fields, of: request) { request.options.peerOperation = asked }
    if operation == .get, let range = head.fields["Range"] { request.options.range = range }
    request.consistency = try PeerProtocol.consistency(head.fields, of: request)
    do throws(HTTPSyntaxError) {
      request.preconditions = try Preconditions(head.fields, now: now, ignoresUnreadable: operation.isRead)
      if operation == .put { try readStorageOptions(head.fields, &request) }
      if !operation.isRead { try readVersionTerms(head.fields, &request) }
    } catch {
      throw Failure(.badRequest, "\(request.subject): \(error.reason)")
    }
    return request
  }

  static func key(_ target: HTTPTarget) throws(Failure) -> Key {
    do throws(HTTPSyntaxError) {
      let bytes = try target.keyBytes()
      do throws(KeyError) { return try Key(bytes) } catch { throw .bad(error.description) }
    } catch {
      throw Failure(error)
    }
  }

  /// Checks that the request has a body exactly if it needs one. A chunked body is always allowed, because it may turn
  /// out to be empty, as with some proxies.
  private static func checkBody(_ request: Request, _ body: BodyFraming) throws(Failure) {
    switch (request.hasBody, body) {
    case (true, .none): throw Failure(.lengthRequired, "\(request.subject): neither Content-Length nor chunked")
    case (true, _), (_, .none), (_, .length(0)), (_, .chunked): return
    default: throw .unexpectedBody(of: request)
    }
  }

  static func readVersionTerms(_ fields: HTTPFields, _ request: inout ValueRequest) throws(HTTPSyntaxError) {
    let terms = try VersioningOptions(fields, isRelayed: request.relayMark != nil)
    if terms != VersioningOptions() { request.options.versionTerms = terms }
    if let original = terms.sourceMetadata {
      request.options.storedAtNanoseconds = original.storedAtMilliseconds * 1_000_000
    }
  }

  static func readStorageOptions(_ fields: HTTPFields, _ request: inout ValueRequest) throws(HTTPSyntaxError) {
    // A partial body must not be stored as the whole value (RFC 9110 section 14.5).
    guard !fields.contains("Content-Range") else {
      throw .bad("a part of a value (Content-Range) cannot be stored, only a whole one")
    }
    var options = request.options
    options.wantedDigests = try StatedDigest.wanted(fields)
    options.fields = try ValueFields(fields, digests: options.wantedDigests)
    options.digests = try StatedDigest.parse(fields)
    options.idempotencyKey = try IdempotencyKey(fields)
    options.storedAtNanoseconds = try PeerProtocol.number(PeerProtocol.storedAtField, fields).map(Int64.init)
    options.requiredFreeBytes = try PeerProtocol.number(PeerProtocol.requiredFreeSpaceField, fields)
    request.options = options
  }

  /// Rejects header fields that clients of other stores send and that would be misinterpreted here: the request would
  /// affect the whole value, or the body's framing would be stored as data.
  private static func rejectUnsupportedFields(_ fields: HTTPFields) throws(Failure) {
    if let reason = fields.uncheckedTrailer { throw Failure(.notImplemented, reason) }
    if fields.contains(prefix: "x-amz-") {
      for name in ["x-amz-copy-source", "x-amz-decoded-content-length"] where fields.contains(name) {
        throw Failure(.badRequest, "the field \(name) has no meaning here; nothing was done")
      }
    }
    guard !fields.contains(token: "aws-chunked", in: "Content-Encoding"),
      fields["x-amz-content-sha256"]?.hasPrefix("STREAMING-") != true
    else {
      throw Failure(
        .badRequest, "a body in chunks of another protocol (aws-chunked) has no meaning here; nothing was done")
    }
  }

  /// Checks the query of a request about a value. A GET ignores unknown parameters, since shared links have some for
  /// other programs, such as `utm_source=`. A PUT or DELETE with any is refused: it may ask for something that kvnode
  /// does not do.
  private static func check(_ query: HTTPQuery, _ request: ValueRequest) throws(Failure) {
    let isRead = request.operation.isRead
    let other = query.parameters.first {
      !isRead || $0.value.isEmpty && HTTPTarget.reservedParameters.contains($0.name)
    }
    guard let other else { return }
    let name = HTTPSyntaxError.quote(Array(other.name.utf8).span)
    throw Failure(
      .badRequest,
      "\(request.operation.method) \(request.key): the query \(name) has no meaning here; nothing was done")
  }

}

extension Failure {
  /// Creates the failure that is returned to a client that sent malformed HTTP.
  package init(_ error: HTTPSyntaxError) {
    self.init(Kind(rawValue: error.status) ?? .badRequest, error.reason)
  }
}
