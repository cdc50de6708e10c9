import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// A connection to a node, which carries one question at a time. It belongs to the task that opened it.
final class NodeConnection {
  let endpoint: Endpoint
  /// What is being asked, for errors: `GET mykey`.
  var subject: String
  /// Whether another question may follow once the answer has been read to its end.
  private(set) var isReusable = true
  private var stream: Stream
  /// Whether the node has sent anything.
  private var hasAnswered = false
  private(set) var hasTimedOut = false

  /// How long a node is waited for if there are others to ask.
  private static let firstByteTimeout = Duration.seconds(3)

  private init(_ endpoint: Endpoint, _ stream: consuming Stream, subject: String) {
    self.endpoint = endpoint
    self.stream = stream
    self.subject = subject
  }

  /// Connects to the first of the nodes that answers. One that hangs still accepts connections, so each is asked for a first
  /// byte as long as there are others; if none sends it in time, the first is given all the time that there is.
  static func open(
    _ candidates: [Endpoint], _ limits: Limits, subject: String
  ) async throws(CommandError) -> NodeConnection {
    var failure = CommandError(.failure, subject: subject, "no node to ask")
    var slow: Endpoint?
    for endpoint in SilentNodes.last(of: candidates) {
      do throws(CommandError) {
        let connection = try await open(endpoint, limits, subject: subject)
        if candidates.count == 1 { return connection }
        if try await connection.isAwake() {
          return connection.isReusable ? connection : try await open(endpoint, limits, subject: subject)
        }
        slow = slow ?? endpoint
      } catch {
        failure = error
      }
      SilentNodes.add(endpoint)
    }
    guard let slow else { throw failure }
    return try await open(slow, limits, subject: subject)
  }

  private static func open(
    _ endpoint: Endpoint, _ limits: Limits, subject: String
  ) async throws(CommandError) -> NodeConnection {
    let reason: String
    var (advice, cause) = (endpoint.advice, CommandError.Cause?.none)
    do {
      var stream = try await Stream.connect(
        to: try addresses(of: endpoint), within: limits.connectTimeout, idleTimeout: limits.idleTimeout)
      if let tls = endpoint.tls {
        let host = endpoint.certifiedHost ?? endpoint.address.host
        try await stream.connectTLS(tls, to: host, until: .after(limits.connectTimeout))
      }
      return NodeConnection(endpoint, stream, subject: subject)
    } catch let error as StreamError where error == .timedOut {
      reason = "no answer within \(limits.connectTimeout)"
    } catch {
      (reason, advice) = ("\(error)", endpoint.advice(after: error))
      if case .tls(let error)? = error as? StreamError {
        cause = error.isOutOfDate ? .certificateOutOfDate : error.isPeerUnencrypted ? .serverUnencrypted : nil
      }
    }
    let ending = advice.map { "; \($0)" } ?? ""
    throw CommandError(
      .unreachable, subject: subject, "\(endpoint) cannot be reached: \(reason)\(ending)", cause: cause, isUnsent: true)
  }

  private static func addresses(of endpoint: Endpoint) throws(ResolveError) -> [SocketAddress] {
    switch endpoint.address.host {
    case .address(let address): [SocketAddress(address, port: endpoint.address.port)]
    case .name(let name): try SocketAddress.resolve(host: name, port: endpoint.address.port)
    }
  }

  /// Whether the node answers a question that takes it no time.
  private func isAwake() async throws(CommandError) -> Bool {
    let idleTimeout = stream.idleTimeout
    stream.idleTimeout = min(idleTimeout, Self.firstByteTimeout)
    defer { stream.idleTimeout = idleTimeout }
    do throws(CommandError) {
      _ = try await ask(HTTPRequestHead(method: "HEAD", target: HTTPTarget(key: [])))
      return true
    } catch {
      guard hasTimedOut else { throw error }
      return false
    }
  }

  /// Sends a request's head, and a small body where there is one, and reads the head of the answer; that is 100 where a
  /// node that was asked wants the body.
  func ask(_ head: HTTPRequestHead, _ body: [UInt8] = []) async throws(CommandError) -> HTTPResponseHead {
    var head = head
    if !head.fields.contains("Host") { head.fields.append("Host", "\(endpoint.address)") }
    if let token = endpoint.token { head.fields.append("Authorization", "Bearer \(token)") }
    head.fields.append("User-Agent", "kvctl/\(Version.current)")
    let bytes = head.encoded()
    do throws(StreamError) {
      try await stream.send(bytes, more: !body.isEmpty)
      if !body.isEmpty { try await stream.send(body) }
    } catch {
      // A node that refuses a body answers and closes: what it said explains more than the reset.
      guard hasArrived else { throw failure(error) }
    }
    return try await receiveHead()
  }

  /// Reads the head of an answer. A node that is at work for long says so now and then.
  func receiveHead() async throws(CommandError) -> HTTPResponseHead {
    while true {
      let head = try await receiveNextHead()
      if head.status != 102 { return head }
    }
  }

  private func receiveNextHead() async throws(CommandError) -> HTTPResponseHead {
    let answer: Result<HTTPResponseHead, HTTPSyntaxError>?
    do throws(StreamError) {
      answer = try await Messages().response(from: &stream, within: .whole(stream.idleTimeout))
    } catch {
      throw failure(error)
    }
    switch answer {
    case .success(let head):
      hasAnswered = true
      isReusable = isReusable && head.keepAlive
      return head
    case .failure(let error): throw failure(error)
    case nil: throw brokenOff
    }
  }

  /// Whether the node has begun to answer, or closed the connection.
  var hasArrived: Bool { stream.hasArrived }

