import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Coordinates requests for keys that several hosts own, and writes of keys with versions. A host that does not own the
/// key coordinates only streamed and composed values and the deletion of internal records, and relays other requests to
/// the first owner that responds.
///
/// A GET reads from a majority of the owners, once for all concurrent readers of the key (`ReadCoalescer`), and sends
/// the value from this node or from the next owner that has it. If that transfer fails, another owner sends the rest
/// (`Failover`).
///
/// A PUT:
/// 1. The bytes are streamed to all owners as they arrive, under a blob ID (`BlobTransfer`), usually along a chain.
///    They wait in `staging/`. Small values travel with the vote requests instead.
/// 2. If the key has gained other owners meanwhile, they are sent the bytes too, even by a disk that has left the
///    layout.
/// 3. The first owner that responds coordinates the vote (`Writes`). An owner that still lacks the bytes fetches them
///    (`UploadFetches`) while the key is read and written.
/// 4. Once a majority has accepted, the client gets its response, and slower owners finish in the background
///    (`BackgroundTasks`).
struct ReplicatedValues: Sendable {
  /// The maximum size of a value that is received into memory. It is no larger than a connection's buffer for heads.
  private static let sentBytesMax = 16 << 10

  let local: LocalValues
  let coordinator: Coordinator
  let writes: Writes
  let current: CurrentCluster
  let reports: PeerReports
  /// Forwards requests for values that this node lacks to other owners.
  let relay: Relay
  let windows: UploadWindows

  /// Executes a request as its coordinator.
  nonisolated(nonsending) func serve(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    switch request.operation {
    case .get, .head: return .done(try await get(request, cluster, &body))
    case .put: return try await put(request, cluster, &body)
    case .delete: return .done(try await delete(request))
    }
  }

  /// Returns whether this node coordinates a write although it owns no copy. Otherwise it relays the request to an
  /// owner, and the request fails if that owner does.
  func coordinates(_ request: ValueRequest, _ cluster: Cluster) -> Bool {
    // An upload ends with the deletion of its records, which have reserved keys.
    let deletesRecord = request.operation == .delete && request.key.isReserved && !request.key.isOldVersion
    return (deletesRecord || stagingView(of: request, cluster) != nil) && cluster.topology.layout?.isReplicated == true
  }

  /// Returns the key's voters if each of them is to stage the value before the vote. Returns nil if the key has only
  /// one, or if the value is small enough to travel with the vote request.
  private func stagingView(of request: ValueRequest, _ cluster: Cluster) -> View? {
    guard request.operation == .put, request.storedBytes ?? .max > SmallContent.bytesMax,
      let view = cluster.topology.layout?.view(of: request.key.slot), view.voters.count > 1
    else { return nil }
    return view
  }

  nonisolated(nonsending) private func put(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    try await checkEarly(request, cluster)
    if let view = stagingView(of: request, cluster) {
      let blob = try await newBlobID(request)
      if request.options.isComposed { return .done(try await putComposed(request, as: blob, to: view, &body)) }
      return try await putStreamed(request, as: blob, to: view, &body)
    }
    if let answer = try await putElsewhere(request, cluster, &body) { return .done(answer) }
    return try await putOnThisDisk(request, cluster, &body)
  }

  /// Stores a value that is small, or that has versions and no other owner.
  nonisolated(nonsending) private func putOnThisDisk(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    let upload = try await newBlobID(request)
    if let byteCount = request.storedBytes, byteCount <= Self.sentBytesMax {
      let (received, content) = try await local.receiveToSend(request, cluster.limits, as: upload, &body)
      return .done(try await decidePut(request, received, content, isStaged: false, telling: body))
    }
    let lease = StagingLease(upload, in: local.store)
    defer { withExtendedLifetime(lease) {} }
    let (received, first) = try await local.store.runIncomingTransfer(from: request.origin) {
      () async throws(ExchangeError) -> (ReceivedValue, FirstFile?) in
      if request.options.isComposed {
        return (try await local.composeToSeal(request, cluster.limits, as: upload, &body), nil)
      }
      let partBytes = body.limitToOneFile(in: local.space)
      defer { body.reader.resume() }
      let received = try await local.receiveToSeal(request, cluster.limits, as: upload, &body)
      guard body.reader.isPaused else { return (received, nil) }
      return (received, try await local.takeFirstFile(received, of: request, partBytes: partBytes))
    }
    guard let first else { return .done(try await finishPut(request, received, telling: body)) }
    return .outgrown(first)
  }

