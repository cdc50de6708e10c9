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

  /// Asks an owner what the client asks. Others are asked after one that cannot say anything, as long as nothing can have been
  /// done.
  func serve(
    _ request: ValueRequest, at first: Peer, or others: [Peer], _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    let size = ValueSize(of: request, limits: cluster.limits)
    try refusing { () throws(Failure) in try size.checkStated() }
    if request.operation == .get, let answer = try await answerFromBatch(request, at: first, cluster) { return answer }
    var (owner, others) = (first, others[...])
    while true {
      let next = others.popFirst()
      var progress = Progress.asking
      do throws(ExchangeError) {
        return try await serve(
          request, size, at: owner, Failover(peers, cluster, request.key, next.map { [$0] + others } ?? []), cluster,
          &body, &progress)
      } catch {
        guard case .refused(let failure) = error else { throw error }
        let isUndone = progress == .asking || Self.provesNothingDone(failure.kind, request)
        guard isUndone, let next, Self.mayOthersDo(failure.kind, request) else {
          throw .refused(Self.telling(failure, request, progress))
        }
        owner = next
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

  /// How far a request has come with an owner.
  private enum Progress {
    /// Nothing can have been done.
    case asking
    /// The client has begun to send or to receive.
    case begun
    /// The owner may do what it was asked to.
    case ordered
  }

  /// What is known of a write that an owner did not confirm, where it has said nothing itself.
  private static func telling(_ failure: Failure, _ request: ValueRequest, _ progress: Progress) -> Failure {
    guard request.operation == .put || request.operation == .delete, failure.outcome == nil,
      failure.kind == .unavailable
    else { return failure }
    return Failure(failure.kind, failure.message, outcome: progress == .ordered ? .unknown : WriteOutcome.none)
  }

  /// Whether others may be able to do what one could not.
  private static func mayOthersDo(_ kind: Failure.Kind, _ request: ValueRequest) -> Bool {
    switch kind {
    case .unavailable, .storeFailed, .diskFull: true
    // A host that has lost its disk is another until it has its values again, under the same name.
    case .misdirected: true
    case .notFound: request.options.upload != nil
    default: false
    }
  }

  /// A node that is not the owner says so before anything is done.
  private static func provesNothingDone(_ kind: Failure.Kind, _ request: ValueRequest) -> Bool {
    kind == .misdirected && request.operation == .delete
  }

  /// One that is not the only owner is given less time to answer.
  private func serve(
    _ request: ValueRequest, _ size: ValueSize, at owner: Peer, _ rest: Failover, _ cluster: Cluster,
    _ body: inout RequestBody, _ progress: inout Progress
  ) async throws(ExchangeError) -> Answer {
    let link = PeerLink(peers: peers, peer: owner, limits: cluster.limits, subject: request.subject)
    var connection = try await link.connect(isRepeatable: request.operation != .delete)
    if request.operation == .delete { progress = .ordered }
    if rest.hasOthers, progress == .asking {
      // An owner asks others itself, and where it does not come to an answer, nor may they.
      connection.answerTimeout = request.operation == .put ? cluster.limits.connectTimeout * 2 : Self.stallMax
    }
    let head = PeerProtocol.head(request, to: owner, mark: cluster.topology.relayMark)
    var answer = try await link.ask(head, &connection)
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
    progress = .ordered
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
    guard request.operation == .get, case .value(var head) = response else {
      link.release(connection)
      return Answer(response, receivedBytes: receivedBytes)
    }
    var rest = rest
    rest.upload = head.upload ?? request.options.upload
    if request.relayed == nil { head.upload = nil }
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
      if rest.isToBeHad { pump.stallMax = Self.stallMax }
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

  /// How long nothing may come of a value before the rest is had from another owner.
  private static let stallMax = Duration.seconds(1)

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
  fileprivate let connection: Handoff<PeerConnection>
  fileprivate let rest: Failover
  fileprivate let link: PeerLink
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
