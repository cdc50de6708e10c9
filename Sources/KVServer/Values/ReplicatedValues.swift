import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVReplica
import KVStore
import KVWire

/// Coordinates requests for keys that several hosts own, and writes of keys with versions. Hosts that do not own the key relay to the first owner that answers.
///
/// A GET asks as many owners as are needed for a majority, once for all clients that want the same (`ReadCoalescer`), and sends the value
/// from here or from the next owner that has it; if that breaks off, another owner sends the rest (`Failover`).
///
/// A PUT:
/// 1. The bytes go to all owners while they come, under an upload id (`BlobPush`), mostly along a `Chain`. They wait in `staging/`.
///    Small values go along with the votes instead.
/// 2. If the key has got other owners meanwhile, these are sent the bytes too, also by a disk that has left the layout.
/// 3. The first owner that answers has the owners vote (`Writes`). One that still lacks the bytes fetches them (`UploadFetches`) while the
///    key is read and written.
/// 4. A majority has accepted: the client gets its answer, and slower owners go on (`BackgroundTasks`).
struct ReplicatedValues: Sendable {
  /// Up to which size a value is kept in memory while it comes: no more than a connection's buffer for heads.
  private static let sentBytesMax = 16 << 10

  let own: LocalValues
  let coordinator: Coordinator
  let writes: Writes
  let current: CurrentCluster
  let reports: PeerReports
  /// What this node lacks is to be had from others.
  let relay: Relay

  /// Carries a request out.
  nonisolated(nonsending) func serve(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    switch request.operation {
    case .get, .head: return .done(try await get(request, cluster, &body))
    case .put: return try await put(request, cluster, &body)
    case .delete: return .done(try await delete(request))
    }
  }

