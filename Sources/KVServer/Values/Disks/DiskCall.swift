import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// A value request that is in flight at one of this host's disks.
///
/// The caller keeps the client's connection and forwards the body in pieces, so it can still respond if the disk hangs.
/// The disk commits nothing until it has received the end of the body.
final class DiskCall: Sendable {
  /// An event that the disk reports to the caller.
  enum Event: Sendable {
    /// The disk has consumed the previous piece of the body and is waiting for the next.
    case wantsBytes
    case progress
    case ended(Result<Answer, ExchangeError>)
  }

  /// A message from the caller to the disk: the next bytes of the body, or how the body ended.
  private enum Piece: Sendable {
    case bytes([UInt8])
    case end
    case brokenOff
  }

  /// The size limits of a piece. A call holds two pieces, which are smaller if the disk has many calls.
  private static let pieceBytes = (min: 16 << 10, max: 256 << 10, ofAllCalls: 2 << 20)

  private let link: PeerLink
  private let visit: DiskRequestGuard
  private let meter: WaitMeter?
  private let events = Mailbox<Event>()
  private let pieces = Mailbox<Piece>()
  /// Interrupts the caller's wait for the client if the disk fails in the middle of the body.
  private let bodyInterrupter = Interrupter()
  private let hasEnded = Atomic(false)

  /// Starts the call. `rest` holds the other owners, for failover.
  init(
    _ request: ValueRequest, _ visit: DiskRequestGuard, _ link: PeerLink, _ meter: WaitMeter?, or rest: Failover,
    _ cluster: Cluster
  ) throws(ExchangeError) {
    (self.link, self.visit, self.meter) = (link, visit, meter)
    var request = request
    request.relayMark = cluster.topology.relayMark
    if request.operation == .put { request.body = PeerProtocol.bodyFraming(request) }
    try link.startCall { [request, self] in
      let outcome: Result<Answer, ExchangeError>
      do throws(ExchangeError) { outcome = .success(nonblockingAnswer(try await answer(request), request, rest)) } catch
      {
        outcome = .failure(visit.addingDiskName(error))
      }
      hasEnded.store(true, ordering: .releasing)
      events.put(.ended(outcome))
      bodyInterrupter.interrupt()
    }
  }

  // MARK: The caller's side

  /// Waits for the disk's next event, by default for at most `IdleTimeout=`.
  nonisolated(nonsending) func next(within timeout: Duration? = nil) async throws(ExchangeError) -> Event {
    let began = Instant.now
    defer { meter?.recordWait(since: began) }
    return try await link.next(of: events, within: timeout)
  }

  /// Forwards the body after the disk has asked for it. Returns its length, or nil if the call ended before the body
  /// did.
  nonisolated(nonsending) func forward(_ body: inout RequestBody, of request: ValueRequest, _ size: ValueSizeCheck)
    async throws(ExchangeError) -> Int?
  {
    let sizes = Self.pieceBytes
    let bytesMax = min(max(sizes.ofAllCalls / visit.concurrentCount / sizes.min, 1) * sizes.min, sizes.max)
    var (byteCount, unfinishedCount, turn) = (0, 0, TimeSlice())
    while !body.reader.isComplete {
      while unfinishedCount > 1 {
        switch try await next() {
        case .wantsBytes: unfinishedCount -= 1
        case .progress: continue
        case .ended(let outcome):
          events.put(.ended(outcome))
          return nil
        }
      }
      let piece: [UInt8]
      do throws(ExchangeError) {
        piece = try await body.receivePiece(about: request, bytesMax: bytesMax, by: bodyInterrupter)
      } catch {
        guard hasEnded.load(ordering: .acquiring) else { throw error }
        return nil
      }
      if piece.isEmpty { continue }
      (byteCount, unfinishedCount) = (byteCount + piece.count, unfinishedCount + 1)
      try mappingFailures { () throws(Failure) in try size.check(byteCount) }
      pieces.put(.bytes(piece))
      meter?.recordTransfer(piece.count)
      await turn.moved(piece.count)
    }
    try mappingFailures { () throws(Failure) in try size.checkComplete(byteCount) }
    pieces.put(.end)
    return byteCount
  }

  /// Ends the caller's side, and aborts an unfinished body. Must be the caller's last call.
  func leave() { pieces.put(.brokenOff) }

  // MARK: The disk's side

  nonisolated(nonsending) private func answer(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    var body = RequestBody(of: [])
    if request.operation == .put {
      body.reader = BodyReader(suppliedBy: nextPiece)
      body.reportProgress = { [events] in events.put(.progress) }
    }
    let cluster = visit.disk.files.current.value
    let route = request.options.blob == nil ? cluster.route(request) : .own(.standalone)
    return try await visit.disk.answer(.value(request), route, cluster, nil, &body)
  }

  private func nextPiece() async -> BodyReader.SupplierEvent {
    events.put(.wantsBytes)
    // The timeout is doubled so that the caller times out an idle client first.
    switch await pieces.next(until: .after(link.limits.idleTimeout * 2)) {
    case .message(.bytes(let bytes)): return .bytes(bytes[...])
    case .message(.end): return .end
    case .message(.brokenOff), .timedOut, .cancelled: return .failed
    }
  }

  /// Replaces the answer's file with a `DiskValue`, so that sending it cannot block the caller on this disk.
  private func nonblockingAnswer(_ answer: Answer, _ request: ValueRequest, _ rest: Failover) -> Answer {
    guard case .file(let file, let offsets) = answer.value, case .value(let head) = answer.response else {
      return answer
    }
    var rest = rest
    rest.blob = head.blob ?? request.options.blob?.id
    let opened = DiskFile(file.take(), in: visit.disk.files.local.store, visit, link.peers.calls.backgroundTasks)
    return Answer(answer.response, .disk(DiskValue(opened, offsets, rest, link, meter)))
  }
}
