import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVS3
import Synchronization

/// A request in the S3 dialect, as it was received. It is a class because its connection also holds a reference to it.
final class S3Arrival: Sendable {
  let head: HTTPRequestHead
  /// The head as it was signed, without the fields that were derived from its URL.
  let signedHead: HTTPRequestHead
  /// The parsed request, or the reason why it could not be parsed.
  let request: Result<S3Request, S3Error>
  /// The request ID, by which the request can be found in a log.
  let id: String
  private let earlyResponseNotBefore = Mutex<Instant?>(nil)

  private init(_ head: HTTPRequestHead, signed signedHead: HTTPRequestHead, _ request: Result<S3Request, S3Error>) {
    (self.head, self.signedHead, self.request) = (head, signedHead, request)
    id = String(UInt64.random(in: 1 << 60 ... .max), radix: 16, uppercase: true)
  }

  /// Parses an S3 request. Returns nil, without creating an instance, if the head is not an S3 request, which is the
  /// usual case.
  static func read(_ head: HTTPRequestHead, _ settings: S3Settings) -> S3Arrival? {
    guard S3Request.isS3Request(head, domain: settings.domain), !isPlainProbe(head, settings) else { return nil }
    do throws(S3Error) {
      let reported = try head.withFieldsOfURL()
      let request = try S3Request(reported, host: settings.domain.flatMap(head.bucketInHost))
      let whole = try reported.withChecksumsOfURL { BodyDigests.digest($0, of: []) }
      return S3Arrival(whole, signed: head, .success(request))
    } catch {
      return S3Arrival(head, signed: head, .failure(error))
    }
  }

  /// Returns whether the head is a plain health probe. `mc ready` sends its name and the hash of its empty body, which
  /// alone do not make a probe an S3 request.
  private static func isPlainProbe(_ head: HTTPRequestHead, _ settings: S3Settings) -> Bool {
    guard head.isHealthProbeOfMinIO else { return false }
    var rest = head
    rest.fields = [:]
    for field in head.fields where !["user-agent", "x-amz-content-sha256"].contains(field.name.lowercased()) {
      rest.fields.append(field.name, field.value)
    }
    return !S3Request.isS3Request(rest, domain: settings.domain)
  }

  /// Returns the request that this one turns into once its body is known.
  func replacingHead(_ head: HTTPRequestHead) throws(S3Error) -> (S3Arrival, S3Request) {
    let request = try S3Request(head)
    return (S3Arrival(head, signed: head, .success(request)), request)
  }

  /// Delays the early start of the response for about as long as clients wait (30 seconds for Java's SDK), because a
  /// response that has begun can no longer name its version.
  func delayEarlyResponse() { earlyResponseNotBefore.withLock { $0 = .after(.seconds(20)) } }

  /// The beginning of the response to a slow request whose client expects that: status 200, whatever the outcome. Nil
  /// if the client simply has to wait.
  var earlyResponse: Response? {
    guard case .success(let request) = request, request.profile.has(.mayTakeLong), head.version == .http11 else {
      return nil
    }
    if let earliest = earlyResponseNotBefore.withLock({ $0 }), Instant.now < earliest { return nil }
    let fields: HTTPFields = [
      "Content-Type": "application/xml", "x-amz-request-id": id, "Transfer-Encoding": "chunked",
    ]
    return .written(HTTPResponseHead(status: 200, fields: fields), Self.chunk(XMLWriter.declaration))
  }

  /// The whitespace chunk that keeps the client waiting after `earlyResponse`.
  static let keepAliveChunk = chunk([HTTPByte.lineFeed])

  /// Returns the remainder of a response whose beginning has been sent.
  func remainder(of response: Response, by nodeName: String) -> [UInt8] {
    guard case .written(_, let document) = answer(to: response, by: nodeName) else {
      preconditionFailure("a document was begun")
    }
    return Self.chunk(Array(document.dropFirst(XMLWriter.declaration.count))) + ChunkHead.lastChunk
  }

  private static func chunk(_ bytes: [UInt8]) -> [UInt8] {
    ChunkHead.encoded(byteCount: bytes.count) + bytes + ChunkHead.chunkEnd
  }

  /// Translates a response of the store into S3's format.
  func answer(to response: Response, by nodeName: String) -> Response {
    S3Answer(to: head, try? request.get(), requestID: id, nodeName: nodeName).httpResponse(response, now: .now)
  }
}
