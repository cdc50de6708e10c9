import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Serves requests by asking the owner of the key, and passes the bytes through as they come. Nothing is stored.
struct Relay: Sendable {
  let peers: PeerClient
  let local: LocalDisks
  let pipes: PipePool
  /// The threads for large values, which keep small requests from waiting behind them.
  let lanes: Lanes

  /// Forwards the client's request to the owner `first`, and fails over to `others`.
  nonisolated(nonsending) func serve(
    _ request: ValueRequest, at first: Peer, or others: [Peer], _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let size = ValueSizeCheck(of: request, limits: cluster.limits)
    try mappingFailures { () throws(Failure) in try size.checkDeclaredSize() }
    if request.operation == .get, let answer = try await answerFromBatch(request, at: first, cluster) { return answer }
    var attempts = RelayAttempts(request, at: first, or: others, cluster.limits)
    while true {
      var progress = RelayAttempts.Progress.connecting
      do throws(ExchangeError) {
        return try await serve(request, size, attempts, cluster, &body, &progress)
      } catch {
        guard case .refused(let failure) = error else { throw error }
        try mappingFailures { () throws(Failure) in try attempts.advance(after: failure, progress) }
      }
    }
  }

  /// Fetches a small value in a batch with other reads. Returns nil if the value must be requested on its own.
  nonisolated(nonsending) private func answerFromBatch(
    _ request: ValueRequest, at owner: Peer, _ cluster: Cluster
  ) async throws(ExchangeError) -> Answer? {
    guard request.options.blob == nil, let value = await peers.smallValue(of: request.key, at: owner, cluster) else {
      return nil
    }
    let (response, offsets) = try ReadOutcome.answer(to: request, value.head)
    return Answer(response, .bytes(offsets.map { Array(value.content.bytes[$0]) } ?? []))
  }

  /// Makes one attempt at `attempts.owner`, and records in `progress` how far the attempt got.
  nonisolated(nonsending) private func serve(
    _ request: ValueRequest, _ size: ValueSizeCheck, _ attempts: RelayAttempts, _ cluster: Cluster,
    _ body: inout RequestBody, _ progress: inout RelayAttempts.Progress
  ) async throws(ExchangeError) -> Answer {
    let owner = attempts.owner
    let link = PeerLink(peers: peers, peer: owner, limits: cluster.limits, subject: request.subject)
    if link.isLocal { return try await call(request, link, attempts, cluster, &body, &progress) }
    var connection = try await link.connect(isRepeatable: request.operation != .delete)
    progress = request.operation == .delete ? .requestComplete : .headSent
    connection.answerTimeout = attempts.answerTimeout
    let head = PeerProtocol.head(request, to: owner, mark: cluster.topology.relayMark)
    let meter = meter(for: request, at: owner)
    var answer = try await meter.timing { () async throws(ExchangeError) in try await link.ask(head, &connection) }
    progress = max(progress, .answered)
    // The size of the request body, or nil until all of it has been sent.
    var sentBytes = request.operation == .put ? nil : 0
    if request.operation == .put && answer.status == 100 {
      progress = .bodyBegun
      try await body.sendContinue()
      connection.useIdleTimeout()
      connection.answerTimeout = nil
      sentBytes = try await forward(request, size, &body, to: &connection, link, meter)
      // An owner discards an incomplete value, so only a complete one can have been written.
      if sentBytes != nil { progress = .requestComplete }
      answer = try await meter.timing { () async throws(ExchangeError) in
        try await link.receiveAnswer(&connection) { () async throws(ExchangeError) in
          if request.expectsProgress { try await body.sendProgressInExchange() }
        }
      }
    }
    if sentBytes == nil { connection.markNotReusable() }
    let response = try await link.response(answer, to: request, isAllSent: sentBytes != nil, &connection)
    if case .failure(let failure) = response {
      link.release(connection)
      if failure.isServerError { link.count(.refused) }
      throw .refused(failure)
    }
    let rest = Failover(peers, cluster, request.key, attempts.others)
    return self.answer(response, to: request, from: connection, rest, link, meter, receivedBytes: sentBytes ?? 0)
  }

  /// Returns a meter for the owner's speed, or nil if the owner's time depends on more than the bytes that are relayed.
  func meter(for request: ValueRequest, at owner: Peer) -> WaitMeter? {
    request.options.isComposed ? nil : peers.slow.meter(request.speedMeasure, of: owner)
  }

  /// Forwards the client's value to the owner and returns its size, or nil if the owner responds before the end.
  private func forward(
    _ request: ValueRequest, _ size: ValueSizeCheck, _ body: inout RequestBody, to connection: inout PeerConnection,
    _ link: PeerLink, _ meter: WaitMeter?
  ) async throws(ExchangeError) -> Int? {
    var pump = Pump(
      pipes: pipes, framesChunks: PeerProtocol.bodyFraming(request) == .chunked, watchesSinkResponse: true,
      sizeCheck: size)
    pump.sinkMeter = meter
    do throws(PumpError) {
      let end = try await lanes.runTransfer(request.valueBytes) { () async throws(PumpError) in
        try await pump.run(&body.reader, from: &body.stream, to: connection.stream)
      }
      switch end {
      case .complete(let byteCount): return byteCount
      case .sinkResponded, .sourceTooSlow: return nil
      }
    } catch {
      switch error {
      case .source(let error): throw ExchangeError(error, receiving: request.subject)
      case .sink(let error): throw link.recordFailure(.stream(error))
      case .refused(let failure): throw .refused(failure)
      }
    }
  }

  /// Converts the owner's response into this node's answer. The bytes of a large value remain to be read from the
  /// connection.
  private func answer(
    _ response: Response, to request: ValueRequest, from connection: consuming PeerConnection, _ rest: Failover,
    _ link: PeerLink, _ meter: WaitMeter?, receivedBytes: Int
  ) -> Answer {
    var isStreaming = false
    defer { if !isStreaming { meter?.finish() } }
    guard case .value(var head) = response else {
      link.release(connection)
      return Answer(response, receivedBytes: receivedBytes)
    }
    var rest = rest
    rest.blob = head.blob ?? request.options.blob?.id
    if !request.isFromNode { head.blob = nil }
    guard request.operation == .get else {
      link.release(connection)
      return Answer(.value(head))
    }
    peers.forecast.note(byteCount: head.byteCount, from: link.peer.name)
    guard head.offsets.count <= connection.stream.unread.count else {
      isStreaming = true
      return Answer(.value(head), .peer(RelayedValue(connection, head.offsets, rest, link, meter)))
    }
    // A small value arrived together with its head, and is forwarded together with it.
    let value = Array(connection.stream.takeUnread(head.offsets.count))
    link.release(connection)
    return Answer(.value(head), .bytes(value))
  }
}

extension ValueRequest {
  /// Whether the sender accepts interim 102 responses. Nodes do, and so do clients that request a composed value; some
  /// other HTTP/1.1 clients mistake a 102 for the final response.
  var expectsProgress: Bool { relayMark != nil || options.isComposed }

  /// The speed measure to which this request's duration at an owner contributes.
  var speedMeasure: SpeedMeasure { operation.isRead ? .download : .relayedWrite }
}
