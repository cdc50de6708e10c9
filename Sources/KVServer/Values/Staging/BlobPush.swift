import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// Sends the bytes of a write from the coordinator to the key's other owners, and asks them to discard the bytes if the
/// write does not need them. Coordinators send blobs in no other way.
///
/// An owner that cannot receive the bytes is skipped and fetches them later. The same applies to an owner that is much
/// slower than the majority (`SlowPeers`).
final class BlobPush: Sendable {
  struct State {
    /// The owners that were offered the bytes, whether or not they accepted them.
    var offered: [Peer]
    var isDiscarded = false
  }

  let peers: PeerClient
  let pipes: PipePool
  let backgroundTasks: BackgroundTasks
  let blob: BlobID
  /// The other owners at the time of the upload.
  let owners: [Peer]
  /// The minimum number of `owners` that must receive the bytes for the write to continue.
  let countMin: Int
  let state: Mutex<State>
  private let current: CurrentCluster

  var cluster: Cluster { current.value }

  init(
    _ blob: BlobID, to owners: [Peer], countMin: Int, _ relay: Relay, _ backgroundTasks: BackgroundTasks,
    _ current: CurrentCluster
  ) {
    (peers, pipes, self.backgroundTasks, self.current) = (relay.peers, relay.pipes, backgroundTasks, current)
    (self.blob, self.owners, self.countMin) = (blob, owners, countMin)
    state = Mutex(State(offered: owners))
  }

  /// Returns a meter for the coordinator's own copy, if it is stored on one of `Disks=`. No other host times that disk
  /// as long as clients use only this host.
  func localDiskMeter() -> WaitMeter? {
    let topology = cluster.topology
    guard let disk = topology.peer(named: topology.nodeName), disk.diskNumber > 0 else { return nil }
    // If all owners are disks of this host, `Relay.call` times the whole write.
    if owners.allSatisfy(peers.isLocal) { return nil }
    let meter = peers.slow.meter(.relayedWrite, of: disk)
    // Samples are held back, because the final sync covers all of the bytes.
    meter.holdReports(true)
    return meter
  }

  /// An owner's response to the offer of a blob.
  private enum Readiness: Sendable {
    case waiting(SlowPeers.UploadReservation, Handoff<PeerConnection>)
    case full
    case absent

    var isWaiting: Bool { if case .waiting = self { true } else { false } }
  }

  /// Offers the blob to all owners concurrently, and returns a transfer to those that accept, or nil if none does.
  /// Fails if so many are full that no majority could store the value.
  func begin(_ request: ValueRequest) async throws(ExchangeError) -> BlobTransfer? {
    let chained = chainedOwners(of: request)
    let waiting = try await waitingOwners(for: request, chained)
    return waiting.isEmpty
      ? nil : await BlobTransfer(self, stagingRequest(request, isChained: false), to: waiting, chained)
  }

  /// Checks the owners' free space like `begin`, without sending any bytes.
  func checkFreeSpace(for request: ValueRequest) async throws(ExchangeError) {
    _ = try await waitingOwners(for: request, [])
  }

  private func waitingOwners(for request: ValueRequest, _ chained: [Peer]) async throws(ExchangeError)
    -> [(SlowPeers.UploadReservation, Handoff<PeerConnection>)]
  {
    let offers = owners.compactMap { peers.slow.reserveUpload(to: $0) }
    var answers = await readiness(for: offers, request, chained, countMin: countMin)
    let lackingCount = countMin - answers.count(where: \.isWaiting)
    if lackingCount > 0 {
      let busy = owners.filter { owner in !offers.contains { $0.peer == owner } }
      let needed = busy.compactMap { peers.slow.reserveUpload(to: $0, isNeeded: true) }
      answers += await readiness(for: needed, request, chained, countMin: lackingCount)
    }
    let fullCount = answers.count { if case .full = $0 { true } else { false } }
    // There may be fewer than `countMin` owners even if none is full, because owners that were given up are not asked.
    guard fullCount == 0 || owners.count - fullCount >= countMin else {
      throw .refused(
        Failure(
          .diskFull, "\(request.subject): no space: the disks of most of its owners are full",
          outcome: WriteOutcome.none))
    }
    return answers.compactMap {
      if case .waiting(let offer, let connection) = $0 { (offer, connection) } else { nil }
    }
  }

