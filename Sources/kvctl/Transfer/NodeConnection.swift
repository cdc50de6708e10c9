import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// A connection to a node, which carries one request at a time. Only the task that opened the connection may use it.
final class NodeConnection {
  let endpoint: Endpoint
  /// Describes the current request in error messages, such as `GET mykey`.
  var subject: String
  /// Whether another request may be sent once the response has been read completely.
  private(set) var isReusable = true
  private var stream: Stream
  /// Whether the node has sent a response on this connection.
  private var hasAnswered = false
  private(set) var hasTimedOut = false

  /// How long to wait for a node's first response if there are other candidates.
  private static let firstByteTimeout = Duration.seconds(3)
  /// How long to wait for a node to notice that a request has been abandoned.
  private static let abandonTimeout = Duration.seconds(5)

  private init(_ endpoint: Endpoint, _ stream: consuming Stream, subject: String) {
    self.endpoint = endpoint
    self.stream = stream
    self.subject = subject
  }

  /// Connects to the first candidate that responds. A hung node still accepts connections, so if there are several
  /// candidates, each is probed with a short timeout. If none responds in time, the first that accepted the connection
  /// is used, with the full timeout.
  static func open(
    _ candidates: [Endpoint], _ limits: Limits, subject: String
  ) async throws(CommandError) -> NodeConnection {
    var failure = CommandError(.failure, subject: subject, "no node to ask")
    var slow: Endpoint?
    for endpoint in UnresponsiveNodes.responsiveFirst(of: candidates) {
      do throws(CommandError) {
        let connection = try await open(endpoint, limits, subject: subject)
        if candidates.count == 1 { return connection }
        if try await connection.isResponsive() {
          return connection.isReusable ? connection : try await open(endpoint, limits, subject: subject)
        }
        slow = slow ?? endpoint
      } catch {
        failure = error
      }
      UnresponsiveNodes.add(endpoint)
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
        cause =
          error.isOutsideValidityPeriod ? .certificateOutOfDate : error.isPeerUnencrypted ? .serverUnencrypted : nil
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

  /// Returns whether the node responds promptly to a trivial request.
  private func isResponsive() async throws(CommandError) -> Bool {
    let idleTimeout = stream.idleTimeout
    stream.idleTimeout = min(idleTimeout, Self.firstByteTimeout)
    defer { stream.idleTimeout = idleTimeout }
    do throws(CommandError) {
      _ = try await sendRequest(HTTPRequestHead(method: "HEAD", target: HTTPTarget(key: [])))
      return true
    } catch {
      guard hasTimedOut else { throw error }
      return false
    }
  }

  /// Sends a request head and an optional small body, and returns the response head. The status is 100 if the request
  /// has `Expect: 100-continue` and the node is ready for the body.
  func sendRequest(_ head: HTTPRequestHead, _ body: [UInt8] = []) async throws(CommandError) -> HTTPResponseHead {
    var head = head
    if !head.fields.contains("Host") { head.fields.append("Host", "\(endpoint.address)") }
    if let token = endpoint.token { head.fields.append("Authorization", "Bearer \(token)") }
    head.fields.append("User-Agent", "kvctl/\(Version.current)")
    let bytes = head.encoded()
    do throws(StreamError) {
      try await stream.send(bytes, more: !body.isEmpty)
      if !body.isEmpty { try await stream.send(body) }
    } catch {
      // A node that refuses a body responds and closes the connection. Its response explains more than the reset.
      guard hasPendingInput else { throw failure(error) }
    }
    return try await receiveHead()
  }

  /// Reads a response head, skipping the 102 responses that a node sends periodically during long operations.
  func receiveHead() async throws(CommandError) -> HTTPResponseHead {
    while true {
      let head = try await receiveNextHead()
      if head.status != 102 { return head }
    }
  }

  private func receiveNextHead() async throws(CommandError) -> HTTPResponseHead {
    let answer: Result<HTTPResponseHead, HTTPSyntaxError>?
    do throws(StreamError) {
      answer = try await HeadReader().response(from: &stream, within: .whole(stream.idleTimeout))
    } catch {
      throw failure(error)
    }
    switch answer {
    case .success(let head):
      hasAnswered = true
      isReusable = isReusable && head.keepAlive
      return head
    case .failure(let error): throw failure(error)
    case nil: throw closedEarlyError
    }
  }

  /// Whether the node has started to respond or has closed the connection.
  var hasPendingInput: Bool { stream.hasPendingInput }

  /// Sends bytes, waiting as often as needed.
  func send(_ bytes: ArraySlice<UInt8>, more: Bool = false) async throws(CommandError) {
    do throws(StreamError) { try await stream.send(bytes, more: more) } catch { throw failure(error) }
  }

  /// Ends a request before the end of its body, and waits briefly for the node to refuse it. By then the node has
  /// released the quota and the disk space that it reserved for the value.
  func abandonRequest() async {
    isReusable = false
    // If the node does not respond in time, closing the connection discards the bytes that are still queued.
    stream.setResetOnClose(true)
    try? stream.shutdownSending()
    stream.idleTimeout = min(stream.idleTimeout, Self.abandonTimeout)
    _ = try? await receiveNextHead()
  }

  /// Reads the whole response body and passes it to `consume` in pieces.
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
        count = try body.consumeAvailable(from: &stream) { bytes in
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

  /// Returns a reader for the response body, for use with `receive(_:bytesMax:)`.
  func body(of head: HTTPResponseHead, method: String = "GET") throws(CommandError) -> BodyReader {
    do throws(HTTPSyntaxError) {
      return BodyReader(try head.bodyFraming(requestMethod: method))
    } catch {
      throw failure(error)
    }
  }

  /// Returns the next piece of a body, or nil at its end.
  func receive(_ body: inout BodyReader, bytesMax: Int) async throws(CommandError) -> [UInt8]? {
    var piece: [UInt8] = []
    while !body.isComplete, piece.count < bytesMax {
      let count: Int?
      do throws(BodyError) {
        count = try body.consumeAvailable(from: &stream) { bytes in piece.append(copying: bytes) }
      } catch {
        throw failure(error)
      }
      guard count == nil else { continue }
      if !piece.isEmpty { break }
      do throws(StreamError) { try await stream.wait(.readable) } catch { throw failure(error) }
    }
    return piece.isEmpty ? nil : piece
  }

  /// Sends a GET and returns the whole response body. Any status other than 200 is an error.
  func fetchBody(_ head: HTTPRequestHead, bytesMax: Int) async throws(CommandError) -> [UInt8] {
    let answer = try await sendRequest(head)
    guard answer.status == 200 else { throw try await failure(answer, method: "GET") }
    return try await receiveText(answer, bytesMax: bytesMax)
  }

  /// Returns the whole response body. Throws if the body is longer than `bytesMax`.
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

  /// Reads the body of an error response and returns the error that kvctl reports for it.
  func failure(_ head: HTTPResponseHead, method: String) async throws(CommandError) -> CommandError {
    failure(try await receiveError(head, method: method))
  }

  /// Reads the body of an error response.
  private func receiveError(_ head: HTTPResponseHead, method: String) async throws(CommandError) -> ErrorResponse {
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
    case .truncated: closedEarlyError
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

  private var closedEarlyError: CommandError {
    CommandError(.unreachable, subject: subject, "\(endpoint) closed the connection too early")
  }
}

extension Limits {
  private static let stateTimeout = Duration.seconds(5)

  /// These limits with a short idle timeout, for requests that a node answers from memory. Only a hung node takes long
  /// to answer them.
  var withShortTimeout: Limits {
    var limits = self
    limits.idleTimeout = min(idleTimeout, Self.stateTimeout)
    return limits
  }
}
