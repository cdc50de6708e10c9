import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Brings a value's bytes to the other owners of its key while they come from the client, each once. An owner that cannot take them
/// is left out, and fetches them later. So is one that takes much longer than a majority (`SlowPeers`).
struct UploadFanout: Sendable {
  /// How long an owner that takes nothing holds up the others.
  private static let lagMax = SlowPeers.patienceMin

  let peers: PeerClient
  let pipes: PipePool
  let backgroundTasks: BackgroundTasks
  let cluster: Cluster
  let upload: VersionID
  let owners: [Peer]
  /// How many of the others must take them for it to make sense to go on.
  let countMin: Int

  /// An owner that takes the bytes.
  struct Receiver {
    let offer: SlowPeers.Offer
    let meter: WaitMeter
    let sink: Fan.Sink
    let began = Instant.now
  }

  /// What an owner says to being asked.
  private enum Readiness: Sendable {
    case waiting(SlowPeers.Offer, Handoff<PeerConnection>)
    case full
    case absent

    var isWaiting: Bool { if case .waiting = self { true } else { false } }
  }

  /// Asks all owners at once; those that agree are waiting for the bytes. Fails if so many have no space that no majority
  /// could store the value.
  func begin(_ request: ValueRequest) async throws(ExchangeError) -> [Receiver] {
    let offers = owners.compactMap { peers.slow.offer(to: $0) }
    var answers = await readiness(for: offers, request, countMin: countMin)
    let lackingCount = countMin - answers.count(where: \.isWaiting)
    if lackingCount > 0 {
      let busy = owners.filter { owner in !offers.contains { $0.peer == owner } }
      let needed = busy.compactMap { peers.slow.offer(to: $0, isNeeded: true) }
      answers += await readiness(for: needed, request, countMin: lackingCount)
    }
    var receivers: [Receiver] = []
    var fullCount = 0
    for answer in answers {
      switch answer {
      case .waiting(let offer, let connection):
        let stream = connection.take().release()
        // It may be slow to take the bytes, and a closed window counts as silence too.
        stream.setAcknowledgementTimeout(stream.idleTimeout)
        let meter = peers.slow.meter(.upload, of: offer.peer)
        let sink = Fan.Sink(stream, pipes: pipes, meter: meter, holdMax: offer.holdMax)
        // A slow one is waited for last, so only the time that it alone costs is held against it.
        receivers.insert(
          Receiver(offer: offer, meter: meter, sink: sink),
          at: peers.health.state(of: offer.peer) == .healthy ? 0 : receivers.count
        )
      case .full: fullCount += 1
      case .absent: continue
      }
    }
    // Also without any that is full there may be fewer than that: owners that were given up are not asked.
    guard fullCount == 0 || owners.count - fullCount >= countMin else {
      throw .refused(
        Failure(
          .diskFull, "\(request.subject): no space: the disks of most of its owners are full",
          outcome: WriteOutcome.none))
    }
    return receivers
  }

  private func readiness(for offers: [SlowPeers.Offer], _ request: ValueRequest, countMin: Int) async -> [Readiness] {
    var answers = OwnerAnswers<Readiness>(peers.slow, backgroundTasks)
    for offer in offers {
      answers.ask(offer.peer, extraPatience: offer.extraPatience) {
        let began = Instant.now
        defer {
          // An owner that is this late gets no bytes that could be timed. One that is quick has not shown yet how it takes them.
          let waited = Instant.now.since(began)
          if waited >= WaitMeter.pieceWait { peers.slow.note(.upload, of: offer.peer, waited: waited) }
        }
        do throws(ExchangeError) { return .waiting(offer, Handoff(try await ask(offer.peer, request))) } catch {
          if case .refused(let failure) = error, failure.kind == .diskFull { return .full }
          return .absent
        }
      }
    }
    return await answers.gather(countMin, where: \.isWaiting)
  }

  /// A connection to an owner that waits for the request's body.
  func ask(_ peer: Peer, _ request: ValueRequest) async throws(ExchangeError) -> PeerConnection {
    let link = link(to: peer, request)
    var connection = try await link.connect(isRepeatable: true)
    connection.answerTimeout = cluster.limits.connectTimeout
    var options = RequestOptions()
    options.blob = BlobRequest(.stage(request.staging ?? .init()), upload)
    (options.fields, options.wantedDigests) = (request.options.fields, request.options.wantedDigests)
    (options.isComposed, options.roomBytes) = (request.options.isComposed, request.options.roomBytes)
    var asked = ValueRequest(.put, request.key)
    (asked.body, asked.valueBytes, asked.options) = (request.body, request.valueBytes, options)
    let answer = try await link.ask(
      PeerProtocol.head(asked, to: peer, mark: cluster.topology.relayMark), &connection)
    guard answer.status == 100 else {
      let kind: Failure.Kind = answer.status == Failure.Kind.diskFull.rawValue ? .diskFull : .unavailable
      throw .refused(Failure(kind, "\(request.subject): \(peer) does not take the bytes"))
    }
    return connection
  }

