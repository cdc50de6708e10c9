import KVCore

/// A circuit breaker for the requests to one peer.
///
/// After several consecutive timeouts the peer is *suspect*: requests to it fail immediately, so that its silence costs
/// clients neither time nor connections. After a pause, one request is let through as a probe. Any reaction to the
/// probe clears the suspicion, and another timeout makes the next pause longer.
///
/// A refused connection counts as a reaction. It fails immediately, so there is no waiting to avoid, and a restarting
/// peer is used again as soon as it is up.
package struct PeerSuspicion: Equatable, Sendable {
  /// The decision about one request.
  package enum Verdict: Equatable, Sendable {
    /// Send the request to the peer.
    case ask
    /// Fail the request with this reason, without sending it.
    case failFast(reason: String)
  }

  /// A change of state, which the caller reports to its observers.
  package enum Change: Equatable, Sendable {
    /// Requests fail immediately from now on. The next probe follows after `pause`.
    case suspected(pause: Duration)
    /// Requests are sent to the peer again.
    case cleared
  }

  private enum State: Equatable, Sendable {
    /// Requests are sent. The last `failureCount` requests have timed out.
    case trusted(failureCount: Int)
    /// No request is sent until the pause is over.
    case suspect(since: Instant, pause: Duration, reason: String)
    /// A probe is in flight. If its outcome is never reported, another probe may be sent after the pause.
    case probing(since: Instant, pause: Duration, reason: String)
  }

  /// The number of consecutive timeouts after which the peer is suspect.
  package static let failureCountMax = 3
  /// The pause before the first probe.
  package static let pauseMin = Duration.seconds(1)
  /// The longest pause. It bounds how long a recovered peer stays suspect if requests for it keep arriving and it sends
  /// no message of its own.
  package static let pauseMax = Duration.seconds(8)

  private var state = State.trusted(failureCount: 0)

  /// Creates the state of a trusted peer.
  package init() {}

  /// Decides whether a request is sent to the peer. Once the pause is over, the request becomes the probe.
  package mutating func admitRequest(at now: Instant) -> Verdict {
    switch state {
    case .trusted: return .ask
    case .suspect(let since, let pause, let reason), .probing(let since, let pause, let reason):
      guard now.since(since) >= pause else { return .failFast(reason: reason) }
      state = .probing(since: now, pause: pause, reason: reason)
      return .ask
    }
  }

  /// The verdict for a request that must not be used as a probe; nil if the peer is trusted.
  package var verdictWithoutProbe: Verdict? {
    switch state {
    case .trusted: nil
    case .suspect(_, _, let reason), .probing(_, _, let reason): .failFast(reason: reason)
    }
  }

  /// Records that the peer has reacted to a request, with any response or by refusing the connection.
  package mutating func recordReaction() -> Change? {
    defer { state = .trusted(failureCount: 0) }
    if case .trusted = state { return nil }
    return .cleared
  }

  /// Records that a request has timed out while waiting for a connection, an acknowledgement or a response.
  package mutating func timedOut(at now: Instant, reason: String) -> Change? {
    switch state {
    case .trusted(let failureCount) where failureCount + 1 < Self.failureCountMax:
      state = .trusted(failureCount: failureCount + 1)
      return nil
    case .trusted: return suspect(at: now, pause: Self.pauseMin, reason: reason)
    case .probing(_, let pause, _): return suspect(at: now, pause: min(pause * 2, Self.pauseMax), reason: reason)
    case .suspect:
      // This request was sent before the peer became suspect, so it adds no information.
      return nil
    }
  }

  /// Records that the peer has sent a message of its own, so it is running. The pause is shortened, so that a probe
  /// soon checks whether the peer is reachable too: it may be needed while another peer hangs.
  package mutating func recordIncomingMessage() {
    guard case .suspect(let since, _, let reason) = state else { return }
    state = .suspect(since: since, pause: Self.pauseMin, reason: reason)
  }

  private mutating func suspect(at now: Instant, pause: Duration, reason: String) -> Change {
    state = .suspect(since: now, pause: pause, reason: reason)
    return .suspected(pause: pause)
  }
}
