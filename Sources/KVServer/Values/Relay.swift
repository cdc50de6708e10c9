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
  /// The threads for large values, on which no small request waits.
  let lanes: Lanes

  /// Asks an owner what the client asks, and others if it fails.
  func serve(
    _ request: ValueRequest, at first: Peer, or others: [Peer], _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let size = ValueSize(of: request, limits: cluster.limits)
    try mappingFailures { () throws(Failure) in try size.checkStated() }
    if request.operation == .get, let answer = try await answerFromBatch(request, at: first, cluster) { return answer }
    var attempts = RelayAttempts(request, at: first, or: others, cluster.limits)
    while true {
      var progress = RelayAttempts.Progress.connecting
      do throws(ExchangeError) {
        return try await serve(request, size, attempts, cluster, &body, &progress)
      } catch {
        guard case .refused(let failure) = error else { throw error }
        try mappingFailures { () throws(Failure) in try attempts.goOn(after: failure, progress) }
      }
    }
  }

  /// The answer with a small value that was fetched along with others; nil if it is to be asked for alone.
  private func answerFromBatch(
    _ request: ValueRequest, at owner: Peer, _ cluster: Cluster
  ) async throws(ExchangeError) -> Answer? {
    guard request.options.blob == nil, let value = await peers.smallValue(of: request.key, at: owner, cluster) else {
      return nil
    }
    let (response, offsets) = try ReadOutcome.answer(to: request, value.head)
    return Answer(response, .bytes(offsets.map { Array(value.content.bytes[$0]) } ?? []))
  }

  /// Asks the owner whose turn it is.
  private func serve(
    _ request: ValueRequest, _ size: ValueSize, _ attempts: RelayAttempts, _ cluster: Cluster,
    _ body: inout RequestBody, _ progress: inout RelayAttempts.Progress
  ) async throws(ExchangeError) -> Answer {
    let owner = attempts.owner
    let link = PeerLink(peers: peers, peer: owner, limits: cluster.limits, subject: request.subject)
    if link.isLocal { return try await call(request, link, attempts, cluster, &body, &progress) }
    var connection = try await link.connect(isRepeatable: request.operation != .delete)
    progress = request.operation == .delete ? .ordered : .asked
    connection.answerTimeout = attempts.answerTimeout
    let head = PeerProtocol.head(request, to: owner, mark: cluster.topology.relayMark)
    let meter = meter(for: request, at: owner)
    var answer = try await meter.timing { () async throws(ExchangeError) in try await link.ask(head, &connection) }
    progress = max(progress, .answered)
    // How much of the client's value has gone, once all of it has.
    var sentBytes = request.operation == .put ? nil : 0
    if request.operation == .put && answer.status == 100 {
      progress = .begun
      try await body.invite()
      connection.bePatient()
      connection.answerTimeout = nil
      sentBytes = try await forward(request, size, &body, to: &connection, link, meter)
      // An owner takes half a value for none.
      if sentBytes != nil { progress = .ordered }
      answer = try await meter.timing { () async throws(ExchangeError) in
        try await link.receiveAnswer(&connection) { () async throws(ExchangeError) in
          if request.expectsProgress { try await body.tellProgress() }
        }
      }
    }
    if sentBytes == nil { connection.spoil() }
    let response = try await link.response(answer, to: request, isAllSent: sentBytes != nil, &connection)
    if case .failure(let failure) = response {
      link.release(connection)
      if failure.isOurs { link.count(.refused) }
      throw .refused(failure)
    }
    let rest = Failover(peers, cluster, request.key, attempts.others)
    return self.answer(response, to: request, from: connection, rest, link, meter, receivedBytes: sentBytes ?? 0)
  }

  /// Nil if the owner's time depends on more than the bytes that pass here.
  func meter(for request: ValueRequest, at owner: Peer) -> WaitMeter? {
    request.options.isComposed ? nil : peers.slow.meter(request.speedMeasure, of: owner)
  }

  /// Moves the client's value to the owner, and returns how many bytes that were; nil if the owner has an answer
  /// before the end.
  private func forward(
    _ request: ValueRequest, _ size: ValueSize, _ body: inout RequestBody, to connection: inout PeerConnection,
    _ link: PeerLink, _ meter: WaitMeter?
  ) async throws(ExchangeError) -> Int? {
    var pump = Pump(
      pipes: pipes, framesChunks: PeerProtocol.bodyFraming(request) == .chunked, heedsSink: true, size: size)
    pump.sinkMeter = meter
    do throws(PumpError) {
      let end = try await lanes.move(request.valueBytes) { () async throws(PumpError) in
        try await pump.run(&body.reader, from: &body.stream, to: connection.stream)
      }
      switch end {
      case .complete(let byteCount): return byteCount
      case .sinkSpoke, .crawled: return nil
      }
    } catch {
      switch error {
      case .source(let error): throw ExchangeError(error, receiving: request.subject)
      case .sink(let error): throw link.failed(.stream(error))
      case .refused(let failure): throw .refused(failure)
      }
    }
  }

  /// The owner's answer as this node gives it. The bytes of a large value are still to come.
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
    rest.upload = head.upload ?? request.options.blob?.id
    if !request.isOfNode { head.upload = nil }
    guard request.operation == .get else {
      link.release(connection)
      return Answer(.value(head))
    }
    peers.forecast.note(byteCount: head.byteCount, from: link.peer.name)
    guard head.offsets.count <= connection.stream.unread.count else {
      isStreaming = true
      return Answer(.value(head), .peer(RelayedValue(connection, head.offsets, rest, link, meter)))
    }
    // A small value came along with its head, and goes on with it too.
    let value = Array(connection.stream.takeUnread(head.offsets.count))
    link.release(connection)
    return Answer(.value(head), .bytes(value))
  }
}

extension ValueRequest {
  /// Some clients of HTTP/1.1 take an answer of 102 for the last one; nodes expect it, and clients that have a value composed.
  var expectsProgress: Bool { relayed != nil || options.isComposed }

  /// What its time at an owner says of that host.
  var speedMeasure: SpeedMeasure { operation.isRead ? .download : .relayedWrite }
}