  /// Moves the client's value to those receivers and, by `store`, to this node's disk. `pace` is that of a fan. `digests` is called
  /// after the last byte, and returns those that the receivers are to keep.
  func run(
    _ body: inout BodyReader, from stream: inout Stream, to receivers: [Receiver], _ request: ValueRequest,
    store: (RawSpan) -> Failure?, pace: (Int) async -> Void, digests: (BodyReader) async -> String?
  ) async throws(ExchangeError) {
    var failure: Failure?
    var fan = Fan(
      to: receivers.map(\.sink), pipes: pipes, framesChunks: PeerProtocol.bodyFraming(request) == .chunked,
      countMin: min(countMin, receivers.count), lagMax: Self.lagMax)
    if case .length(let byteCount) = request.body { fan.bodyBytes = byteCount }
    do throws(Fan.Failure) {
      let byteCount = try await fan.run(&body, from: &stream) { bytes in
        failure = store(bytes)
        return failure == nil
      } pace: {
        await pace($0)
      }
      try await fan.end(after: byteCount, trailers: await digests(body).map { [ValueFields.digestName: $0] } ?? [:])
    } catch {
      switch error {
      case .source(let error): throw ExchangeError(error, receiving: request.subject)
      case .stopped: throw .refused(failure ?? Failure(.storeFailed, "\(request.subject): the store takes no more"))
      case .tooFew:
        let taking = receivers.filter { !$0.sink.isLeftOut }.map(\.offer.peer)
        let missing = owners.filter { !taking.contains($0) }.map(\.name).sorted().joined(separator: ", ")
        throw .refused(
          Failure(
            .unavailable, "\(request.subject): too few of its owners take the value (not \(missing)); nothing was done",
            outcome: WriteOutcome.none))
      }
    }
  }

  /// Hears from the receivers that the bytes are all there, from each within so long.
  func finish(_ receivers: [Receiver], _ request: ValueRequest) async {
    var answers = OwnerAnswers<Bool>(peers.slow, backgroundTasks, since: receivers.first?.began ?? .now)
    let longestWait = receivers.map(\.meter.total).max() ?? .zero
    for receiver in receivers {
      let (offer, meter) = (receiver.offer, receiver.meter)
      guard !receiver.sink.isLeftOut else {
        offer.noteLeftOut()
        continue
      }
      // One that has gone at another's pace has not shown its own.
      let isHeldBack = longestWait - meter.total > WaitMeter.pieceWait
      let stream = Handoff(receiver.sink.release())
      answers.ask(offer.peer) {
        let began = Instant.now
        let isStored = await end(stream.take(), offer.peer, request)
        meter.waited(Instant.now.since(began))
        if !isStored { offer.noteLeftOut() } else if !isHeldBack { meter.finish() }
        return isStored
      }
    }
    _ = await answers.gather(countMin) { $0 }
  }

  /// An owner that does not say so in time is asked to accept the value all the same, and says then what it lacks.
  private func end(_ stream: consuming Stream, _ peer: Peer, _ request: ValueRequest) async -> Bool {
    let link = link(to: peer, request)
    var connection = PeerConnection(
      stream, isReused: true, acknowledgementTimeout: cluster.limits.connectTimeout, signing: peers.signing(for: peer))
    connection.bePatient()
    connection.answerTimeout = Self.lagMax
    do throws(PeerError) {
      let head = try await connection.receiveHead()
      guard case .stored? = try await connection.response(head, to: ValueRequest(.put, request.key), peer) as Response?
      else { return false }
    } catch {
      link.count(error.kind)
      return false
    }
    link.release(connection)
    return true
  }

  /// Has all owners throw the bytes away, in the background. An owner that does not hear of it does so later by itself.
  func takeBack(_ request: ValueRequest) {
    _ = backgroundTasks.take(about: nil) {
      await withDiscardingTaskGroup { group in
        for peer in owners { group.addTask { await takeBack(request, from: peer) } }
      }
    }
  }

  func takeBack(_ request: ValueRequest, from peer: Peer) async {
    let asked = ValueRequest(.discard, blob: upload, of: request.key)
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject, isLook: true)
    let head = PeerProtocol.head(asked, to: peer, mark: cluster.topology.relayMark)
    do throws(ExchangeError) { _ = try await link.text(head, bytesMax: 0) } catch { return }
  }

  func link(to peer: Peer, _ request: ValueRequest) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject)
  }
}
