import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// Sends one request to another node, over a pooled or a new connection, and records the outcome for the peer's health.
package struct PeerLink: Sendable {
  package let peers: PeerClient
  package let peer: Peer
  package let limits: Limits
  /// The subject that error messages name, such as `GET mykey`.
  package let subject: String
  /// Whether this is a background request rather than a client's. Its failure affects the peer's health, but is not
  /// counted as a failed request.
  package var isBackground = false
  /// Whether the request is sent even to a host whose release is too old, as heartbeats are.
  var reachesOutdatedHosts = false
  package let isLocal: Bool

  package init(peers: PeerClient, peer: Peer, limits: Limits, subject: String, isBackground: Bool = false) {
    (self.peers, self.peer, self.limits) = (peers, peer, limits)
    (self.subject, self.isBackground, isLocal) = (subject, isBackground, peers.isLocal(peer))
  }

  private var pool: PeerPool { isLocal ? peers.local.pool : peers.pool }

  /// Returns a connection to the peer. A pooled connection is used only if the request can be repeated, since it may
  /// turn out to be dead. Fails at once if the peer is suspect.
  nonisolated(nonsending) package func connect(isRepeatable: Bool) async throws(ExchangeError) -> PeerConnection {
    try checkNotSuspect()
    if isRepeatable, let pooled = borrowConnection() { return pooled }
    return try await openConnection()
  }

  /// Returns a connection for a message, which is short and can be repeated.
  ///
  /// A TLS handshake costs the peer much more than a message. If each message to a late peer opened a connection, the
  /// handshakes would make that peer later still. So messages take turns, and most find a pooled connection by then.
  nonisolated(nonsending) func connectForMessage() async throws(ExchangeError) -> PeerConnection {
    try checkNotSuspect()
    if let pooled = borrowConnection() { return pooled }
    guard !isLocal, peers.tls() != nil else { return try await openConnection() }
    let started = Instant.now
    // The wait is limited, so that a lost packet or a long round trip only delays the other messages. It counts towards
    // the connect timeout, so that a dead peer is detected no later.
    let hasTurn = await peers.handshakes.acquire(peer.address, until: started.advanced(by: limits.connectTimeout / 3))
    defer { if hasTurn { peers.handshakes.release(peer.address) } }
    if let pooled = borrowConnection() { return pooled }
    return try await openConnection(since: started)
  }

  func checkNotSuspect() throws(ExchangeError) {
    let outdated = reachesOutdatedHosts ? nil : peers.level.reasonToRefuse(peer.host)
    if let obstacle = outdated ?? peers.watch.reasonNotToSend(to: peer) {
      throw recordFailure(.suspect, Failure(.unavailable, "\(subject): \(obstacle)"))
    }
  }

  func noteSilence(after timeout: Duration?) {
    // A short timeout is used when other owners can be asked, and says nothing about the peer's health.
    if let timeout, timeout < limits.connectTimeout { return }
    peers.watch.noteTimeout(peer, reason: "no answer to \(subject)")
    // The other pooled connections lead to the same silent peer, and each would cost a request the same wait.
    pool.clear(peer.address)
  }

  /// Sends a request head and reads the response head.
  ///
  /// A pooled connection that turns out to be dead is replaced once. This is safe because no byte of a value has been
  /// sent yet, and requests that must not be repeated never use a pooled connection.
  nonisolated(nonsending) package func ask(
    _ head: HTTPRequestHead, _ connection: inout PeerConnection, body: [UInt8] = []
  ) async throws(ExchangeError) -> HTTPResponseHead {
    do throws(PeerError) {
      return try await watched(&connection, head, body)
    } catch {
      guard connection.isReused && error.mayBeStaleConnection else { throw recordFailure(error) }
    }
    connection = try await openConnection()
    do throws(PeerError) { return try await watched(&connection, head, body) } catch { throw recordFailure(error) }
  }

  /// Reads the head of the response to a value that was sent.
  nonisolated(nonsending) package func receiveHead(_ connection: inout PeerConnection) async throws(ExchangeError)
    -> HTTPResponseHead
  {
    do throws(PeerError) { return try await connection.receiveHead() } catch { throw recordFailure(error) }
  }

  /// Reads the head of a response that may take long. `wait` is called each time the peer reports with status 102 that
  /// it is still working.
  package func receiveAnswer(
    _ connection: inout PeerConnection, wait: () async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> HTTPResponseHead {
    while true {
      let head = try await receiveHead(&connection)
      // Other requests to the peer may have timed out meanwhile.
      peers.watch.noteResponse(peer)
      guard head.status == 102 else { return head }
      try await wait()
    }
  }

  /// Returns the owner's response. A success before the whole value was sent is treated as a protocol error.
  nonisolated(nonsending) package func response(
    _ answer: HTTPResponseHead, to request: ValueRequest, isAllSent: Bool, _ connection: inout PeerConnection
  ) async throws(ExchangeError) -> Response {
    do throws(PeerError) {
      let response = try await connection.response(answer, to: request, peer)
      if case .stored = response, !isAllSent { throw .malformed(.bad("success before the end of the value")) }
      return response
    } catch {
      throw recordFailure(error)
    }
  }

  /// Sends a request, and returns the response body, up to `bytesMax` bytes.
  nonisolated(nonsending) package func text(_ head: HTTPRequestHead, _ body: [UInt8] = [], bytesMax: Int)
    async throws(ExchangeError) -> [UInt8]
  {
    try await text(head, body, bytesMax: bytesMax, over: try await connect(isRepeatable: true))
  }

  /// Sends a request over an existing connection, and returns the response body, up to `bytesMax` bytes.
  nonisolated(nonsending) package func text(
    _ head: HTTPRequestHead, _ body: [UInt8], bytesMax: Int, over connection: consuming PeerConnection
  ) async throws(ExchangeError) -> [UInt8] {
    var connection = connection
    let answer = try await ask(head, &connection, body: body)
    let text: [UInt8]
    do throws(PeerError) {
      text = try await connection.receiveText(answer, requestMethod: head.method, bytesMax: bytesMax)
    } catch {
      throw recordFailure(error)
    }
    guard answer.status == 200 else {
      // A host gives this status for as long as one of its disks is out of service. Other refusals may concern the
      // connection itself, such as the certificate with which it was opened.
      if answer.status == 503 { release(connection) }
      throw recordFailure(
        .refused, PeerProtocol.failure(status: answer.status, answer.fields, text: text[...], from: peer))
    }
    release(connection)
    return text
  }

  /// Returns a connection to the pool after a complete exchange.
  package func release(_ connection: consuming PeerConnection) {
    guard connection.isReusable else { return }
    let isNew = !connection.isReused
    let stream = connection.release()
    // The peer has sent its TLS session ticket by the end of the first response.
    if isNew, let resumption = stream.resumption { peers.pool.keep(resumption, peer.address) }
    pool.put(stream, peer.address)
  }

  /// Records a failed request, and returns the error to report to the client.
  package func recordFailure(_ error: PeerError) -> ExchangeError {
    recordFailure(error.kind, error.failure(subject, peer))
  }

  /// Records a failed request in the peer's health and in the metrics.
  package func count(_ failure: PeerFailure) {
    // A listing cancels the requests that it no longer needs.
    if !failure.peerResponded, !Task.isCancelled { peers.watch.recordFailure(peer) }
    if isBackground {
      peers.metrics.recordReachability(of: peer.name, failure.peerResponded)
    } else {
      peers.metrics.countFailure(of: peer.name, failure)
    }
  }

  private func recordFailure(_ kind: PeerFailure, _ failure: Failure) -> ExchangeError {
    count(kind)
    var failure = failure
    if kind == .silent || kind == .suspect { failure.peerCause = .silence }
    return .refused(failure)
  }

  nonisolated(nonsending) private func watched(
    _ connection: inout PeerConnection, _ head: HTTPRequestHead, _ body: [UInt8]
  ) async throws(PeerError) -> HTTPResponseHead {
    do throws(PeerError) {
      let answer = try await connection.ask(head, body)
      peers.watch.noteResponse(peer)
      return answer
    } catch {
      if error.isUnresponsive {
        noteSilence(after: connection.answerTimeout)
      } else if error.peerResponded {
        peers.watch.noteResponse(peer)
      }
      throw error
    }
  }

  private func connection(_ stream: consuming Stream, isReused: Bool) -> PeerConnection {
    PeerConnection(
      stream, isReused: isReused, acknowledgementTimeout: limits.connectTimeout,
      signing: isLocal ? nil : peers.signing(for: peer))
  }

  private func borrowConnection() -> PeerConnection? {
    guard var stream = pool.borrow(peer.address, tls: isLocal ? nil : peers.tls()) else { return nil }
    // The connection may have been opened for a request with a different timeout.
    stream.idleTimeout = limits.idleTimeout
    return connection(stream, isReused: true)
  }

  /// Opens a connection within the connect timeout, which counts from `started`.
  private func openConnection(since started: Instant = .now) async throws(ExchangeError) -> PeerConnection {
    let reason: String
    var (isAccepted, isSilent) = (false, false)
    do {
      if isLocal { return connection(try peers.local.connect(idleTimeout: limits.idleTimeout), isReused: false) }
      let addresses = try await addresses()
      let timeout = max(limits.connectTimeout - Instant.now.since(started), .zero)
      var stream = try await peers.dial(addresses, timeout, limits.idleTimeout)
      isAccepted = true
      if let tls = peers.tls() {
        try await stream.connectTLS(
          tls, to: peer.address.host, resuming: peers.pool.resumption(peer.address),
          until: started.advanced(by: limits.connectTimeout))
      }
      return connection(stream, isReused: false)
    } catch let error as StreamError where error == .timedOut {
      reason = "no answer within \(limits.connectTimeout) (ConnectTimeout=)"
      peers.watch.noteTimeout(peer, reason: reason)
      // The kernel still accepts connections for a process that hangs.
      isSilent = isAccepted
    } catch {
      reason = "\(error)"
      if let error = error as? StreamError, error != .stopped { peers.watch.noteResponse(peer) }
    }
    var failure = Failure(.unavailable, "\(subject): \(peer) cannot be reached: \(reason)")
    if isSilent { failure.peerCause = .silence }
    throw recordFailure(.unreachable, failure)
  }

  private func addresses() async throws(ResolveError) -> [SocketAddress] {
    switch peer.address.host {
    case .address(let address): [SocketAddress(address, port: peer.address.port)]
    case .name(let name): try await peers.names.addresses(of: name, peer.address, within: limits.connectTimeout)
    }
  }
}
