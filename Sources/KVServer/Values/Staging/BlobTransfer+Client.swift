import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire
import Synchronization

/// The memory for the windows of all uploads that this node coordinates, which they share equally.
final class UploadWindows: Sendable {
  private static let bytesMin = 128 << 10
  private static let totalBytes = 64 << 20

  fileprivate let uploadCount = Atomic(0)

  fileprivate var bytesEach: Int {
    min(max(Self.totalBytes / max(uploadCount.load(ordering: .relaxed), 1), Self.bytesMin), Geometry.uploadWindowBytes)
  }
}

/// The steps that the request's own task takes, in this order.
extension BlobTransfer {
  private static let pieceBytesMax = 256 << 10

  /// Waits for the owners' responses to the offers, and starts the upload with those that have accepted. Fails if none
  /// has, or if too many have refused for good.
  func start() async throws(ExchangeError) {
    try await wait { $0.isQuorum(\.isLive) || !$0.hasVoter(in: .offered, .spared) }
    await awaitStragglers(in: [.offered], atMost: push.cluster.limits.connectTimeout)
    let (links, senders) = (chainedOwners(), senders)
    if links.count > 1 {
      for index in links { senders[index].meter.holdReports(true) }
      shared.withLock { $0.chain = (links, ChainCompletionTimes(first: senders[links[0]].meter)) }
    }
    change { upload in upload.start(chain: links.filter { upload.receivers[$0].isLive }) }
    review()
    try checkNotFailed()
  }

  /// Returns the owners that are to form a chain, in order. Slow owners are excluded because they would delay it, and
  /// local disks because they use none of this host's bandwidth.
  private func chainedOwners() -> [Int] {
    guard request.valueBytes ?? .max >= Geometry.chainedBytesMin else { return [] }
    let (receivers, peers) = shared.withLock { ($0.upload.receivers, $0.senders.map(\.peer)) }
    // Only the first owner of a chain is timed throughout, so the order is random.
    let fit = receivers.indices.filter {
      receivers[$0].isLive && !push.peers.isLocal(peers[$0])
        && push.peers.health.state(of: peers[$0]) == .healthy
    }
    .shuffled()
    let topology = push.cluster.topology
    let zone = topology.peer(named: topology.hostName)?.zone
    return fit.filter { peers[$0].zone == zone } + fit.filter { peers[$0].zone != zone }
  }

  /// The space that a quorum of the owners has at least, as far as they have reported it.
  var quorumSpace: DiskSpaceReport? {
    shared.withLock { shared in
      shared.spaces.sorted { ($0.value.availableBytes, $0.key) > ($1.value.availableBytes, $1.key) }
        .prefix(shared.upload.view.quorumCount).last?.value
    }
  }

  /// Reads the client's value into the window, and checks it. Returns the fields to store with it.
  func receive(_ body: inout RequestBody, _ size: ValueSizeCheck, _ windows: UploadWindows, _ threads: DigestThreads)
    async throws(ExchangeError) -> (byteCount: Int, checksum: ValueChecksum, fields: ValueFields)
  {
    windows.uploadCount.add(1, ordering: .relaxed)
    defer { windows.uploadCount.subtract(1, ordering: .relaxed) }
    try await body.sendContinue()
    let digests = ArrivingDigests(
      request, of: .memory { offset in self.read { $0.window.bytes(from: offset) } }, on: threads)
    let checksum = Checksum()
    var byteCount = 0
    while !body.reader.isComplete {
      let (bytesMax, hashedByteCount) = (windows.bytesEach, digests.hashedByteCount)
      shared.withLock { ($0.upload.bytesMax, $0.upload.hashedByteCount) = (bytesMax, hashedByteCount) }
      try await awaitSpace()
      let piece = try await nextPiece(of: &body, bytesMax: min(bytesMax / 4, Self.pieceBytesMax))
      if piece.isEmpty { continue }
      byteCount += piece.count
      try mappingFailures { () throws(Failure) in try size.check(byteCount) }
      piece.withBytes { checksum.update($0) }
      append(piece)
      await digests.advance(to: byteCount, leadBytes: bytesMax)
      await IOExecutor.pause()
    }
    let fields = try await digests.fields(after: byteCount, of: body.reader, size).get()
    let value = checksum.value
    shared.withLock { $0.checksum = value }
    change { $0.trailers = fields.digests.map { [ValueFields.digestName: $0] } ?? [:] }
    return (byteCount, value, fields)
  }

