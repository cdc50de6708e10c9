import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVS3
import Synchronization

/// A request in the dialect of S3 as it came. Its connection holds it, so it is shared.
final class S3Arrival: Sendable {
  let head: HTTPRequestHead
  /// The head as it was signed, without what its URL says in the place of fields.
  let signedHead: HTTPRequestHead
  /// What is asked, or why that cannot be understood.
  let request: Result<S3Request, S3Error>
  /// By which people find the request in a log.
  let id: String
  private let earliestBeginning = Mutex<Instant?>(nil)

  private init(_ head: HTTPRequestHead, signed signedHead: HTTPRequestHead, _ request: Result<S3Request, S3Error>) {
    (self.head, self.signedHead, self.request) = (head, signedHead, request)
    id = String(UInt64.random(in: 1 << 60 ... .max), radix: 16, uppercase: true)
  }

  /// Nil if a head is none of S3's, as most are not: then nothing is made.
  static func read(_ head: HTTPRequestHead, _ settings: S3Settings) -> S3Arrival? {
    guard S3Request.isOfS3(head, domain: settings.domain), !isPlainProbe(head, settings) else { return nil }
    do throws(S3Error) {
      let told = try head.withFieldsOfURL()
      let request = try S3Request(told, host: settings.domain.flatMap(head.bucketInHost))
      let whole = try told.withChecksumsOfURL { BodyDigests.digest($0, of: []) }
      return S3Arrival(whole, signed: head, .success(request))
    } catch {
      return S3Arrival(head, signed: head, .failure(error))
    }
  }

  /// `mc ready` sends its name and the hash of its empty body, which alone do not make a probe a request of S3.
  private static func isPlainProbe(_ head: HTTPRequestHead, _ settings: S3Settings) -> Bool {
    guard head.isHealthProbeOfMinIO else { return false }
    var rest = head
    rest.fields = [:]
    for field in head.fields where !["user-agent", "x-amz-content-sha256"].contains(field.name.lowercased()) {
      rest.fields.append(field.name, field.value)
    }
    return !S3Request.isOfS3(rest, domain: settings.domain)
  }

  /// The request that this one comes to once its body is known.
  func becoming(_ head: HTTPRequestHead) throws(S3Error) -> (S3Arrival, S3Request) {
    let request = try S3Request(head)
    return (S3Arrival(head, signed: head, .success(request)), request)
  }

  /// An answer that has begun cannot name its version any more. So it waits for as long as clients do: Java's SDK for 30 seconds.
  func delayBeginning() { earliestBeginning.withLock { $0 = .after(.seconds(20)) } }

  /// How the answer begins where it takes long and the client knows that it may: with status 200, whatever comes of it. Nil
  /// where the client just has to wait.
  var beginning: Response? {
    guard case .success(let request) = request, request.profile.has(.mayTakeLong), head.version == .http11 else {
      return nil
    }
    if let earliest = earliestBeginning.withLock({ $0 }), Instant.now < earliest { return nil }
    let fields: HTTPFields = [
      "Content-Type": "application/xml", "x-amz-request-id": id, "Transfer-Encoding": "chunked",
    ]
    return .written(HTTPResponseHead(status: 200, fields: fields), Self.chunk(XMLWriter.declaration))
  }

  /// What keeps the client waiting then.
  static let blank = chunk([HTTPByte.lineFeed])

  /// The answer, whose beginning has gone.
  func rest(of response: Response, by nodeName: String) -> [UInt8] {
    guard case .written(_, let document) = answer(to: response, by: nodeName) else {
      preconditionFailure("a document was begun")
    }
    return Self.chunk(Array(document.dropFirst(XMLWriter.declaration.count))) + ChunkHead.lastChunk
  }

  private static func chunk(_ bytes: [UInt8]) -> [UInt8] {
    ChunkHead.encoded(byteCount: bytes.count) + bytes + ChunkHead.chunkEnd
  }

  /// An answer of the store as S3 would give it.
  func answer(to response: Response, by nodeName: String) -> Response {
    S3Answer(to: head, try? request.get(), requestID: id, nodeName: nodeName).written(response, now: .now)
  }
}
