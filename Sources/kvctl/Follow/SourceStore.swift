import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// A client for the S3 store that is imported or followed. The client sends only GET and HEAD requests.
struct SourceStore: Sendable {
  /// A response that has been read completely.
  struct Reply {
    let head: HTTPResponseHead
    let text: [UInt8]
    let document: XMLElement?

    init(head: HTTPResponseHead, text: [UInt8]) {
      (self.head, self.text, document) = (head, text, try? XMLDocument.parse(text))
    }

    /// The S3 error code, if any.
    var code: String? { document?["Code"]?.trimmedText }
  }

  /// The statuses of temporary failures: the store is throttling, is restarting, or cannot be reached by its proxy.
  private static let transientStatuses = [408, 429, 500, 502, 503, 504]
  private static let hashes = S3Hashes(
    sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) })

  let address: SourceAddress
  let endpoint: Endpoint
  /// The source's access key, or nil for a public bucket.
  var credentials: S3Credentials?
  var retries: Retries
  /// Whether anything that the access key may not read is skipped instead of causing an error.
  var skipsDenied = false

  /// Sends a request and reads the whole response, retrying while the store is unavailable.
  func sendRequest(_ method: String = "GET", _ target: HTTPTarget, _ connections: ConnectionCache, subject: String)
    async throws(CommandError) -> Reply
  {
    try await retrying { () async throws(CommandError) in
      let (connection, answer) = try await begin(method, target, [:], connections, subject: subject)
      return try await finish(answer, to: method, over: connection, connections)
    }
  }

  /// Fetches slot digests or listings. Returns nil if the source provides none, because it is another kind of
  /// store, or the access key lacks the `status` permission.
  func slots(_ request: SlotsRequest, of listing: SourceListRequest, _ connections: ConnectionCache)
    async throws(CommandError) -> SlotsResponse?
  {
    let subject = "SLOTS \(PrintableText.escape(request.prefix))"
    return try await retrying { () async throws(CommandError) in
      let (connection, answer) = try await begin("GET", listing.target(of: request), [:], connections, subject: subject)
      guard answer.status == 200 else {
        _ = try await finish(answer, to: "GET", over: connection, connections)
        return nil
      }
      let bytes = try await connection.receiveText(answer, bytesMax: SlotsResponse.bytesMax)
      connections.returnForReuse(connection)
      guard SlotsResponse.hasSignature(bytes) else { return nil }
      do throws(ByteReader.Malformed) { return try SlotsResponse(bytes, to: request) } catch {
        throw invalidResponseError("it has \(error)", subject)
      }
    }
  }

  func retrying<Result>(_ work: () async throws(CommandError) -> Result) async throws(CommandError) -> Result {
    do throws(CommandError) { return try await retries.run(work) } catch {
      var final = error
      final.mayBeRetried = false
      throw final
    }
  }

  /// Sends a request without retries, and reads the response head.
  func begin(
    _ method: String, _ target: HTTPTarget, _ fields: HTTPFields, acceptsGzip: Bool = false,
    _ connections: ConnectionCache, subject: String
  )
    async throws(CommandError) -> (NodeConnection, HTTPResponseHead)
  {
    var head = HTTPRequestHead(method: method, target: target, fields: ["Host": address.authority])
    head.fields.append(contentsOf: fields)
    credentials?.sign(&head, at: .now, Self.hashes)
    // Proxies change this field, so it is added after signing.
    head.fields.append("Accept-Encoding", acceptsGzip ? "gzip" : "identity")
    return try await connections.sendRequest([endpoint], subject: subject, head)
  }

  /// Reads the body of a response that does not carry an object. Throws a retryable error if the status indicates a
  /// temporary failure.
  func finish(
    _ head: HTTPResponseHead, to method: String, over connection: NodeConnection, _ connections: ConnectionCache
  )
    async throws(CommandError) -> Reply
  {
    let reply = Reply(
      head: head, text: try await connection.receiveText(head, method: method, bytesMax: XMLDocument.bytesMax))
    connections.returnForReuse(connection)
    guard Self.transientStatuses.contains(head.status) else { return reply }
    throw CommandError(.unreachable, failure(reply, connection.subject).message)
  }

  /// Returns the error that is reported for an unexpected response.
  func failure(_ reply: Reply, _ subject: String) -> CommandError {
    CommandError(.failure, "\(subject): \(description(of: reply))")
  }

  private func description(of reply: Reply) -> String {
    let words = [reply.code, reply.document?["Message"]?.trimmedText, reply.document?["Endpoint"]?.trimmedText]
      .compactMap(\.self)
      .joined(separator: ": ")
    let reason =
      words.isEmpty ? HTTPStatus.reasonPhrase(reply.head.status) : PrintableText.sanitize(words.utf8.prefix(300))
    let advice =
      credentials == nil && reply.head.status == 403
      ? "; name an access key with --key-file"
      : reply.code == nil && !reply.text.isEmpty ? "; is that its port for S3?" : ""
    return "\(address) answers \(reply.head.status) \(reason)\(advice)"
  }

  /// Returns the error for a response that refuses a version permanently: it is archived, it needs the customer's
  /// encryption key, or S3 cannot name it. Returns nil for any other response, so that no version is skipped because of
  /// a fault that can be mended.
  func refusal(in reply: Reply, _ subject: String) -> CommandError? {
    switch (reply.head.status, reply.code) {
    case (403, "InvalidObjectState"), (400, "InvalidRequest"), (400, "InvalidArgument"), (400, "InvalidURI"): break
    case (403, "AccessDenied") where skipsDenied: break
    default: return nil
    }
    return .versionRefused(subject, description(of: reply))
  }

  func invalidResponseError(_ reason: String, _ subject: String) -> CommandError {
    CommandError(.failure, "\(subject): the answer of \(address) cannot be used: \(reason)")
  }

  /// Sends the first request to the source. A connection failure is not retried, because the address is most likely
  /// wrong. If the store rejects the region and names another, later requests are signed for that region.
  mutating func probe(at target: HTTPTarget, _ connections: ConnectionCache, subject: String)
    async throws(CommandError)
  {
    do throws(CommandError) { _ = try await begin("GET", target, [:], connections, subject: subject) } catch {
      let lacksTLS = error.cause == .serverUnencrypted
      throw lacksTLS ? CommandError(error.status, "\(error.message); if the store has no TLS, use http://") : error
    }
    let reply = try await sendRequest("GET", target, connections, subject: subject)
    guard reply.head.status == 400, let region = reply.document?["Region"]?.trimmedText,
      (try? NodeName.parse(region)) != nil
    else { return }
    credentials?.region = region
  }
}
