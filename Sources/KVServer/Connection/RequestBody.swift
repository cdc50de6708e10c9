import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// The body of a request, as given to its handler. The handler can read the bytes when it needs them and report
/// progress to the client, but cannot send a response.
struct RequestBody: ~Copyable {
  /// The stream on which the body arrives.
  var stream: Stream
  /// Tracks the body's framing and how much of it has been read.
  var reader: BodyReader
  /// Whether the client waits for `100 Continue` before it sends the body.
  var awaitsContinue = false
  /// Whether the client understands interim responses that report progress.
  var acceptsProgress = false
  /// Reports progress to a caller in this process.
  var reportProgress: (@Sendable () -> Void)?
  /// Whether the handler has asked for the bytes. Until then, another handler can take over the request.
  var isBodyRequested = false
  /// The maximum size of a single file, if the body's length is unknown and the handler can store the value in parts.
  var splitAboveBytes: Int?
  /// Additional fields for the response, which are sent even with a failure.
  var answerFields: HTTPFields?
  /// The memory that the request holds until its response has been sent.
  var memory = MemoryShare()

  /// Creates a body that is read from a stream.
  init(_ stream: consuming Stream, _ framing: BodyFraming = .none) {
    self.stream = stream
    reader = BodyReader(framing)
  }

  /// Creates a body from bytes in memory.
  init(of bytes: [UInt8]) { self.init(Stream(of: bytes), .length(bytes.count)) }

  /// Sends `100 Continue` if the client is waiting for it (RFC 9110 section 10.1.1).
  nonisolated(nonsending) mutating func sendContinue(with fields: HTTPFields? = nil) async throws(ExchangeError) {
    isBodyRequested = true
    guard awaitsContinue else { return }
    awaitsContinue = false
    try await sendInterim(
      fields.map { HTTPResponseHead(status: 100, fields: $0).encoded() } ?? HTTPDialect.continueHead)
  }

  /// Sends the head of an interim response.
  nonisolated(nonsending) func sendInterim(_ head: [UInt8]) async throws(ExchangeError) {
    do throws(StreamError) { try await stream.send(head) } catch { throw .broken(reason: "\(error)") }
  }

  /// Notifies the client that its response will take a while.
  nonisolated(nonsending) func sendProgress() async throws(StreamError) {
    reportProgress?()
    if acceptsProgress { try await stream.send(HTTPDialect.progressHead) }
  }

  /// Calls `sendProgress`, and converts a failure into an `ExchangeError`.
  nonisolated(nonsending) func sendProgressInExchange() async throws(ExchangeError) {
    do throws(StreamError) { try await sendProgress() } catch { throw .broken(reason: "\(error)") }
  }

  /// Reads a body that must turn out to be empty: some proxies announce one with every request.
  nonisolated(nonsending) mutating func receiveNothing(for request: Request) async throws(ExchangeError) {
    if reader.isComplete { return }
    try await sendContinue()
    var byteCount = 0
    while !reader.isComplete {
      let moved: Int?
      do throws(BodyError) {
        moved = try reader.consumeAvailable(from: &stream) { byteCount += $0.byteCount }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      guard byteCount == 0 else { throw .refused(.unexpectedBody(of: request)) }
      if moved == nil { try await waitForText(about: request.subject) }
    }
  }

  /// Reads the whole body into memory.
  nonisolated(nonsending) mutating func receiveText(about subject: String, bytesMax: Int) async throws(ExchangeError)
    -> [UInt8]
  {
    var tooLarge: ExchangeError {
      .refused(Failure(.tooLarge, "\(subject): it has more than \(Counted(bytesMax, "byte"))"))
    }
    guard reader.announcedBytes <= bytesMax else { throw tooLarge }
    // The memory for a body of known length is reserved up front, so that many concurrent requests do not each fail
    // halfway.
    try memory.grow(to: reader.announcedBytes)
    try await sendContinue()
    var text: [UInt8] = []
    text.reserveCapacity(reader.announcedBytes)
    while !reader.isComplete {
      let moved: Int?
      do throws(BodyError) {
        moved = try reader.consumeAvailable(from: &stream) { text.append(copying: $0) }
      } catch {
        throw ExchangeError(error, receiving: subject)
      }
      guard text.count <= bytesMax else { throw tooLarge }
      try memory.grow(to: text.capacity)
      if moved == nil { try await waitForText(about: subject) }
    }
    return text
  }

  nonisolated(nonsending) private mutating func waitForText(about subject: String) async throws(ExchangeError) {
    if reader.isSuppliedInProcess { return try await reader.wait(in: &stream, about: subject) }
    do throws(StreamError) { try await stream.wait(.readable) } catch {
      throw ExchangeError(.stream(error), receiving: subject)
    }
  }

  /// Reads another node's message, and verifies it against the digest in the signature.
  nonisolated(nonsending) mutating func receiveMessage(
    _ request: Request, _ signature: PeerSignature?
  ) async throws(ExchangeError) -> [UInt8] {
    let message = try await receiveText(about: request.subject, bytesMax: PeerRequest.writtenBytesMax)
    if let digest = signature?.bodyDigest, digest != PeerSignature.bodyDigest(SHA256.digest(message)) {
      throw .refused(Failure(.badRequest, "MESSAGE: it is not the one that was signed"))
    }
    return message
  }

  /// Waits for the next piece of a value, by default for at most the idle timeout. The last piece may be empty.
  nonisolated(nonsending) mutating func receivePiece(
    about request: ValueRequest, bytesMax: Int = .max, within timeout: Duration? = nil,
    by interrupter: Interrupter? = nil
  ) async throws(ExchangeError) -> [UInt8] {
    while true {
      var piece: [UInt8] = []
      do throws(BodyError) {
        if try reader.consumeAvailable(from: &stream, bytesMax: bytesMax, to: { piece = [UInt8](copying: $0) }) != nil {
          return piece
        }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      try await reader.wait(in: &stream, about: request.subject, within: timeout, by: interrupter)
    }
  }

  /// Asks the client for the value if necessary, and waits for its next byte. Returns false at the end of the value.
  mutating func hasMore(about request: ValueRequest) async throws(ExchangeError) -> Bool {
    if reader.isComplete { return false }
    try await sendContinue()
    while true {
      let step: BodyReader.Step
      do throws(BodyError) { step = try reader.nextConfirmingData(in: &stream) } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      guard step == .wouldBlock else { return step != .complete }
      try await reader.wait(in: &stream, about: request.subject)
    }
  }
}
