import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVS3
import KVWire

/// Parses the request at the start of the unread bytes. Returns nil while the request's head is incomplete.
func parseRequestHead(
  _ stream: inout Stream, _ life: inout ConnectionState, _ body: inout BodyReader, _ s3: S3Settings?,
  _ crossOrigin: CrossOrigin, _ responseOptions: inout Client.ResponseOptions,
  _ shown: inout Client.PresentedCredentials?
) -> Client.Arrival? {
  guard skipEmptyLines(&stream, &life) else { return nil }
  guard let lineEnd = stream.unread.firstIndex(of: UInt8(ascii: "\n")) else {
    return checkUnendedLine(stream, &life)
  }
  let line = stream.unread[..<lineEnd]
  recognise(life.dialect ?? Dialect(firstLine: line), stream, &life)
  guard life.dialect == .http else { return parseClassic(line, &stream, &life, &body, &shown) }
  switch takeHead(&stream) {
  case nil: return nil
  case .failure(let error):
    life.receivedInvalidRequest()
    return .refused(Failure(error))
  case .success(let head):
    let arrival = arrival(head, &life, &body, s3, crossOrigin, &responseOptions)
    let isS3 = if case .s3 = arrival { true } else { false }
    responseOptions.fields = crossOrigin.fields(for: head, isS3: isS3)
    if let s3, dependsOnUserAgent(head, isS3: isS3, s3) { responseOptions.fields.addUserAgentToVary() }
    if crossOrigin.servesPage { responseOptions.folder = NodeRequest.folder(meantBy: head) }
    responseOptions.isHealthProbe = head.isHealthProbeOfMinIO
    shown = Client.PresentedCredentials(head)
    return arrival
  }
}

/// Returns whether a cache may store the response, and the User-Agent decides between plain HTTP and S3. The two differ
/// in their ETags and statuses.
private func dependsOnUserAgent(_ head: HTTPRequestHead, isS3: Bool, _ s3: S3Settings) -> Bool {
  guard head.method == "GET" || head.method == "HEAD" else { return false }
  return isS3
    ? !S3Request.isS3ForEveryUserAgent(head, domain: s3.domain) : !head.fields.contains(PeerProtocol.nodeField)
}

extension HTTPFields {
  private static let varyByUserAgent: HTTPFields = ["Vary": "User-Agent"]

  /// Leaves a single Vary field, because some caches read only one.
  fileprivate mutating func addUserAgentToVary() {
    guard !isEmpty else { return self = Self.varyByUserAgent }
    let names = all("Vary") + ["User-Agent"]
    if names.count > 1 { self = selected { name, _ in !name.startsIgnoringCase(with: "vary") } }
    append("Vary", names.joined(separator: ", "))
  }
}

/// Skips the few empty lines that are tolerated before a request (RFC 9112 section 2.2), however they arrive. Returns
/// false while nothing else has arrived.
private func skipEmptyLines(_ stream: inout Stream, _ life: inout ConnectionState) -> Bool {
  let emptyLine = [HTTPByte.carriageReturn, HTTPByte.lineFeed]
  while stream.unread.starts(with: emptyLine), life.tolerateEmptyLine() { stream.dropUnread(emptyLine.count) }
  return !stream.unread.isEmpty
}

/// Parses and consumes an HTTP head. A head that another node has relayed may be somewhat longer than a client may
/// send.
private func takeHead(_ stream: inout Stream) -> Result<HTTPRequestHead, HTTPSyntaxError>? {
  let parsed = stream.takeRequestHead()
  guard case .failure(.tooLarge) = parsed, PeerProtocol.hasRelayMark(stream.unread) else { return parsed }
  return stream.takeRequestHead(limits: .forRelayedRequests)
}

private func recognise(_ dialect: Dialect, _ stream: borrowing Stream, _ life: inout ConnectionState) {
  if case .setResetOnClose(let resets) = life.recordDialect(dialect) { stream.setResetOnClose(resets) }
}

/// Refuses an unterminated first line that is too long. Returns nil while the line may still become valid in either
/// dialect.
private func checkUnendedLine(_ stream: borrowing Stream, _ life: inout ConnectionState) -> Client.Arrival? {
  guard stream.unread.count >= ClassicLine.bytesMax else { return nil }
  guard life.dialect == .http || Dialect.beginsAsHTTP(stream.unread) else {
    life.receivedInvalidRequest()
    return .refused(Failure(.headTooLarge, "the first line is longer than \(ClassicLine.bytesMax) bytes"))
  }
  guard stream.unread.count >= HTTPHeadLimits.headBytesMax else { return nil }
  recognise(.http, stream, &life)
  life.receivedInvalidRequest()
  return .refused(Failure(.headTooLarge, "the head is longer than \(HTTPHeadLimits.headBytesMax) bytes"))
}