  /// Relays the PUT to another owner if this node's disk cannot take the value; the local copy is made later, when the
  /// disk can. Returns nil if the disk has enough free space.
  nonisolated(nonsending) private func putElsewhere(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    let refusal: Failure
    do throws(StoreError) {
      try await local.store.freeSpace.checkCapacity(
        for: max(request.storedBytes ?? 0, request.options.requiredFreeBytes ?? 0), of: request.key)
      return nil
    } catch {
      refusal = error.failure(request.operation, request.key)
    }
    // The node that relayed the request tries the next owner itself.
    guard request.relayMark == nil, cluster.topology.layout?.isReplicated == true,
      let answer = try await ask(otherOwners(of: request, cluster), request, cluster, &body)
    else { throw .refused(refusal) }
    return answer
  }

  func otherOwners(of request: ValueRequest, _ cluster: Cluster) -> [Peer] {
    guard let layout = cluster.topology.layout else { return [] }
    return layout.view(of: request.key.slot).voters.filter { $0 != cluster.topology.ownMember }
      .compactMap(cluster.topology.peer(of:))
  }

  /// Returns an ID with this disk's next counter. A random counter, far above those, is used if this host is outside
  /// the layout, or if this disk would have to record the counter first although the write does not need the disk.
  nonisolated(nonsending) func newBlobID(_ request: ValueRequest) async throws(ExchangeError) -> BlobID {
    let topology = current.value.topology
    let ballot: Ballot?
    if topology.ownMember == nil {
      ballot = nil
    } else if topology.layout?.isReplicated == true {
      ballot = local.store.votes.nextSoleOwnerBallotWithoutIO()
    } else {
      do throws(SystemError) { ballot = try await local.store.nextSoleOwnerBallot() } catch {
        throw .refused(StoreError.failed(error).failure(request.operation, request.key).withNothingWritten)
      }
    }
    if let ballot { return BlobID(member: ballot.member, counter: ballot.counter) }
    return BlobID(member: topology.ownMember ?? Member(0), counter: .random(in: 1 << 62..<1 << 63))
  }

  func push(as blob: BlobID) -> BlobPush { BlobPush(blob, relay.peers, coordinator.backgroundTasks, current) }

  /// Returns those of these owners that are still voters of the key, in the same order.
  func voters(among peers: [Peer], of key: Key) -> [Member] {
    let topology = current.value.topology
    let voters = topology.layout?.view(of: key.slot).voters ?? []
    return peers.compactMap { peer in voters.first { topology.peer(of: $0) == peer } }
  }

  /// Refuses a PUT whose condition fails already, before its bytes are sent.
  nonisolated(nonsending) private func checkEarly(_ request: ValueRequest, _ cluster: Cluster)
    async throws(ExchangeError)
  {
    guard !request.preconditions.isEmpty else { return }
    let held = try await chosen(request, cluster)?.held
    let present = held?.registerValue.kind == .value ? held?.registerValue : nil
    // A retry must not fail its precondition because of its own earlier attempt.
    if let token = request.token, present?.request == token { return }
    if !WriteCondition(request.preconditions, for: .put).holds(present) {
      throw .refused(StoreError.preconditionFailed.failure(request.operation, request.key))
    }
  }

