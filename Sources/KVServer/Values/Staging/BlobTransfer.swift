import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Streams a client's bytes to the other owners that have agreed to receive them.
struct BlobTransfer {
  /// An owner that receives the bytes, with its stream and the meter that times it.
  struct Receiver {
    let offer: SlowPeers.UploadReservation
    let meter: WaitMeter
    let sink: BodyBroadcaster.Sink
  }

  /// How long a stalled owner may delay the others.
  private static let lagMax = SlowPeers.stragglerWaitMin

  private let push: BlobPush
  private let request: ValueRequest
  private let receivers: [Receiver]
  private var chain: Chain
  private let began = Instant.now

  /// Prepares the transfer, and sends each `chained` owner its position in the chain.
  init(
    _ push: BlobPush, _ request: ValueRequest, to owners: [(SlowPeers.UploadReservation, Handoff<PeerConnection>)],
    _ chained: [Peer]
  ) async {
    let chained = chained.filter { peer in owners.contains { $0.0.peer == peer } }
    var receivers: [Receiver] = []
    for (offer, connection) in owners {
      let stream = connection.take().release()
      // The owner may read slowly, and a closed TCP window also counts toward this timeout.
      stream.setAcknowledgementTimeout(stream.idleTimeout)
      let place = chained.firstIndex(of: offer.peer)
      if let place, place > 0 {
        let sources = chained[..<place].reversed().map(\.name) + [push.cluster.topology.nodeName]
        // If the connection has failed, the `BodyBroadcaster` detects it later.
        try? await stream.send(ChainCommand.follow(sources).chunk)
      }
      let meter = push.peers.slow.meter(.upload, of: offer.peer)
      let sink = BodyBroadcaster.Sink(
        stream, pipes: push.pipes, meter: meter, joinsLate: place != nil, holdMax: offer.toleratedDelay)
      // A slow owner is waited for last, so that it is charged only with the delay that it alone causes.
      let isHealthy = push.peers.health.state(of: offer.peer) == .healthy
      receivers.insert(Receiver(offer: offer, meter: meter, sink: sink), at: isHealthy ? 0 : receivers.count)
    }
    (self.push, self.request, self.receivers) = (push, request, receivers)
    chain = Chain(chained.compactMap { peer in receivers.first { $0.offer.peer == peer } }, push.peers)
  }

  /// Copies the client's value to the receivers and, through `store`, to this node's disk. `pace` is called with the
  /// byte count so far, as in `BodyBroadcaster`. `digests` is called after the last byte, and returns the digests that
  /// the receivers are to store.
  mutating func run(
    _ body: inout BodyReader, from stream: inout Stream, store: (RawSpan) -> Failure?, pace: (Int) async -> Void,
    digests: (BodyReader) async -> String?
  ) async throws(ExchangeError) {
    var failure: Failure?
    var fan = BodyBroadcaster(
      to: receivers.map(\.sink), pipes: push.pipes, framesChunks: PeerProtocol.bodyFraming(request) == .chunked,
      sinkCountMin: min(push.countMin, receivers.count), lagMax: Self.lagMax)
    if case .length(let byteCount) = request.body { fan.bodyBytes = byteCount }
    do throws(BodyBroadcaster.Failure) {
      let byteCount = try await fan.run(&body, from: &stream) { bytes in
        failure = store(bytes)
        return failure == nil
      } pace: {
        chain.review(at: $0)
        await pace($0)
      }
      chain.end(at: byteCount)
      try await fan.end(after: byteCount, trailers: await digests(body).map { [ValueFields.digestName: $0] } ?? [:])
    } catch {
      switch error {
      case .source(let error): throw ExchangeError(error, receiving: request.subject)
      case .stopped: throw .refused(failure ?? Failure(.storeFailed, "\(request.subject): the store takes no more"))
      case .tooFew:
        let taking = receivers.filter { !$0.sink.isDropped }.map(\.offer.peer)
        let missing = push.owners.filter { !taking.contains($0) }.map(\.name).sorted().joined(separator: ", ")
        throw .refused(
          Failure(
            .unavailable, "\(request.subject): too few of its owners take the value (not \(missing)); nothing was done",
            outcome: WriteOutcome.none))
      }
    }
  }

  /// Waits until enough receivers confirm that they have staged all `byteCount` bytes, and records their speeds.
  func finish(byteCount: Int) async {
    let ends = chain.links.first.map { ChainCompletionTimes(first: $0.meter) }
    var answers = OwnerResponses<Bool>(push.peers.slow, push.backgroundTasks, since: began)
    let longestWait = receivers.map(\.meter.total).max() ?? .zero
    // On a busy link, many bytes are still in socket buffers, and in a chain they must pass through several.
    let timeout = min(
      max(Self.lagMax, Instant.now.since(began) / 2), max(Self.lagMax, push.cluster.limits.connectTimeout))
    for receiver in receivers {
      let (offer, meter) = (receiver.offer, receiver.meter)
      guard !receiver.sink.isDropped else {
        offer.noteLeftOut()
        continue
      }
      // An owner that was limited by another owner's pace has not shown its own speed.
      let place = chain.links.firstIndex { $0.sink === receiver.sink }
      let isFollower = place ?? 0 > 0
      let isHeldBack = isFollower || longestWait - meter.total > WaitMeter.waitPerSample
      let stream = Handoff(receiver.sink.release())
      answers.ask(offer.peer) { [link = push.link(to: offer.peer, request), request, slow = push.peers.slow] in
        let began = Instant.now
        var isStored = false
        do throws(PeerError) {
          isStored = try await Self.isStored(request.key, stream.take(), link, within: timeout)
        } catch {
          // A follower may only be waiting for its source.
          if !isFollower || error.kind != .silent { link.count(error.kind) }
        }
        meter.recordWait(since: began)
        if !isStored { offer.noteLeftOut() }
        if isStored || place == 0, !isHeldBack { meter.finish() }
        if let place, let lag = ends?.lag(at: place, isStored: isStored) {
          slow.note(.upload, of: offer.peer, waited: lag, byteCount: byteCount)
        }
        return isStored
      }
    }
    _ = await answers.gather { $0.count { $0 } >= push.countMin }
  }

  /// Returns whether the owner confirms that it has staged the blob. An owner that does not confirm in time is still
  /// asked to accept the value, and then reports what it lacks.
  private static func isStored(_ key: Key, _ stream: consuming Stream, _ link: PeerLink, within timeout: Duration)
    async throws(PeerError) -> Bool
  {
    var connection = PeerConnection(
      stream, isReused: true, acknowledgementTimeout: link.limits.connectTimeout, signing: nil)
    connection.useIdleTimeout()
    connection.answerTimeout = timeout
    let head = try await connection.receiveHead()
    guard case .stored = try await connection.response(head, to: ValueRequest(.put, key), link.peer) else {
      return false
    }
    link.release(connection)
    return true
  }
}
