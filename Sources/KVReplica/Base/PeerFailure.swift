/// The way in which a request to another node failed. The raw values are metric labels.
package enum PeerFailure: String, Sendable, CaseIterable {
  /// No connection could be established.
  case unreachable
  /// The request was not sent, because earlier requests to the peer had timed out.
  case suspect
  /// The peer did not respond in time, or stalled in the middle of its response.
  case silent
  /// The connection was closed or reset before the response was complete.
  case broken
  /// The response violated the protocol.
  case malformed
  /// The peer responded with an error.
  case refused

  /// Whether the peer responded, despite the failure.
  var peerResponded: Bool { self == .refused }
}