  /// Returns the owners that are to form a `Chain`, in chain order. Slow owners are excluded because they would delay
  /// it, and local disks because they use none of this host's bandwidth.
  private func chainedOwners(of request: ValueRequest) -> [Peer] {
    guard request.valueBytes ?? .max >= Geometry.chainedBytesMin else { return [] }
    // Only the first owner of a chain is timed throughout, so the order is random.
    let fit = owners.filter {
      !peers.isLocal($0) && peers.watch.has(.chains, $0) && peers.health.state(of: $0) == .healthy
    }
    .shuffled()
    let zone = cluster.topology.peer(named: cluster.topology.hostName)?.zone
    return fit.count > 1 ? fit.filter { $0.zone == zone } + fit.filter { $0.zone != zone } : []
  }

  /// Returns the staging request for an owner that receives the bytes while they arrive here.
  private func stagingRequest(_ request: ValueRequest, isChained: Bool) -> ValueRequest {
    var (request, staging) = (request, BlobRequest.Staging())
    (staging.hasDigestTrailer, staging.isChained) = (!request.options.wantedDigests.isEmpty, isChained)
    request.options.peerOperation = .blob(BlobRequest(.stage(staging), blob))
    return request
  }

  private func readiness(
    for offers: [SlowPeers.UploadReservation], _ request: ValueRequest, _ chained: [Peer], countMin: Int
  ) async
    -> [Readiness]
  {
    var answers = OwnerResponses<Readiness>(peers.slow, backgroundTasks)
    for offer in offers {
      let request = stagingRequest(request, isChained: chained.contains(offer.peer))
      answers.ask(offer.peer, extraPatience: offer.extraPatience) { [self] in
        let began = Instant.now
        defer {
          // An owner that responds this late gets no bytes that could be timed, so its delay is recorded. A quick
          // response says nothing yet about its transfer speed.
          let waited = Instant.now.since(began)
          if waited >= WaitMeter.waitPerSample { peers.slow.note(.upload, of: offer.peer, waited: waited) }
        }
        do throws(ExchangeError) { return .waiting(offer, Handoff(try await ask(offer.peer, request))) } catch {
          if case .refused(let failure) = error, failure.kind == .diskFull { return .full }
          return .absent
        }
      }
    }
    return await answers.gather { $0.count(where: \.isWaiting) >= countMin }
  }

  /// Sends the staging request's head to an owner, and returns the connection once the owner is ready for the body.
  func ask(_ peer: Peer, _ request: ValueRequest) async throws(ExchangeError) -> PeerConnection {
    let link = link(to: peer, request)
    var connection = try await link.connect(isRepeatable: true)
    connection.answerTimeout = cluster.limits.connectTimeout
    var options = RequestOptions()
    let action = request.options.isComposed ? BlobRequest.Action.compose : .stage(request.staging ?? .init())
    (options.peerOperation, options.requiredFreeBytes) = (
      .blob(BlobRequest(action, blob)), request.options.requiredFreeBytes
    )
    (options.fields, options.wantedDigests) = (request.options.fields, request.options.wantedDigests)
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

  /// Asks all owners in the background to discard the bytes. An owner that misses the request removes them later by
  /// itself.
  func discard(_ request: ValueRequest) {
    let offered = state.withLock { exchange(&$0.isDiscarded, with: true) ? [] : $0.offered }
    if offered.isEmpty { return }
    _ = backgroundTasks.submit(about: nil) {
      await withDiscardingTaskGroup { group in
        for peer in offered { group.addTask { await self.discard(request, from: peer) } }
      }
    }
  }

  func discard(_ request: ValueRequest, from peer: Peer) async {
    let asked = ValueRequest(.discard, blob: blob, of: request.key)
    let link = PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject, isBackground: true)
    let head = PeerProtocol.head(asked, to: peer, mark: cluster.topology.relayMark)
    do throws(ExchangeError) { _ = try await link.text(head, bytesMax: 0) } catch { return }
  }

  func link(to peer: Peer, _ request: ValueRequest) -> PeerLink {
    PeerLink(peers: peers, peer: peer, limits: cluster.limits, subject: request.subject)
  }
}