  private func put(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> FileOutcome {
    try await checkEarly(request, cluster)
    if let answer = try await putElsewhere(request, cluster, &body) { return .done(answer) }
    let upload = try await newUpload(request)
    if let byteCount = request.storedBytes, byteCount <= Self.sentBytesMax {
      let (received, content) = try await own.receiveToSend(request, cluster.limits, as: upload, &body)
      return .done(try await decidePut(request, received, content, isStaged: false, telling: body))
    }
    own.store.staging.begin(upload)
    defer { own.store.staging.end(upload) }
    let push = push(of: request, as: upload, cluster)
    do throws(ExchangeError) {
      let (received, first) = try await own.store.receiving(from: request.origin) {
        () async throws(ExchangeError) -> (ReceivedValue, FirstFile?) in
        if request.options.isComposed {
          return (
            try await own.composeToSeal(request, cluster.limits, as: upload, push, { await find($0) }, &body), nil
          )
        }
        let partBytes = own.limitToOneFile(&body)
        defer { body.reader.resume() }
        let received = try await own.receiveToSeal(request, cluster.limits, as: upload, push, &body)
        guard body.reader.isPaused else { return (received, nil) }
        return (received, try await own.takeFirstFile(received, of: request, partBytes: partBytes))
      }
      guard let first else { return .done(try await finishPut(request, received, push, telling: body)) }
      push?.takeBack(request)
      return .outgrown(first)
    } catch {
      // No round needs the bytes any more. If the outcome is unknown, a round may still be at work: `UploadSweeper` removes them.
      if case .refused(let failure) = error, failure.outcome != .unknown { push?.takeBack(request) }
      throw error
    }
  }

  /// Brings the source of a part here that this disk lacks, from an owner that has it.
  private func find(_ part: Composition.Part) async -> Handoff<StoredValue>? {
    // Others may wait for the answer, who must not wait for this node's disk.
    let found = await withTaskExecutorPreference(coordinator.network) {
      try? await current.retryingIfStale(current.value) { cluster throws(ExchangeError) in
        try await chosen(ValueRequest(.get, part.key), cluster)
      }
    }
    guard let chosen = found, chosen.held.descriptor.checksum == part.checksum else { return nil }
    defer { coordinator.acceptors.missed.note(part.key) }
    let (cluster, descriptor) = (current.value, chosen.held.descriptor)
    for holder in chosen.holders {
      guard await coordinator.acceptors.fetch(descriptor, of: part.key, from: holder, cluster) else { continue }
      if let value = try? await own.store.blobs.takeUpload(descriptor.upload, of: part.key) { return value }
    }
    return nil
  }

  /// Has another owner take the value where this node's disk takes none: its copy is made when it does. Nil if it does.
  nonisolated(nonsending) private func putElsewhere(
    _ request: ValueRequest, _ cluster: Cluster, _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer? {
    do throws(StoreError) {
      try await own.store.freeSpace.checkRoom(
        for: max(request.storedBytes ?? 0, request.options.roomBytes ?? 0), of: request.key)
      return nil
    } catch {
      // The node that relayed it goes to the next owner by itself.
      guard request.relayed == nil, cluster.topology.layout?.hasCopies == true,
        let answer = try await ask(otherOwners(of: request, cluster), request, cluster, &body)
      else { throw .refused(error.failure(request.operation, request.key)) }
      return answer
    }
  }

  func otherOwners(of request: ValueRequest, _ cluster: Cluster) -> [Peer] {
    guard let layout = cluster.topology.layout else { return [] }
    return layout.view(of: request.key.slot).voters.filter { $0 != cluster.topology.ownMember }
      .compactMap(cluster.topology.peer(of:))
  }

  nonisolated(nonsending) func newUpload(_ request: ValueRequest) async throws(ExchangeError) -> VersionID {
    do throws(SystemError) {
      let stamp = try await own.store.stamp()
      return VersionID(member: stamp.member, counter: stamp.counter)
    } catch {
      // Nothing was done, so the host that has relayed the request may ask the next owner.
      throw .refused(StoreError.failed(error).failure(request.operation, request.key).withNothingWritten)
    }
  }

  /// How the bytes get to the other owners; nil if there are none, or the bytes are so few that they go along with the question.
  private func push(of request: ValueRequest, as upload: VersionID, _ cluster: Cluster) -> BlobPush? {
    if let byteCount = request.storedBytes, byteCount <= SmallContent.bytesMax { return nil }
    guard let layout = cluster.topology.layout, layout.view(of: request.key.slot).voters.count > 1 else { return nil }
    let countMin = layout.view(of: request.key.slot).owners.count / 2
    return push(as: upload, to: otherOwners(of: request, cluster), countMin: countMin)
  }

  private func push(as upload: VersionID, to owners: [Peer], countMin: Int) -> BlobPush {
    BlobPush(upload, to: owners, countMin: countMin, relay, coordinator.backgroundTasks, current)
  }

  /// Refuses a PUT whose condition fails already, before its bytes are sent.
  nonisolated(nonsending) private func checkEarly(_ request: ValueRequest, _ cluster: Cluster)
    async throws(ExchangeError)
  {
    guard !request.preconditions.isEmpty else { return }
    let held = try await chosen(request, cluster)?.held
    let present = held?.descriptor.kind == .value ? held?.descriptor : nil
    // Its own earlier attempt holds nothing against it.
    if let token = request.token, present?.request == token { return }
    if !WriteCondition(request.preconditions, for: .put).holds(present) {
      throw .refused(StoreError.preconditionFailed.failure(request.operation, request.key))
    }
  }

  /// Has the owners decide about a value whose bytes are here, and which `push` has offered to other owners.
  func finishPut(
    _ request: ValueRequest, _ received: ReceivedValue, _ push: BlobPush? = nil,
    telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    own.store.staging.begin(received.descriptor.upload)
    defer { own.store.staging.end(received.descriptor.upload) }
    let content = try await mappingStoreErrors(request) { () async throws(StoreError) in
      try await own.store.blobs.smallContent(of: received.descriptor, request.key)
    }
    return try await decidePut(request, received, content, isStaged: true, push, telling: body)
  }

  nonisolated(nonsending) private func decidePut(
    _ request: ValueRequest, _ received: ReceivedValue, _ content: SmallContent?, isStaged: Bool,
    _ push: BlobPush? = nil, telling body: borrowing RequestBody
  ) async throws(ExchangeError) -> Answer {
    let descriptor = received.descriptor
    let push = push ?? (content == nil ? self.push(as: descriptor.upload, to: [], countMin: 0) : nil)
    let written: Written
    do throws(ExchangeError) {
      try await checkRoomIfLeft(request, byteCount: descriptor.valueBytes, offered: push?.owners ?? [])
      written = try await write(descriptor, content, request) { cluster in
        guard content == nil, var copies = push?.supply(request, byteCount: descriptor.valueBytes, from: own, cluster)
        else { return }
        var progress = ProgressNotes(every: cluster.limits.idleTimeout / 3)
        // A client that has left does not keep the value from being stored, as after any other PUT.
        try? await copies.wait { () async throws(ExchangeError) in
          if request.relayed != nil { try await progress.tell(body) }
        }
      }
    } catch {
      // Where it is decided, or may be, this disk may still be at it.
      if isStaged, case .refused(let failure) = error, failure.outcome != .unknown {
        await own.store.blobs.dropUpload(descriptor.upload, of: request.key)
        push?.takeBack(request)
      }
      throw error
    }
    if isStaged, !written.isNew || current.value.topology.ownMember == nil {
      await own.store.blobs.dropUpload(descriptor.upload, of: request.key)
      if !written.isNew { push?.takeBack(request) }
    }
    let created = written.existed.map { !$0 }
    let response = Response.stored(
      request.key, checksum: descriptor.checksum, created: created, digests: received.digests, version: written.record)
    return Answer(response, receivedBytes: descriptor.valueBytes)
  }

  /// If this disk has left the layout, the room that it had tells nothing. A round could not tell a full owner from a silent one.
  nonisolated(nonsending) private func checkRoomIfLeft(_ request: ValueRequest, byteCount: Int, offered: [Peer])
    async throws(ExchangeError)
  {
    let cluster = current.value
    guard cluster.topology.ownMember == nil, let layout = cluster.topology.layout else { return }
    let owners = otherOwners(of: request, cluster)
    let lackingCount = layout.view(of: request.key.slot).owners.count / 2 + 1 - owners.count(where: offered.contains)
    guard lackingCount > 0 else { return }
    // Under an id of its own: what the owners throw away afterwards must not be the bytes that follow.
    let trial = push(
      as: try await newUpload(request), to: owners.filter { !offered.contains($0) }, countMin: lackingCount)
    try await trial.checkRoom(for: request.streaming(byteCount))
  }

  nonisolated(nonsending) private func delete(_ request: ValueRequest) async throws(ExchangeError) -> Answer {
    let written = try await write(.deletion(try await newUpload(request), Instant.wallNanoseconds), nil, request)
    return Answer(.deleted(request.key, existed: written.existed ?? true, marker: written.record))
  }

  /// What came of a write that was made.
  private struct Written {
    /// Whether there was a value before, where that can be told.
    let existed: Bool?
    /// Whether it was made now, and not by an earlier attempt.
    var isNew = true
    var record: VersionRecord?
  }

  /// Writes if the condition holds. A DELETE without a value changes nothing. `prepare` is called before each round.
  nonisolated(nonsending) private func write(
    _ descriptor: ValueVersion, _ content: SmallContent?, _ request: ValueRequest,
    preparing prepare: (Cluster) async -> Void = { _ in }
  ) async throws(ExchangeError) -> Written {
    // The terms also tell an owner that has no rules yet to ask for them.
    let terms = request.options.versionTerms
    let isPlain = terms == VersionTerms() && !request.changesHistory(own.versionRules())
    let order = Writes.Order(
      key: request.key, descriptor: descriptor, content: content, preconditions: request.preconditions,
      change: isPlain ? nil : .write(terms))
    switch await writes.decide(order, preparing: prepare) {
    case .done(let existed): return Written(existed: existed)
    case .versioned(let record, let isNew):
      return Written(
        existed: isNew ? terms.amends || record.isMarker || !record.isCreation : nil, isNew: isNew, record: record)
    case .declined(.absent): throw .refused(Failure(.badRequest, "\(request.subject): old versions cannot be written"))
    case .declined(let refusal): throw .refused(Failure(refusal, about: request.subject))
    case .doneBefore: return Written(existed: nil, isNew: false)
    case .refused(exists: false)
    where descriptor.kind == .deletion && WriteCondition(request.preconditions, for: .delete).holds(nil):
      return Written(existed: false)
    case .repeatedOtherwise:
      throw .refused(StoreError.repeatedOtherwise.failure(request.operation, request.key))
    case .refused: throw .refused(StoreError.preconditionFailed.failure(request.operation, request.key))
    case .notWritten, .moved: throw .refused(unavailable(request))
    case .unknown: throw .refused(unknown(request))
    }
  }
}
