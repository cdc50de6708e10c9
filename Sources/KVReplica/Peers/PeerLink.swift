import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// The way to another node: a connection from the pool or a new one, and a question asked over it.
package struct PeerLink: Sendable {
  package let peers: PeerClient
  package let peer: Peer
  package let limits: Limits
  /// What the question is about, for errors: `GET mykey`.
  package let subject: String
  /// Whether nothing is asked for a client: then a failure tells how the node fares, and is none of a request.
  package var isLook = false
  package let isLocal: Bool

  /// A way to the node for one request.
  package init(peers: PeerClient, peer: Peer, limits: Limits, subject: String, isLook: Bool = false) {
    (self.peers, self.peer, self.limits) = (peers, peer, limits)
    (self.subject, self.isLook, isLocal) = (subject, isLook, peers.isLocal(peer))
  }

  private var pool: PeerPool { isLocal ? peers.local.pool : peers.pool }

  /// A connection to the node, from the pool if there is one and the request may be repeated should it turn out to be
  /// dead. A node that has been silent is not waited for again.
  nonisolated(nonsending) package func connect(isRepeatable: Bool) async throws(ExchangeError) -> PeerConnection {
    try checkReacts()
    if isRepeatable, var stream = pool.take(peer.address, tls: isLocal ? nil : peers.tls()) {
      // It may have been opened for a question with less time, or more.
      stream.idleTimeout = limits.idleTimeout
      return connection(stream, isReused: true)
    }
    return try await connectAnew()
  }

  func checkReacts() throws(ExchangeError) {
    if let obstacle = peers.watch.obstacle(to: peer, isLook: isLook) {
      throw failed(.suspect, Failure(.unavailable, "\(subject): \(obstacle)"))
    }
  }

  func noteSilence(after timeout: Duration?) {
    // It was given little time because others can be asked, which says nothing of how it fares.
    if let timeout, timeout < limits.connectTimeout { return }
    peers.watch.keptWaiting(peer, reason: "no answer to \(subject)")
    // Others in the pool lead to the same silence, and each would cost a request the same wait.
    pool.clear(peer.address)
  }

  /// Sends a request's head and reads the answer's.
  ///
  /// A connection from the pool that turns out to be dead is replaced, once: no byte of a value has been sent
  /// then, and what may not be repeated is not sent over one.
  nonisolated(nonsending) package func ask(
    _ head: HTTPRequestHead, _ connection: inout PeerConnection, body: [UInt8] = []
  ) async throws(ExchangeError) -> HTTPResponseHead {
    do throws(PeerError) {
      return try await watched(&connection, head, body)
    } catch {
      guard connection.isReused && error.mayBeStale else { throw failed(error) }
    }
    connection = try await connectAnew()
    do throws(PeerError) { return try await watched(&connection, head, body) } catch { throw failed(error) }
  }

  /// Reads the head of the answer to a value that was sent.
  package func receiveHead(_ connection: inout PeerConnection) async throws(ExchangeError) -> HTTPResponseHead {
    do throws(PeerError) { return try await connection.receiveHead() } catch { throw failed(error) }
  }

  /// The same where the answer may take long: `wait` is called each time the node says that it is at it.
  package func receiveAnswer(
    _ connection: inout PeerConnection, wait: () async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> HTTPResponseHead {
    while true {
      let head = try await receiveHead(&connection)
      // Others may have been kept waiting meanwhile.
      peers.watch.reacted(peer)
      guard head.status == 102 else { return head }
      try await wait()
    }
  }

  /// What the owner answers. It cannot have stored a value that it was not given all of.
  package func response(
    _ answer: HTTPResponseHead, to request: ValueRequest, isAllSent: Bool, _ connection: inout PeerConnection
  ) async throws(ExchangeError) -> Response {
    do throws(PeerError) {
      let response = try await connection.response(answer, to: request, peer)
      if case .stored = response, !isAllSent { throw .malformed(.bad("success before the end of the value")) }
      return response
    } catch {
      throw failed(error)
    }
  }

  /// Asks for something that is text, at most so many bytes, and returns it.
  nonisolated(nonsending) package func text(_ head: HTTPRequestHead, _ body: [UInt8] = [], bytesMax: Int)
    async throws(ExchangeError) -> [UInt8]
  {
    try await text(head, body, bytesMax: bytesMax, over: try await connect(isRepeatable: true))
  }

  /// The same over a connection that is there already.
  nonisolated(nonsending) package func text(
    _ head: HTTPRequestHead, _ body: [UInt8], bytesMax: Int, over connection: consuming PeerConnection
  ) async throws(ExchangeError) -> [UInt8] {
    var connection = connection
    let answer = try await ask(head, &connection, body: body)
    let text: [UInt8]
    do throws(PeerError) {
      text = try await connection.receiveText(answer, requestMethod: head.method, bytesMax: bytesMax)
    } catch {
      throw failed(error)
    }
    guard answer.status == 200 else {
      throw failed(.refused, PeerProtocol.failure(status: answer.status, answer.fields, text: text[...], from: peer))
    }
    release(connection)
    return text
  }

  /// Gives a connection back whose exchange is complete.
  package func release(_ connection: consuming PeerConnection) {
    guard connection.isReusable else { return }
    let isNew = !connection.isReused
    let stream = connection.release()
    // The other side has sent it by the end of the first answer.
    if isNew, let resumption = stream.resumption { peers.pool.keep(resumption, peer.address) }
    pool.put(stream, peer.address)
  }

  /// Counts what the node made of a request, and turns it into what the client is told.
  package func failed(_ error: PeerError) -> ExchangeError {
    failed(error.kind, error.failure(subject, peer))
  }

  /// Counts what the node made of a request.
  package func count(_ failure: PeerFailure) {
    // A listing cancels the requests that it no longer needs.
    if !failure.isAnswer, !Task.isCancelled { peers.watch.failed(peer) }
    if isLook {
      peers.metrics.recordAnswer(of: peer.name, failure.isAnswer)
    } else {
      peers.metrics.countFailure(of: peer.name, failure)
    }
  }

  private func failed(_ kind: PeerFailure, _ failure: Failure) -> ExchangeError {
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
      peers.watch.reacted(peer)
      return answer
    } catch {
      if error.isSilence {
        noteSilence(after: connection.answerTimeout)
      } else if error.isReaction {
        peers.watch.reacted(peer)
      }
      throw error
    }
  }

  private func connection(_ stream: consuming Stream, isReused: Bool) -> PeerConnection {
    PeerConnection(
      stream, isReused: isReused, acknowledgementTimeout: limits.connectTimeout,
      signing: isLocal ? nil : peers.signing(for: peer))
  }

  private func connectAnew() async throws(ExchangeError) -> PeerConnection {
    let started = Instant.now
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
      peers.watch.keptWaiting(peer, reason: reason)
      // The kernel accepts connections for a node that stands still.
      isSilent = isAccepted
    } catch {
      reason = "\(error)"
      if let error = error as? StreamError, error != .stopped { peers.watch.reacted(peer) }
    }
    var failure = Failure(.unavailable, "\(subject): \(peer) cannot be reached: \(reason)")
    if isSilent { failure.peerCause = .silence }
    throw failed(.unreachable, failure)
  }

  private func addresses() async throws(ResolveError) -> [SocketAddress] {
    switch peer.address.host {
    case .address(let address): [SocketAddress(address, port: peer.address.port)]
    case .name(let name): try await peers.names.addresses(of: name, peer.address, within: limits.connectTimeout)
    }
  }
}
