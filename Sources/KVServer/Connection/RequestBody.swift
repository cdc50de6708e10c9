import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// The body of a request, for the handler that carries the request out: it reads the bytes when it needs them, and has the client told that this
/// takes a while. It cannot answer.
struct RequestBody: ~Copyable {
  /// What the bytes come on.
  var stream: Stream
  /// Follows them.
  var reader: BodyReader
  /// Whether the client waits to be told that its value is welcome.
  var awaitsContinue = false
  /// Whether the client knows what to make of being told that its answer takes a while.
  var hearsProgress = false
  /// Reports the same to a caller in this process.
  var reportProgress: (@Sendable () -> Void)?
  /// Whether the handler has asked for the bytes. Until then another may take its place.
  var isInvited = false
  /// The limit of one file, if the length is unknown and the handler can store the value in parts.
  var splitAboveBytes: Int?
  /// What the answer carries besides, also if it is a failure.
  var answerFields: HTTPFields?
  /// What the request holds in memory, until it is answered.
  var memory = MemoryShare()

  /// The body that comes on a stream.
  init(_ stream: consuming Stream, _ framing: BodyFraming = .none) {
    self.stream = stream
    reader = BodyReader(framing)
  }

  /// A body that is here.
  init(of bytes: [UInt8]) { self.init(Stream(of: bytes), .length(bytes.count)) }

  /// Tells a client that asked first that its value is welcome (RFC 9110 section 10.1.1).
  nonisolated(nonsending) mutating func invite() async throws(ExchangeError) {
    isInvited = true
    guard awaitsContinue else { return }
    awaitsContinue = false
    try await sendInterim(HTTPDialect.continueHead)
  }

  /// Sends the head of an interim answer.
  nonisolated(nonsending) func sendInterim(_ head: [UInt8]) async throws(ExchangeError) {
    do throws(StreamError) { try await stream.send(head) } catch { throw .broken(reason: "\(error)") }
  }

  /// Tells a client that its answer will take a while.
  nonisolated(nonsending) func sendProgress() async throws(StreamError) {
    reportProgress?()
    if hearsProgress { try await stream.send(HTTPDialect.progressHead) }
  }

  /// `sendProgress` for exchanges.
  nonisolated(nonsending) func tellProgress() async throws(ExchangeError) {
    do throws(StreamError) { try await sendProgress() } catch { throw .broken(reason: "\(error)") }
  }

  /// Reads a body that must turn out to be empty: some proxies announce one with every request.
  nonisolated(nonsending) mutating func receiveNothing(for request: Request) async throws(ExchangeError) {
    if reader.isComplete { return }
    try await invite()
    var byteCount = 0
    while !reader.isComplete {
      let moved: Int?
      do throws(BodyError) {
        moved = try reader.pass(from: &stream) { byteCount += $0.byteCount }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      guard byteCount == 0 else { throw .refused(.needlessBody(of: request)) }
      if moved == nil { try await waitForText(about: request.subject) }
    }
  }

  /// Reads a body that is kept in memory.
  nonisolated(nonsending) mutating func receiveText(about subject: String, bytesMax: Int) async throws(ExchangeError)
    -> [UInt8]
  {
    var tooLarge: ExchangeError {
      .refused(Failure(.tooLarge, "\(subject): it has more than \(Counted(bytesMax, "byte"))"))
    }
    guard reader.announcedBytes <= bytesMax else { throw tooLarge }
    // A body of known length gets all its room or none, so that many at once do not each fail halfway.
    try memory.grow(to: reader.announcedBytes)
    try await invite()
    var text: [UInt8] = []
    text.reserveCapacity(reader.announcedBytes)
    while !reader.isComplete {
      let moved: Int?
      do throws(BodyError) {
        moved = try reader.pass(from: &stream) { text.append(copying: $0) }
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
    if reader.isSupplied { return try await reader.wait(in: &stream, about: subject) }
    do throws(StreamError) { try await stream.wait(.readable) } catch {
      throw ExchangeError(.stream(error), receiving: subject)
    }
  }

  /// Reads another node's message, which must be what it has signed.
  nonisolated(nonsending) mutating func receiveMessage(
    _ request: Request, _ signature: PeerSignature?
  ) async throws(ExchangeError) -> [UInt8] {
    let message = try await receiveText(about: request.subject, bytesMax: NodeQuestion.writtenBytesMax)
    if let digest = signature?.bodyDigest, digest != PeerSignature.bodyDigest(SHA256.digest(message)) {
      throw .refused(Failure(.badRequest, "MESSAGE: it is not the one that was signed"))
    }
    return message
  }

  /// Waits for the next piece of a value, by default within the idle limit; at its end that may be empty.
  mutating func receivePiece(
    about request: ValueRequest, bytesMax: Int = .max, within timeout: Duration? = nil,
    by interrupter: Interrupter? = nil
  ) async throws(ExchangeError) -> [UInt8] {
    while true {
      var piece: [UInt8] = []
      do throws(BodyError) {
        if try reader.pass(from: &stream, bytesMax: bytesMax, to: { piece = [UInt8](copying: $0) }) != nil {
          return piece
        }
      } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      try await reader.wait(in: &stream, about: request.subject, within: timeout, by: interrupter)
    }
  }

  /// Invites a value, and waits for a byte of it. False at its end.
  mutating func hasMore(about request: ValueRequest) async throws(ExchangeError) -> Bool {
    if reader.isComplete { return false }
    try await invite()
    while true {
      let step: BodyReader.Step
      do throws(BodyError) { step = try reader.look(in: &stream) } catch {
        throw ExchangeError(error, receiving: request.subject)
      }
      guard step == .wouldBlock else { return step != .complete }
      try await reader.wait(in: &stream, about: request.subject)
    }
  }
}
