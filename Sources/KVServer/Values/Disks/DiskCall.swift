import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// A request about a value that one of this host's disks is at work on.
///
/// The caller keeps the client's connection and passes the body on in pieces, so it can still answer if the disk hangs. The disk
/// stores nothing before it has been given the end of the body.
final class DiskCall: Sendable {
  /// What the disk reports.
  enum Event: Sendable {
    /// It waits for a piece of the body, and is done with the one before.
    case wantsBytes
    case goesOn
    case ended(Result<Answer, ExchangeError>)
  }

  private enum Piece: Sendable {
    case bytes([UInt8])
    case end
    case brokenOff
  }

  /// A call holds two pieces. They are smaller if the disk has many calls.
  private static let pieceBytes = (min: 16 << 10, max: 256 << 10, ofAllCalls: 2 << 20)

  private let link: PeerLink
  private let visit: DiskVisit
  private let meter: WaitMeter?
  private let events = Mailbox<Event>()
  private let pieces = Mailbox<Piece>()
  /// Ends the caller's wait for the client, if the disk fails amid the body.
  private let ending = Interrupter()
  private let hasEnded = Atomic(false)

  /// Starts it. `rest` has the other owners.
  init(
    _ request: ValueRequest, _ visit: DiskVisit, _ link: PeerLink, _ meter: WaitMeter?, or rest: Failover,
    _ cluster: Cluster
  ) throws(ExchangeError) {
    (self.link, self.visit, self.meter) = (link, visit, meter)
    var request = request
    request.relayed = cluster.topology.relayMark
    if request.operation == .put { request.body = PeerProtocol.bodyFraming(request) }
    try link.startCall { [request, self] in
      let outcome: Result<Answer, ExchangeError>
      do throws(ExchangeError) { outcome = .success(forCaller(try await answer(request), request, rest)) } catch {
        outcome = .failure(visit.naming(error))
      }
      hasEnded.store(true, ordering: .releasing)
      events.put(.ended(outcome))
      ending.interrupt()
    }
  }

  // MARK: The caller's side

  /// The disk's next report, by default within `IdleTimeout=`.
  nonisolated(nonsending) func next(within timeout: Duration? = nil) async throws(ExchangeError) -> Event {
    let began = Instant.now
    defer { meter?.waited(since: began) }
    return try await link.next(of: events, within: timeout)
  }

  /// Passes the body on, once the disk wants it. Returns its length; nil if the disk has ended before.
  nonisolated(nonsending) func forward(_ body: inout RequestBody, of request: ValueRequest, _ size: ValueSize)
    async throws(ExchangeError) -> Int?
  {
    let sizes = Self.pieceBytes
    let bytesMax = min(max(sizes.ofAllCalls / visit.concurrentCount / sizes.min, 1) * sizes.min, sizes.max)
    var (byteCount, unfinishedCount, turn) = (0, 0, TimeSlice())
    while !body.reader.isComplete {
      while unfinishedCount > 1 {
        switch try await next() {
        case .wantsBytes: unfinishedCount -= 1
        case .goesOn: continue
        case .ended(let outcome):
          events.put(.ended(outcome))
          return nil
        }
      }
      let piece: [UInt8]
      do throws(ExchangeError) {
        piece = try await body.receivePiece(about: request, bytesMax: bytesMax, by: ending)
      } catch {
        guard hasEnded.load(ordering: .acquiring) else { throw error }
        return nil
      }
      if piece.isEmpty { continue }
      (byteCount, unfinishedCount) = (byteCount + piece.count, unfinishedCount + 1)
      try mappingFailures { () throws(Failure) in try size.check(byteCount) }
      pieces.put(.bytes(piece))
      meter?.moved(piece.count)
      await turn.moved(piece.count)
    }
    try mappingFailures { () throws(Failure) in try size.checkComplete(byteCount) }
    pieces.put(.end)
    return byteCount
  }

  /// To be called last. A body that has not ended breaks off.
  func leave() { pieces.put(.brokenOff) }

  // MARK: The disk's side

  nonisolated(nonsending) private func answer(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    var body = RequestBody(of: [])
    if request.operation == .put {
      body.reader = BodyReader(suppliedBy: nextPiece)
      body.reportProgress = { [events] in events.put(.goesOn) }
    }
    let cluster = visit.disk.files.current.value
    let route = request.options.blob == nil ? cluster.route(request) : .own(.alone)
    return try await visit.disk.answer(.value(request), route, cluster, nil, &body)
  }

  private func nextPiece() async -> BodyReader.Supply {
    events.put(.wantsBytes)
    // The caller gives an idle client up first.
    switch await pieces.next(until: .after(link.limits.idleTimeout * 2)) {
    case .message(.bytes(let bytes)): return .bytes(bytes[...])
    case .message(.end): return .end
    case .message(.brokenOff), .timedOut, .cancelled: return .failed
    }
  }

  /// The answer with a source that does not make the caller wait for this disk.
  private func forCaller(_ answer: Answer, _ request: ValueRequest, _ rest: Failover) -> Answer {
    guard case .file(let file, let offsets) = answer.value, case .value(let head) = answer.response else {
      return answer
    }
    var rest = rest
    rest.upload = head.upload ?? request.options.blob?.id
    let opened = DiskFile(file.take(), visit, link.peers.calls.backgroundTasks)
    return Answer(answer.response, .disk(DiskValue(opened, offsets, rest, link, meter)))
  }
}
