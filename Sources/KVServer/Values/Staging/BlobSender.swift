import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// Connects a `BlobTransfer` with one owner, which may be another host or a disk of this one. The sender offers the
/// blob, carries out the steps that `UploadState` returns, and offers the blob again if the owner drops out.
final class BlobSender: Sendable {
  /// The range of the pause between two offers. The pause doubles after each, unless the upload needs this owner.
  private static let retryPauses = Duration.milliseconds(250)...Duration.seconds(4)

  let peer: Peer
  let meter: WaitMeter
  private let index: Int
  private let waker = Mutex(Interrupter())
  private let reservation = Mutex<SlowPeers.UploadReservation?>(nil)

  init(_ peer: Peer, index: Int, _ meter: WaitMeter) { (self.peer, self.index, self.meter) = (peer, index, meter) }

  /// The reservation of the current attempt, if there is one.
  var offer: SlowPeers.UploadReservation? { reservation.withLock { $0 } }

  /// Makes the sender check the upload's state again.
  func wake() { waker.withLock { $0 }.interrupt() }

  /// Returns the interrupter for the next wait. Call it before checking the state, so that no change is missed.
  private func arm() -> Interrupter {
    let next = Interrupter()
    waker.withLock { $0 = next }
    return next
  }

  /// Makes attempts until the owner has stored the blob or the transfer has ended.
  func run(for transfer: BlobTransfer) async {
    var (backoff, isFirst) = (Backoff(Self.retryPauses), true)
    repeat {
      guard let offer = transfer.reserve(for: index, peer, isFirst: isFirst) else { continue }
      reservation.withLock { $0 = offer }
      defer { reservation.withLock { $0 = nil } }
      do throws(ExchangeError) { return try await attempt(transfer, isFirst: exchange(&isFirst, with: false)) } catch {
        offer.noteLeftOut()
        let failure: Failure? = if case .refused(let failure) = error { failure } else { nil }
        transfer.change { $0.drop(index, because: failure) }
      }
    } while await rest(for: backoff.nextPause(), transfer)
  }

  /// Waits until the next offer is due. Returns false if the transfer has ended.
  private func rest(for pause: Duration, _ transfer: BlobTransfer) async -> Bool {
    let began = Instant.now
    while !Task.isCancelled {
      let waker = arm()
      if transfer.isOver { return false }
      let (receiver, lacksQuorum) = transfer.read { ($0.receivers[index], $0.lacksQuorum) }
      let pauseIfNeeded = receiver.phase == .spared ? .zero : Self.retryPauses.lowerBound
      let due = began.advanced(by: lacksQuorum && receiver.member != nil ? pauseIfNeeded : pause)
      if Instant.now >= due { return true }
      _ = await IOExecutor.current.wait(until: due, by: waker)
    }
    return false
  }

  nonisolated(nonsending) private func attempt(_ transfer: BlobTransfer, isFirst: Bool) async throws(ExchangeError) {
    let request = transfer.stagingRequest()
    var link = transfer.push.link(to: peer, request)
    link.isBackground = !isFirst
    var connection = try await offer(request, over: link, transfer)
    // The owner may read slowly, and a closed TCP window also counts toward the acknowledgement timeout.
    connection.useIdleTimeout()
    guard transfer.join(index) else { throw Self.dropped }
    var held = HeldFraming()
    do throws(ExchangeError) {
      while try await !carryOutStep(&held, &connection, link, transfer) {}
    } catch {
      // An owner that closes the connection early may have sent its reason first.
      if case .broken = error { _ = try await receiveResponse(request, &connection, link, transfer) }
      throw error
    }
    try await confirm(request, connection, link, transfer)
  }

  nonisolated(nonsending) private func offer(_ request: ValueRequest, over link: PeerLink, _ transfer: BlobTransfer)
    async throws(ExchangeError) -> PeerConnection
  {
    let began = Instant.now
    defer {
      // An owner that responds this late may get no bytes that could be timed, so its delay is recorded. A quick
      // response says nothing yet about its transfer speed.
      let waited = Instant.now.since(began)
      if waited >= WaitMeter.waitPerSample, !link.isBackground { transfer.noteSlowOffer(to: peer, waited: waited) }
    }
    return try await transfer.push.ask(request, over: link) { transfer.noteSpace(DiskSpaceReport($0), of: index) }
  }

  // MARK: The body

  private static let dropped = ExchangeError.broken(reason: "the owner has been dropped from the upload")