  nonisolated(nonsending) private func nextPiece(of body: inout RequestBody, bytesMax: Int) async throws(ExchangeError)
    -> [UInt8]
  {
    do throws(ExchangeError) {
      return try await body.receivePiece(about: request, bytesMax: bytesMax, by: clientInterrupter)
    } catch {
      try checkNotFailed()
      throw error
    }
  }

  private func append(_ piece: [UInt8]) {
    let direct = shared.withLock { shared in
      shared.upload.append(piece, at: .now)
      shared.upload.releaseBytes()
      return zip(shared.senders, shared.upload.receivers).filter { $0.1.phase == .direct }.map(\.0)
    }
    for sender in direct { sender.wake() }
  }

  /// Waits until the window has space. An owner that delays the others meanwhile is charged with that time.
  nonisolated(nonsending) private func awaitSpace() async throws(ExchangeError) {
    while !read(\.hasSpace) {
      try checkNotFailed()
      let (waitBegan, laggard) = (Instant.now, read(\.laggard))
      let held = laggard.map { index in read { $0.receivers[index].lag.held } } ?? .zero
      let tolerated = laggard.flatMap { senders[$0].offer?.toleratedDelay(after: waitBegan.since(began) - held) }
      let timeout = min(Self.reviewInterval, tolerated.map { max($0 - held, .zero) } ?? Self.reviewInterval)
      let hasChanged = await progress.wait(until: .after(timeout)) { read { $0.hasSpace || $0.laggard != laggard } }
      if let laggard {
        let (delay, elapsed) = (Instant.now.since(waitBegan), Instant.now.since(began))
        change { $0.charge(laggard, delay, elapsed: elapsed, tolerated: tolerated) }
      }
      if !hasChanged { review() }
    }
    try checkNotFailed()
  }

  /// Waits until a quorum of the key's current voters has stored the blob, or until no further voter is on its way to
  /// that. The other owners then get some extra time. `report` is called several times a second.
  func awaitCopies(report: () async -> Void) async throws(ExchangeError) {
    review()
    try await wait(report: report) { upload in
      let isSettled = !upload.hasVoter(in: .offered, .spared, .following, .direct, .sent)
      return upload.isQuorum { $0.phase == .stored } || isSettled && upload.liveVoterCount >= upload.neededCount ?? 0
    }
    // On a busy link, many bytes are still in socket buffers, and in a chain they must pass through several.
    let timeout = max(UploadState.lagMax, min(Instant.now.since(began) / 2, push.cluster.limits.connectTimeout))
    await awaitStragglers(in: [.following, .direct, .sent], atMost: timeout)
  }

  /// The owners that have stored the blob, from best to worst health, with this host's disks first.
  var holders: [Peer] {
    let stored = shared.withLock { zip($0.senders, $0.upload.receivers).filter { $0.1.phase == .stored }.map(\.0.peer) }
    return push.peers.health.order(stored)
  }

  private func wait(report: () async -> Void = {}, until isDone: (UploadState) -> Bool) async throws(ExchangeError) {
    while await !progress.wait(until: .after(Self.reviewInterval), for: { read(isDone) }) {
      review()
      try checkNotFailed()
      await report()
    }
  }

  /// Gives the voters in these phases extra time, in proportion to the time that the others have taken.
  nonisolated(nonsending) private func awaitStragglers(in phases: [UploadState.Phase], atMost timeout: Duration) async {
    let enoughAt = Instant.now
    func stragglers() -> [BlobSender] {
      shared.withLock { zip($0.senders, $0.upload.receivers).filter { $1.member != nil && phases.contains($1.phase) } }
        .map(\.0)
    }
    while case let rest = stragglers(), !rest.isEmpty {
      let due = push.peers.slow.deadline(
        for: rest.map { ($0.peer.name, $0.offer?.extraPatience ?? .zero) }, after: began...enoughAt)
      let deadline = min(due, enoughAt.advanced(by: timeout))
      guard await progress.wait(until: deadline, for: { stragglers().count != rest.count }) else { return }
    }
  }

  private func checkNotFailed() throws(ExchangeError) {
    if let failure = shared.withLock({ $0.failure }) { throw .refused(failure) }
    if Task.isCancelled { throw .broken(reason: "the node is stopping") }
  }
}
