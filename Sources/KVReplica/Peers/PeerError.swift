import KVCore
import KVDialect
import KVHTTP
import KVWire

/// The reason why a request to another node got no valid response.
package enum PeerError: Error {
  /// The peer closed the connection before the first byte of a response.
  case closed
  /// The connection failed or timed out.
  case stream(StreamError)
  /// The peer refused the connection with an error line. A node does so if it has too many connections even to detect
  /// their dialect.
  case turnedAway(reason: String)
  /// The response violates the protocol.
  case malformed(HTTPSyntaxError)

  /// Classifies received bytes that are not an HTTP response.
  init(notHTTP bytes: ArraySlice<UInt8>, _ error: HTTPSyntaxError) {
    let line = bytes.prefix { $0 != UInt8(ascii: "\n") }
    guard let reason = ClassicDialect.failureReason(line), line.count < bytes.count else {
      self = .malformed(error)
      return
    }
    self = .turnedAway(reason: PrintableText.sanitize(reason.prefix(PeerProtocol.errorTextBytesMax)))
  }

  /// Whether a connection from the pool may have been closed by the other node before the request got there.
  var mayBeStaleConnection: Bool {
    switch self {
    case .stream(.failed(let error)): !error.isTimeout
    case .closed: true
    case .stream, .turnedAway, .malformed: false
    }
  }

  /// Whether the peer did not respond at all, which is worse than a wrong response.
  var isUnresponsive: Bool {
    switch self {
    case .stream(.timedOut): true
    case .stream(.failed(let error)): error.isTimeout
    case .closed, .stream, .turnedAway, .malformed: false
    }
  }

  /// Whether the peer responded, even if wrongly. A pooled connection that the peer closed earlier does not count.
  var peerResponded: Bool {
    switch self {
    case .turnedAway, .malformed: true
    case .closed, .stream: false
    }
  }

  /// The category under which the metrics count the error.
  package var kind: PeerFailure {
    switch self {
    case .malformed: .malformed
    case .turnedAway: .refused
    case .closed, .stream: isUnresponsive ? .silent : .broken
    }
  }

  /// Returns the failure that is reported to the client.
  package func failure(_ subject: String, _ peer: Peer) -> Failure {
    let what =
      switch self {
      case .closed: "closed the connection without an answer"
      case .stream(.timedOut): "did not answer in time (IdleTimeout=)"
      case .stream(let error): "failed: \(error)"
      case .turnedAway(let reason): "takes no request: \(reason)"
      case .malformed(let error): "answered with something that is not the protocol: \(error)"
      }
    return Failure(.unavailable, "\(subject): \(peer) \(what)")
  }
}