  /// Runs the owners' vote on a sealed local value.
  func finishPut(_ request: ValueRequest, _ received: ReceivedValue, telling body: borrowing RequestBody)
    async throws(ExchangeError) -> Answer
  {
    let lease = StagingLease(received.registerValue.blob, in: local.store)
    defer { withExtendedLifetime(lease) {} }
    let content = try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await local.store.blobs.smallContent(of: received.registerValue, request.key)
    }
    return try await decidePut(request, received, content, isStaged: true, telling: body)
  }

  nonisolated(nonsending) private func decidePut(
    _ request: ValueRequest, _ received: ReceivedValue, _ content: SmallContent?, isStaged: Bool,
    telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    let registerValue = received.registerValue
    let push = content == nil ? push(as: registerValue.blob) : nil
    let written: WriteResult
    do throws(ExchangeError) {
      written = try await write(registerValue, content, request) { cluster in
        guard var copies = push?.supply(request, byteCount: registerValue.valueBytes, from: local, cluster) else {
          return
        }
        var progress = InterimProgress(every: cluster.limits.idleTimeout / 3)
        // The value is stored even if the client has disconnected, as with any other PUT.
        _ = try? await copies.wait { () async throws(ExchangeError) in
          if request.relayMark != nil { try await progress.reportIfDue(body) }
        }
      }
    } catch {
      // If the write was or may have been chosen, this disk may still be accepting the blob, so it must be kept.
      if !error.hasUnknownOutcome {
        if isStaged { await local.store.blobs.dropUpload(registerValue.blob, of: request.key) }
        push?.discard(request)
      }
      throw error
    }
    if isStaged, !written.isNew || current.value.topology.ownMember == nil {
      await local.store.blobs.dropUpload(registerValue.blob, of: request.key)
    }
    if !written.isNew { push?.discard(request) }
    return written.answer(to: request, received)
  }

  nonisolated(nonsending) private func delete(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    let written = try await write(.deletion(try await newBlobID(request), Instant.wallNanoseconds), nil, request)
    return Answer(.deleted(request.key, existed: written.existed ?? true, marker: written.record))
  }

  /// The result of a successful write.
  struct WriteResult {
    /// Whether the key had a value before, or nil if that is unknown.
    let existed: Bool?
    /// Whether this attempt made the write, rather than an earlier one.
    var isNew = true
    var record: VersionRecord?

    /// Returns the response to the PUT that made this write.
    func answer(to request: ValueRequest, _ received: ReceivedValue) -> Answer {
      let value = received.registerValue
      let response = Response.stored(
        request.key, checksum: value.checksum, created: existed.map { !$0 }, digests: received.digests, version: record)
      return Answer(response, receivedBytes: value.valueBytes)
    }
  }

  /// Writes if the condition holds. A DELETE without a value changes nothing. `prepare` is called before each round.
  /// `holders` are the owners that have staged the bytes, unless only this node has.
  nonisolated(nonsending) func write(
    _ registerValue: RegisterValue, _ content: SmallContent?, _ request: ValueRequest, heldBy holders: [Member] = [],
    preparing prepare: (Cluster) async -> Void = { _ in }
  ) async throws(ExchangeError) -> WriteResult {
    // The terms also cause an owner that has no rules yet to fetch them.
    let terms = request.options.versionTerms
    let isPlain = terms == VersioningOptions() && !request.changesHistory(local.versionRules())
    let order = Writes.Command(
      key: request.key, registerValue: registerValue, content: content, preconditions: request.preconditions,
      change: isPlain ? nil : .write(terms), holders: holders)
    switch await writes.decide(order, preparing: prepare) {
    case .done(let existed): return WriteResult(existed: existed)
    case .versioned(let record, let isNew):
      return WriteResult(
        existed: isNew ? terms.updatesMetadataOnly || record.isMarker || !record.isCreation : nil, isNew: isNew,
        record: record)
    case .declined(.absent): throw .refused(Failure(.badRequest, "\(request.subject): old versions cannot be written"))
    case .declined(let refusal): throw .refused(Failure(refusal, about: request.subject))
    case .doneBefore: return WriteResult(existed: nil, isNew: false)
    case .refused(exists: false)
    where registerValue.kind == .deletion && WriteCondition(request.preconditions, for: .delete).holds(nil):
      return WriteResult(existed: false)
    case .idempotencyConflict:
      throw .refused(StoreError.idempotencyConflict.failure(request.operation, request.key))
    case .refused: throw .refused(StoreError.preconditionFailed.failure(request.operation, request.key))
    case .notWritten, .moved: throw .refused(unavailableFailure(request))
    case .unknown: throw .refused(unknownOutcomeFailure(request))
    case .ownersFull(let members, let mayBeWritten):
      throw .refused(fullOwnersFailure(request, members, mayBeWritten: mayBeWritten))
    }
  }
}
