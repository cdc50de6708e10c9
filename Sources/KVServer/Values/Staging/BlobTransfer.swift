import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire
import Synchronization

/// Streams a client's bytes to all owners of their key, including the disks of this host.
///
/// The request's task reads the client, and a `BlobSender` task serves each owner. They share an `UploadState`, which
/// makes the decisions. None of these tasks touches a disk, so the upload outlives the failure of any one of them.
final class BlobTransfer: Sendable {
  /// The interval at which timeouts, the owners' health and the layout are checked.
  static let reviewInterval = Duration.milliseconds(250)

  struct Shared {
    var upload: UploadState
    /// The senders, in the order of `upload.receivers`.
    var senders: [BlobSender] = []
    var spaces: [Int: DiskSpaceReport] = [:]
    /// The chain as it was formed, and the completion times of its owners.
    var chain: (links: [Int], times: ChainCompletionTimes)?
    var checksum: ValueChecksum?
    var failure: Failure?
    var isOver = false
  }

  let push: BlobPush
  let request: ValueRequest
  let shared: Mutex<Shared>
  /// Signalled when the request's task may be able to continue.
  let progress = Event()
  /// Ends the wait for the client if the upload fails.
  let clientInterrupter = Interrupter()
  let began = Instant.now
  /// The thread of the request's task. The senders share it, so that the bytes stay in one processor's cache.
  private let executor = IOExecutor.current
  private let ended = Interrupter()

  /// Offers the blob to the owners. The caller must call `close` in the end.
  init(_ push: BlobPush, _ request: ValueRequest, _ view: View) {
    (self.push, self.request) = (push, request)
    shared = Mutex(Shared(upload: UploadState(view)))
    adoptOwners()
    spawn { [self] in
      while await IOExecutor.current.wait(until: .after(Self.reviewInterval * 2), by: ended) == .timedOut { review() }
    }
  }

  /// Ends the transfer. Owners that have been sent all bytes may still store them.
  func close() {
    shared.withLock { $0.isOver = true }
    change { $0.close() }
    ended.interrupt()
  }

  var isOver: Bool { shared.withLock { $0.isOver } }
  var checksum: ValueChecksum? { shared.withLock { $0.checksum } }
  var senders: [BlobSender] { shared.withLock { $0.senders } }

  func read<Value: Sendable>(_ read: (UploadState) -> Value) -> Value { shared.withLock { read($0.upload) } }

  /// Changes the state. If that concerns the other tasks, they are woken.
  func change(_ edit: (inout UploadState) -> Void) {
    let (senders, isDissolved) = shared.withLock { shared in
      let hadChain = !shared.upload.chain.isEmpty
      edit(&shared.upload)
      return (shared.senders, hadChain && shared.upload.chain.isEmpty ? shared.chain?.links : nil)
    }
    for index in isDissolved ?? [] { senders[index].meter.holdReports(false) }
    for sender in senders { sender.wake() }
    progress.signal()
  }

  // MARK: Supervision

  /// Applies the rules that depend on time, on the owners' health and on the layout.
  func review() {
    adoptOwners()
    let (peers, limits, now) = (push.peers, push.cluster.limits, Instant.now)
    let (senders, links) = shared.withLock { ($0.senders, $0.upload.chain) }
    let health = senders.map { peers.health.state(of: $0.peer) }
    change { upload in
      guard upload.receivers.count == health.count else { return }
      upload.review(health: health, limits, at: now) {
        peers.slow.isMuchSlower(.upload, $0, beside: links.map { senders[$0].peer })
      }
    }
    let hasFailed = shared.withLock {
      $0.failure = $0.failure ?? $0.upload.failure(about: request.subject, grace: limits.connectTimeout * 2, at: now)
      return $0.failure != nil
    }
    guard hasFailed else { return }
    clientInterrupter.interrupt()
    progress.signal()
  }

  /// Starts a sender for each voter of the key that has none yet.
  private func adoptOwners() {
    let topology = push.cluster.topology
    guard let view = topology.layout?.view(of: request.key.slot) else { return }
    let voters = view.voters.compactMap { member in topology.peer(of: member).map { (peer: $0, member: member) } }
    let isAllLocal = voters.allSatisfy { push.peers.isLocal($0.peer) }
    let added: [BlobSender] = shared.withLock { shared in
      if shared.isOver { return [] }
      let indices = shared.upload.adopt(view, voters.map { ($0.peer.name, $0.member) }, at: .now)
      let peers = voters.map(\.peer).filter { peer in !shared.senders.contains { $0.peer.name == peer.name } }
      shared.senders += zip(indices, peers).map { BlobSender($1, index: $0, meter(of: $1, isAllLocal: isAllLocal)) }
      return Array(shared.senders[indices])
    }
    for sender in added {
      push.noteOffer(to: sender.peer)
      spawn { [self] in await sender.run(for: self) }
    }
  }

  private func spawn(_ job: @escaping BackgroundTasks.Job) {
    let isStarted = push.backgroundTasks.spawn { [executor] in
      await withTaskExecutorPreference(executor) { await job() }
    }
    guard !isStarted else { return }
    let failure = Failure(.unavailable, "\(request.subject): the node is stopping; nothing was done")
    shared.withLock { $0.failure = failure.withNothingWritten }
  }

  // MARK: The senders' side

  /// Returns the reservation for an offer to an owner, or nil if no offer should be made now. An owner that is slow or
  /// silent gets a second offer only if the upload needs it.
  func reserve(for index: Int, _ peer: Peer, isFirst: Bool) -> SlowPeers.UploadReservation? {
    let (mayJoin, isNeeded) = read { ($0.mayJoin(index), $0.lacksQuorum) }
    let isWanted = isNeeded || isFirst || [.healthy, .failing].contains(push.peers.health.state(of: peer))
    let offer = mayJoin && isWanted ? push.peers.slow.reserveUpload(to: peer, isNeeded: isNeeded) : nil
    if isFirst { change { $0.receivers[index].phase = offer != nil ? .offered : mayJoin ? .spared : .out } }
    return offer
  }

  /// Returns the request that asks an owner to stage the blob. The owner must have space for the bytes so far.
  func stagingRequest() -> ValueRequest {
    var (request, staging) = (request, BlobRequest.Staging())
    (staging.hasDigestTrailer, staging.isChained) = (!request.options.wantedDigests.isEmpty, true)
    request.options.peerOperation = .blob(BlobRequest(.stage(staging), push.blob))
    // With a stated length, an owner would confirm the blob before the coordinator has checked it and ended the body.
    request.body = .chunked
    if request.valueBytes == nil, case let byteCount = read({ $0.window.end }), byteCount > 0 {
      request.options.requiredFreeBytes = max(byteCount, request.options.requiredFreeBytes ?? 0)
    }
    return request
  }

  func noteSpace(_ space: DiskSpaceReport?, of index: Int) { shared.withLock { $0.spaces[index] = space } }

  /// Records that an owner has accepted an offer. Returns false if the transfer has ended meanwhile.
  func join(_ index: Int) -> Bool {
    change { $0.join(index, at: .now) }
    return !isOver
  }

  func nextStep(for index: Int) -> UploadState.Step { shared.withLock { $0.upload.nextStep(for: index, at: .now) } }

  /// Records an owner's progress, which concerns only the request's task.
  func advance(_ record: (inout UploadState) -> Void) {
    shared.withLock { record(&$0.upload) }
    progress.signal()
  }
}