  /// Carries out the next step. Returns true once the body has ended.
  nonisolated(nonsending) private func carryOutStep(
    _ held: inout HeldFraming, _ connection: inout PeerConnection, _ link: PeerLink, _ transfer: BlobTransfer
  ) async throws(ExchangeError) -> Bool {
    if !held.hasCommand, try await receiveResponse(transfer.request, &connection, link, transfer) != nil {
      throw Self.dropped
    }
    let waker = arm()
    switch transfer.nextStep(for: index) {
    case .stop: throw Self.dropped
    case .command(let command): held.add(command)
    case .bytes(let bytes):
      try await send(held.beginChunk(byteCount: bytes.count), more: true, connection, transfer)
      try await send(bytes, connection, transfer)
      meter.recordTransfer(bytes.count)
      transfer.advance { $0.recordSent(bytes.count, to: index, at: .now) }
      await IOExecutor.pause()
    case .finish(let command, let trailers):
      if let command { held.add(command) }
      try await send(held.take() + ChunkHead.lastChunk(with: trailers), connection, transfer)
      return true
    case .wait where held.hasCommand: try await send(held.take(), connection, transfer)
    case .wait: try await wait(.readable, on: connection, until: .after(link.limits.idleTimeout), by: waker)
    }
    return false
  }

  /// Sends all the bytes, unless the owner is dropped meanwhile or takes nothing for the idle timeout.
  nonisolated(nonsending) private func send(
    _ bytes: ArraySlice<UInt8>, more: Bool = false, _ connection: borrowing PeerConnection, _ transfer: BlobTransfer
  ) async throws(ExchangeError) {
    var (rest, deadline) = (bytes, Instant.after(connection.stream.idleTimeout))
    while !rest.isEmpty {
      let result: TransferResult
      do throws(StreamError) { result = try connection.stream.sendNow(rest, more: more) } catch {
        throw .broken(reason: "\(error)")
      }
      if case .moved(let count) = result {
        (rest, deadline) = (rest.dropFirst(count), .after(connection.stream.idleTimeout))
        continue
      }
      let (waker, began) = (arm(), Instant.now)
      guard began < deadline, transfer.read({ $0.receivers[index].isLive }) else { throw Self.dropped }
      defer { meter.recordWait(since: began) }
      try await wait(.writable, on: connection, until: deadline, by: waker)
    }
  }

  /// Waits until the connection is ready, the deadline has passed or the sender is woken.
  nonisolated(nonsending) private func wait(
    _ readiness: Stream.Readiness, on connection: borrowing PeerConnection, until deadline: Instant,
    by waker: Interrupter
  ) async throws(ExchangeError) {
    do throws(StreamError) {
      try await connection.stream.wait(readiness, until: deadline, urgency: .bulk, by: waker)
    } catch {
      guard error == .timedOut || error == .stopped, !Task.isCancelled else { throw .broken(reason: "\(error)") }
    }
  }

  // MARK: The owner's responses

  /// Reads the responses that have arrived, and records the progress that they report. Returns the final response if
  /// it has arrived, and throws if that is a refusal.
  nonisolated(nonsending) private func receiveResponse(
    _ request: ValueRequest, _ connection: inout PeerConnection, _ link: PeerLink, _ transfer: BlobTransfer
  ) async throws(ExchangeError) -> Response? {
    while connection.stream.hasPendingInput {
      let head = try await link.receiveHead(&connection)
      if head.status == 102 {
        if let count = ChainCommand.reportedByteCount(in: head) {
          transfer.advance { $0.recordReport(of: index, count, at: .now) }
        }
        continue
      }
      let response = try await link.response(head, to: request, isAllSent: true, &connection)
      if case .failure(let failure) = response { throw .refused(failure) }
      return response
    }
    return nil
  }

  /// Waits until the owner confirms that it has staged the bytes that the client sent. Once the transfer has ended, the
  /// owner gets only a little more time.
  nonisolated(nonsending) private func confirm(
    _ request: ValueRequest, _ connection: consuming PeerConnection, _ link: PeerLink, _ transfer: BlobTransfer
  ) async throws(ExchangeError) {
    var connection = connection
    let sentAt = Instant.now
    var isStored = false
    defer { transfer.recordSpeed(of: index, isStored: isStored) }
    while !isStored {
      let (waker, began) = (arm(), Instant.now)
      if case .stored(_, let checksum, _, _, _)? = try await receiveResponse(request, &connection, link, transfer) {
        guard checksum == transfer.checksum else { throw .broken(reason: "\(peer) has received other bytes") }
        isStored = true
        continue
      }
      let deadline = sentAt.advanced(by: transfer.isOver ? UploadState.lagMax : link.limits.idleTimeout)
      guard began < deadline else { throw link.recordFailure(.stream(.timedOut)) }
      defer { meter.recordWait(since: began) }
      try await wait(.readable, on: connection, until: deadline, by: waker)
    }
    link.release(connection)
    transfer.change { $0.receivers[index].phase = .stored }
    if transfer.push.isDiscarded { await transfer.push.discard(request, from: peer) }
  }
}