/// Parses the classic request in `line`, or in the next line if `line` has a credential. Returns nil until that next
/// line has arrived.
private func parseClassic(
  _ line: ArraySlice<UInt8>, _ stream: inout Stream, _ life: inout ConnectionState, _ body: inout BodyReader,
  _ shown: inout Client.PresentedCredentials?
) -> Client.Arrival? {
  do throws(Failure) {
    var line = line
    try checkLength(line)
    if let said = try ClassicDialect.credential(line: line) {
      // Both lines stay unread until both have arrived, so that a client that sends only the first counts as having
      // begun a request.
      let rest = stream.unread[(line.endIndex + 1)...]
      let lineEnd = rest.firstIndex(of: UInt8(ascii: "\n"))
      try checkLength(rest[..<(lineEnd ?? rest.endIndex)])
      guard let lineEnd else { return nil }
      (shown, line) = (Client.PresentedCredentials(said), rest[..<lineEnd])
    }
    life.receivedRequest(ConnectionState.Exchange(dialect: .classic))
    let request = try ClassicDialect.request(line: line)
    stream.dropUnread(line.endIndex + 1 - stream.unread.startIndex)
    body = BodyReader(request.body)
    return .request(.value(request))
  } catch {
    life.receivedInvalidRequest()
    return .refused(error)
  }
}

private func checkLength(_ line: ArraySlice<UInt8>) throws(Failure) {
  guard line.count < ClassicLine.bytesMax else {
    throw Failure(.headTooLarge, "the first line is longer than \(ClassicLine.bytesMax) bytes")
  }
}

private func arrival(
  _ head: HTTPRequestHead, _ life: inout ConnectionState, _ body: inout BodyReader, _ s3: S3Settings?,
  _ crossOrigin: CrossOrigin, _ responseOptions: inout Client.ResponseOptions
) -> Client.Arrival {
  do throws(HTTPSyntaxError) {
    body = BodyReader(try head.bodyFraming())
    // Keep-alive for an HTTP/1.0 client would have to be confirmed in the response, so such a client must reconnect
    // instead.
    life.receivedRequest(
      ConnectionState.Exchange(
        dialect: .http, keepsAlive: head.keepAlive && head.version == .http11,
        awaitsContinue: head.expectsContinue, takesInterimAnswers: HTTPDialect.acceptsInterimResponses(head),
        wantsHeadOnly: head.method == "HEAD"))
    do throws(Failure) {
      if let refusal = crossOrigin.refusalOfHost(head) {
        // Nodes present no access key, and use only the names in the peer list.
        guard !head.fields.contains(PeerProtocol.nodeField) else { throw refusal }
        responseOptions.unknownName = Client.UnknownName(refusal, isRead: ["GET", "HEAD"].contains(head.method))
      }
      if crossOrigin.servesPage, head.fields.contains(PeerProtocol.nodeField),
        let refusal = crossOrigin.refusalOfBucketHost(head)
      {
        throw refusal
      }
      // A request that a node relays is never an S3 request, even if its host name looks like a bucket's.
      if let s3, !head.fields.contains(PeerProtocol.nodeField), let arrival = S3Arrival.read(head, s3) {
        try crossOrigin.checkOrigin(head)
        return .s3(arrival)
      }
      try crossOrigin.checkPlainOrigin(head)
      // This matches S3. The plain HTTP interface has its own use for OPTIONS, but has no signed URLs.
      if head.method == "OPTIONS", head.target.isSigned, !head.fields.contains("Access-Control-Request-Method") {
        throw Failure(.badRequest, "OPTIONS of a signed URL needs Origin and Access-Control-Request-Method")
      }
      responseOptions.isPreflightOfRule = try crossOrigin.checkPreflight(head)
      return .request(try HTTPDialect.request(head, now: .now, servesPage: crossOrigin.servesPage))
    } catch {
      // The request is well-formed HTTP, but is refused. The connection stays open if there is no body to skip.
      return .refused(error)
    }
  } catch {
    life.receivedInvalidRequest()
    return .refused(Failure(error))
  }
}