  /// Sends bytes, waiting as often as needed.
  func send(_ bytes: ArraySlice<UInt8>, more: Bool = false) async throws(CommandError) {
    do throws(StreamError) { try await stream.send(bytes, more: more) } catch { throw failure(error) }
  }

  /// Hands over the body that follows a head, to its end.
  func receiveBody(
    _ head: HTTPResponseHead, method: String = "GET", to consume: (RawSpan) throws(CommandError) -> Void
  ) async throws(CommandError) {
    let framing: BodyFraming
    do throws(HTTPSyntaxError) { framing = try head.bodyFraming(requestMethod: method) } catch { throw failure(error) }
    if framing == .untilEnd { isReusable = false }
    var body = BodyReader(framing)
    while !body.isComplete {
      var consumerError: CommandError?
      let count: Int?
      do throws(BodyError) {
        count = try body.pass(from: &stream) { bytes in
          do throws(CommandError) { try consume(bytes) } catch { consumerError = error }
        }
      } catch {
        throw failure(error)
      }
      if let consumerError { throw consumerError }
      guard count == nil else { continue }
      do throws(StreamError) { try await stream.wait(.readable) } catch { throw failure(error) }
    }
  }

  /// The body that follows a head, to be received in pieces.
  func body(of head: HTTPResponseHead, method: String = "GET") throws(CommandError) -> BodyReader {
    do throws(HTTPSyntaxError) {
      return BodyReader(try head.bodyFraming(requestMethod: method))
    } catch {
      throw failure(error)
    }
  }

  /// The next piece of a body, or nil at its end.
  func receive(_ body: inout BodyReader, bytesMax: Int) async throws(CommandError) -> [UInt8]? {
    var piece: [UInt8] = []
    while !body.isComplete, piece.count < bytesMax {
      let count: Int?
      do throws(BodyError) {
        count = try body.pass(from: &stream) { bytes in piece.append(copying: bytes) }
      } catch {
        throw failure(error)
      }
      guard count == nil else { continue }
      if !piece.isEmpty { break }
      do throws(StreamError) { try await stream.wait(.readable) } catch { throw failure(error) }
    }
    return piece.isEmpty ? nil : piece
  }

  /// The whole answer to a GET; any status but 200 is an error.
  func text(_ head: HTTPRequestHead, bytesMax: Int) async throws(CommandError) -> [UInt8] {
    let answer = try await ask(head)
    guard answer.status == 200 else { throw try await failure(answer, method: "GET") }
    return try await receiveText(answer, bytesMax: bytesMax)
  }

  /// The body that follows a head; one that is longer is an error.
  func receiveText(
    _ head: HTTPResponseHead, method: String = "GET", bytesMax: Int
  ) async throws(CommandError) -> [UInt8] {
    let tooLong = CommandError(.failure, subject: subject, "\(endpoint) answered with more than \(bytesMax) bytes")
    var text: [UInt8] = []
    try await receiveBody(head, method: method) { bytes throws(CommandError) in
      guard text.count + bytes.byteCount <= bytesMax else { throw tooLong }
      text.append(copying: bytes)
    }
    return text
  }

  /// Reads the text of an error and returns what kvctl says of it.
  func failure(_ head: HTTPResponseHead, method: String) async throws(CommandError) -> CommandError {
    failure(try await receiveError(head, method: method))
  }

  /// Reads the body of an error response.
  func receiveError(_ head: HTTPResponseHead, method: String) async throws(CommandError) -> ErrorResponse {
    let text = try await receiveText(head, method: method, bytesMax: PeerProtocol.errorTextBytesMax)
    return ErrorResponse(status: head.status, head.fields, text: text[...])
  }

  /// Returns the error that kvctl reports for a node's error response.
  func failure(_ response: ErrorResponse) -> CommandError {
    let (status, code) = (response.status, response.code)
    guard !response.line.isEmpty else {
      let reason = "\(endpoint) answered \(status) \(HTTPStatus.reasonPhrase(status))"
      return CommandError(httpStatus: status, subject: subject, reason, code: code)
    }
    let line = ErrorLine(parsing: response.line, about: subject)
    return CommandError(httpStatus: status, subject: line.subject, addingOptions(to: line.reason, code), code: code)
  }

  /// Adds the options of kvctl that solve the problem. They replace the node's hint, which is meant for programs.
  private func addingOptions(to reason: String, _ code: Failure.Code?) -> String {
    switch code {
    case .encryptionRequired: "\(reason); use https:// and, for your own authority, --ca FILE"
    case .accessKeyRequired: reason.replacing(Failure.accessKeyHint, with: " (\(endpoint.tokenAdvice))")
    default: reason
    }
  }

  private func failure(_ error: BodyError) -> CommandError {
    switch error {
    case .stream(let error): failure(error)
    case .brokenOff: brokenOff
    case .malformed(let error): failure(error)
    }
  }

  private func failure(_ error: HTTPSyntaxError) -> CommandError {
    CommandError(.failure, subject: subject, "\(endpoint) answered with something that is not the protocol: \(error)")
  }

  private func failure(_ error: StreamError) -> CommandError {
    hasTimedOut = error == .timedOut
    let silence = hasAnswered ? "has stopped answering" : "accepts connections, but does not answer"
    return CommandError(.unreachable, subject: subject, "\(endpoint) \(hasTimedOut ? silence : "failed: \(error)")")
  }

  private var brokenOff: CommandError {
    CommandError(.unreachable, subject: subject, "\(endpoint) closed the connection too early")
  }
}

extension Limits {
  private static let stateTimeout = Duration.seconds(5)

  /// The same for questions that a node answers from its memory: only one that hangs takes long.
  var forState: Limits {
    var limits = self
    limits.idleTimeout = min(idleTimeout, Self.stateTimeout)
    return limits
  }
}
