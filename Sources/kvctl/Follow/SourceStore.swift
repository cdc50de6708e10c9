import KVCore
import KVFollow
import KVHTTP
import KVLinux
import KVS3

/// The S3 store that is followed. It is only sent GET and HEAD.
struct SourceStore: Sendable {
  /// An answer that has been read to its end.
  struct Reply {
    let head: HTTPResponseHead
    let text: [UInt8]
    let document: XMLElement?

    init(head: HTTPResponseHead, text: [UInt8]) {
      (self.head, self.text, document) = (head, text, try? XMLDocument.parse(text))
    }

    /// S3's name for its error.
    var code: String? { document?["Code"]?.word }
  }

  /// What a store answers if it throttles, restarts, or stands behind a proxy that cannot reach it.
  private static let passingStatuses = [408, 429, 500, 502, 503, 504]
  private static let hashes = S3Hashes(
    sha256: SHA256.digest, hmac: { HMACSHA256.code($0, key: $1) }, hmacSHA1: { HMACSHA1.code($0, key: $1) })

  let address: SourceAddress
  let endpoint: Endpoint
  /// Nil for a public bucket.
  var credentials: S3Credentials?
  var retries: Retries
  /// Whether the user does without what the access key may not read.
  var skipsDenied = false

  /// Asks, and again while the store cannot answer.
  func ask(_ method: String = "GET", _ target: HTTPTarget, _ connections: ConnectionCache, subject: String)
    async throws(CommandError) -> Reply
  {
    try await retrying { () async throws(CommandError) in
      let (connection, answer) = try await begin(method, target, [:], connections, subject: subject)
      return try await finish(answer, to: method, over: connection, connections)
    }
  }

  /// Nil if the store tells no digests: it is no kvnode or an earlier one, or the access key lacks `status`.
  func slots(_ request: SlotsRequest, of listing: SourceListRequest, _ connections: ConnectionCache)
    async throws(CommandError) -> SlotsAnswer?
  {
    let subject = "SLOTS \(PrintableText.escape(request.prefix))"
    return try await retrying { () async throws(CommandError) in
      let (connection, answer) = try await begin("GET", listing.target(of: request), [:], connections, subject: subject)
      guard answer.status == 200 else {
        _ = try await finish(answer, to: "GET", over: connection, connections)
        return nil
      }
      let bytes = try await connection.receiveText(answer, bytesMax: SlotsAnswer.bytesMax)
      connections.giveBack(connection)
      guard SlotsAnswer.isOne(bytes) else { return nil }
      do throws(ByteReader.Malformed) { return try SlotsAnswer(bytes, to: request) } catch {
        throw unreadable("it has \(error)", subject)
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

  /// Sends a request once, and reads the head of its answer.
  func begin(
    _ method: String, _ target: HTTPTarget, _ fields: HTTPFields, _ connections: ConnectionCache, subject: String
  )
    async throws(CommandError) -> (NodeConnection, HTTPResponseHead)
  {
    var head = HTTPRequestHead(method: method, target: target, fields: ["Host": address.authority])
    head.fields.append(contentsOf: fields)
    credentials?.sign(&head, at: .now, Self.hashes)
    // Proxies change this one, so it is not signed.
    head.fields.append("Accept-Encoding", "identity")
    return try await connections.ask([endpoint], subject: subject, head)
  }

  /// Reads the rest of an answer that is no object. Throws if asking again may help.
  func finish(
    _ head: HTTPResponseHead, to method: String, over connection: NodeConnection, _ connections: ConnectionCache
  )
    async throws(CommandError) -> Reply
  {
    let reply = Reply(
      head: head, text: try await connection.receiveText(head, method: method, bytesMax: XMLDocument.bytesMax))
    connections.giveBack(connection)
    guard Self.passingStatuses.contains(head.status) else { return reply }
    throw CommandError(.unreachable, failure(reply, connection.subject).message)
  }

  /// What is told of an answer that was not expected.
  func failure(_ reply: Reply, _ subject: String) -> CommandError {
    let words = [reply.code, reply.document?["Message"]?.word, reply.document?["Endpoint"]?.word].compactMap(\.self)
      .joined(separator: ": ")
    let reason =
      words.isEmpty ? HTTPStatus.reasonPhrase(reply.head.status) : PrintableText.sanitize(words.utf8.prefix(300))
    let advice =
      credentials == nil && reply.head.status == 403
      ? "; name an access key with --key-file"
      : reply.code == nil && !reply.text.isEmpty ? "; is that its port for S3?" : ""
    return CommandError(.failure, "\(subject): \(address) answers \(reply.head.status) \(reason)\(advice)")
  }

  func unreadable(_ reason: String, _ subject: String) -> CommandError {
    CommandError(.failure, "\(subject): the answer of \(address) cannot be used: \(reason)")
  }

  /// The first request. It is not retried if the store cannot be reached, which is most likely a wrong address. If the store refuses the
  /// region and names another, later requests are signed for that.
  mutating func greet(at target: HTTPTarget, _ connections: ConnectionCache, subject: String)
    async throws(CommandError)
  {
    do throws(CommandError) { _ = try await begin("GET", target, [:], connections, subject: subject) } catch {
      let lacksTLS = error.cause == .serverUnencrypted
      throw lacksTLS ? CommandError(error.status, "\(error.message); if the store has no TLS, use http://") : error
    }
    let reply = try await ask("GET", target, connections, subject: subject)
    guard reply.head.status == 400, let region = reply.document?["Region"]?.word, (try? NodeName.parse(region)) != nil
    else { return }
    credentials?.region = region
  }
}
