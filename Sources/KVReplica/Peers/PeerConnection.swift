import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// A connection to the owner of a key, which carries one exchange at a time.
package struct PeerConnection: ~Copyable, Sendable {
  package var stream: Stream
  /// Whether the connection came from the pool. If so, the peer may have closed it meanwhile, which is not an error.
  package let isReused: Bool
  /// Whether another exchange may follow once this one is complete.
  private(set) var isReusable = true

  /// The time within which a response must arrive. If nil, the idle timeout applies.
  package var answerTimeout: Duration?
  private let acknowledgementTimeout: Duration
  private let signing: PeerSigning?
  private var usesIdleTimeout = false

  /// Sent data must be acknowledged by TCP within `acknowledgementTimeout`. A node that has been cut off acknowledges
  /// nothing, and should be detected as quickly as one that cannot be connected to.
  package init(_ stream: consuming Stream, isReused: Bool, acknowledgementTimeout: Duration, signing: PeerSigning?) {
    self.signing = signing
    if !isReused { stream.setAcknowledgementTimeout(acknowledgementTimeout) }
    self.stream = stream
    self.isReused = isReused
    self.acknowledgementTimeout = acknowledgementTimeout
  }

  /// Extends the acknowledgement timeout to the idle timeout while a value is transferred. The peer may read slowly,
  /// and a closed TCP window also counts as silence.
  package mutating func useIdleTimeout() {
    usesIdleTimeout = true
    stream.setAcknowledgementTimeout(stream.idleTimeout)
  }

  /// Sends a request head and reads the response head. For an upload, the status is 100 if the owner agrees to receive
  /// the value.
  nonisolated(nonsending) package mutating func ask(_ head: HTTPRequestHead, _ body: [UInt8] = [])
    async throws(PeerError) -> HTTPResponseHead
  {
    do throws(StreamError) { try await stream.send((signing?.signed(head) ?? head).encoded() + body) } catch {
      throw .stream(error)
    }
    return try await receiveHead()
  }

  /// Sends a body after the peer has responded with 100, and returns the body of the final response.
  nonisolated(nonsending) package mutating func exchange(
    _ body: [UInt8], _ head: HTTPRequestHead, bytesMax: Int
  ) async throws(PeerError) -> [UInt8] {
    do throws(StreamError) { try await stream.send(body) } catch { throw .stream(error) }
    let answer = try await receiveHead()
    let text = try await receiveText(answer, requestMethod: head.method, bytesMax: bytesMax)
    guard answer.status == 200 else { throw .malformed(.bad("the status \(answer.status) to a message")) }
    return text
  }

  /// Reads a response head. The timeout covers the whole head, because a node that sends it byte by byte is no better
  /// than a silent one.
  nonisolated(nonsending) package mutating func receiveHead() async throws(PeerError) -> HTTPResponseHead {
    let answer: Result<HTTPResponseHead, HTTPSyntaxError>?
    do throws(StreamError) {
      answer = try await HeadReader().response(from: &stream, within: .whole(answerTimeout ?? stream.idleTimeout))
    } catch {
      // A node that was killed closes the connection without a TLS close notification.
      if case .tls(let reason) = error, reason.isMissingCloseNotify, stream.unread.isEmpty { throw .closed }
      throw .stream(error)
    }
    switch answer {
    case .success(let head):
      isReusable = isReusable && head.keepAlive
      return head
    case .failure(let error): throw PeerError(notHTTP: stream.unread, error)
    case nil: throw stream.unread.isEmpty ? .closed : .malformed(.bad("the answer breaks off in its head"))
    }
  }

  /// Converts a response head, and the body of an error, into a `Response`. The bytes of a value are left for the
  /// caller to read.
  nonisolated(nonsending) package mutating func response(
    _ head: HTTPResponseHead, to request: ValueRequest, _ owner: Peer
  ) async throws(PeerError) -> Response {
    let response: Response?
    do throws(HTTPSyntaxError) {
      response = try PeerProtocol.response(head, to: request)
    } catch {
      throw .malformed(error)
    }
    if request.operation == .get, let response, case .value = response { return response }
    let text = try await receiveText(
      head, requestMethod: request.operation.method, bytesMax: PeerProtocol.errorTextBytesMax)
    return response
      ?? .failure(PeerProtocol.failure(status: head.status, head.fields, text: text[...], from: owner))
  }

  /// Prevents the reuse of the connection, because the owner was not sent the whole value.
  package mutating func markNotReusable() { isReusable = false }

  /// Returns the stream for reuse by another exchange.
  package consuming func release() -> Stream {
    if usesIdleTimeout { stream.setAcknowledgementTimeout(acknowledgementTimeout) }
    return stream
  }

  /// Reads a response body. A body longer than `bytesMax` is truncated, and the connection is then not reused.
  nonisolated(nonsending) package mutating func receiveText(
    _ head: HTTPResponseHead, requestMethod: String, bytesMax: Int
  ) async throws(PeerError) -> [UInt8] {
    let framing: BodyFraming
    do throws(HTTPSyntaxError) { framing = try head.bodyFraming(requestMethod: requestMethod) } catch {
      throw .malformed(error)
    }
    if framing == .untilEnd { isReusable = false }
    var text: [UInt8] = []
    var body = BodyReader(framing)
    while text.count <= bytesMax {
      do throws(BodyError) {
        let count = try body.consumeAvailable(from: &stream) { text.append(copying: $0) }
        if body.isComplete { return text }
        if count != nil { continue }
      } catch {
        throw PeerError(error)
      }
      do throws(StreamError) { try await stream.wait(.readable) } catch { throw .stream(error) }
    }
    isReusable = false
    return Array(text.prefix(bytesMax))
  }
}

extension PeerError {
  init(_ error: BodyError) {
    switch error {
    case .stream(let error): self = .stream(error)
    case .truncated: self = .malformed(.bad("the answer breaks off"))
    case .malformed(let error): self = .malformed(error)
    }
  }
}
