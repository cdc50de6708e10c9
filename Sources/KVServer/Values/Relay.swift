import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// Serves requests by asking the owner of the key, and passes the bytes through as they come. Nothing is stored.
struct Relay: Sendable {
  let peers: PeerClient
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
    guard request.options.upload == nil, let value = await peers.smallValue(of: request.key, at: owner, cluster) else {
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
    var connection = try await link.connect(isRepeatable: request.operation != .delete)
    progress = request.operation == .delete ? .ordered : .asked
    connection.answerTimeout = attempts.answerTimeout
    let head = PeerProtocol.head(request, to: owner, mark: cluster.topology.relayMark)
    var answer = try await link.ask(head, &connection)
    progress = max(progress, .answered)
    // How much of the client's value has gone, once all of it has.
    var sentBytes = request.operation == .put ? nil : 0
    if request.operation == .put && answer.status == 100 {
      progress = .begun
      try await body.invite()
      connection.bePatient()
      connection.answerTimeout = nil
      sentBytes = try await forward(request, size, &body, to: &connection, link)
      // An owner takes half a value for none.
      if sentBytes != nil { progress = .ordered }
      answer = try await link.receiveAnswer(&connection) { () async throws(ExchangeError) in
        // Some clients of HTTP/1.1 take an answer of 102 for the last one; those that have a value composed expect it.
        if request.relayed != nil || request.options.isComposed { try await body.tellProgress() }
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
    return self.answer(response, to: request, from: connection, rest, link, receivedBytes: sentBytes ?? 0)
  }

  /// Moves the client's value to the owner, and returns how many bytes that were; nil if the owner has an answer
  /// before the end.
  private func forward(
    _ request: ValueRequest, _ size: ValueSize, _ body: inout RequestBody, to connection: inout PeerConnection,
    _ link: PeerLink
  ) async throws(ExchangeError) -> Int? {
    let pump = Pump(
      pipes: pipes, framesChunks: PeerProtocol.bodyFraming(request) == .chunked, heedsSink: true, size: size)
    do throws(PumpError) {
      let end = try await lanes.move(request.valueBytes) { () async throws(PumpError) in
        try await pump.run(&body.reader, from: &body.stream, to: connection.stream)
      }
      switch end {
      case .complete(let byteCount): return byteCount
      case .sinkSpoke: return nil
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
    _ link: PeerLink, receivedBytes: Int
  ) -> Answer {
    guard case .value(var head) = response else {
      link.release(connection)
      return Answer(response, receivedBytes: receivedBytes)
    }
    var rest = rest
    rest.upload = head.upload ?? request.options.upload
    if !request.isOfNode { head.upload = nil }
    guard request.operation == .get else {
      link.release(connection)
      return Answer(.value(head))
    }
    peers.forecast.note(byteCount: head.byteCount, from: link.peer.name)
    guard head.offsets.count <= connection.stream.unread.count else {
      return Answer(.value(head), .peer(RelayedValue(connection, head.offsets, rest, link)))
    }
    // A small value came along with its head, and goes on with it too.
    let value = Array(connection.stream.takeUnread(head.offsets.count))
    link.release(connection)
    return Answer(.value(head), .bytes(value))
  }

  /// Passes a value on; where its source fails, or falls silent, the rest comes from another that has the same.
  func pass(_ value: RelayedValue, to sink: borrowing Stream) async throws(ExchangeError) {
    let link = value.link
    var connection = value.connection.take()
    var (rest, offsets) = (value.rest, value.offsets)
    while true {
      var body = BodyReader(.length(offsets.count))
      var pump = Pump(pipes: pipes, framesChunks: false, heedsSink: false, size: nil)
      if rest.isToBeHad { pump.stallMax = RelayAttempts.stallMax }
      do throws(PumpError) {
        _ = try await lanes.move(offsets.count) { () async throws(PumpError) in
          try await pump.run(&body, from: &connection.stream, to: sink)
        }
        return link.release(connection)
      } catch {
        let failure = Self.failure(error, link)
        guard case .source = error else { throw failure }
        // What was taken from the source has been sent on.
        offsets = offsets.upperBound - body.announcedBytes..<offsets.upperBound
        guard var next = await rest.next(offsets) else { throw failure }
        // It is another node's, and goes with its value.
        next.spoil()
        connection = next
      }
    }
  }

  private static func failure(_ error: PumpError, _ link: PeerLink) -> ExchangeError {
    switch error {
    case .source(.stream(let error)):
      link.count(PeerError.stream(error).kind)
      return .broken(reason: "\(link.peer) failed amid the value: \(error)")
    case .source(.brokenOff):
      link.count(.broken)
      return .broken(reason: "\(link.peer) closed the connection amid the value")
    case .sink(let error): return .broken(reason: "the client does not take the value: \(error)")
    case .source(.malformed), .refused: preconditionFailure("a body of known length has no framing to be wrong")
    }
  }
}

/// A value that another node has begun to send.
final class RelayedValue: Sendable {
  /// What is sent of it.
  let offsets: Range<Int>
  let connection: Handoff<PeerConnection>
  let rest: Failover
  let link: PeerLink
  private let ending = Mutex<(@Sendable () -> Void)?>(nil)

  init(
    _ connection: consuming PeerConnection, _ offsets: Range<Int>, _ rest: Failover, _ link: PeerLink
  ) {
    (self.connection, self.offsets, self.rest, self.link) = (Handoff(connection), offsets, rest, link)
  }

  deinit { ending.withLock { $0 }?() }

  /// Has something done once the value has been passed on, or will not be.
  func whenOver(_ action: @escaping @Sendable () -> Void) { ending.withLock { $0 = action } }
}
