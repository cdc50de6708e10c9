import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Handles the messages that only nodes send to each other.
package final class PeerRequestHandler: LocalMember {
  let layouts: LayoutStore
  let current: CurrentCluster
  let reports: PeerReports
  let settings: SettingsExchange
  package let acceptors: Acceptors
  package let writes: Writes
  package let backgroundTasks: BackgroundTasks
  package let network: IOExecutor
  let transfers: TransferTracker
  package let host: HostMembers
  let sharedDigests: SharedDigests

  init(
    _ writes: Writes, layouts: LayoutStore, current: CurrentCluster, reports: PeerReports, settings: SettingsExchange,
    host: HostMembers
  ) {
    (self.writes, self.layouts, self.current) = (writes, layouts, current)
    (self.reports, self.settings, self.host) = (reports, settings, host)
    let coordinator = writes.coordinator
    (acceptors, backgroundTasks, network) = (coordinator.acceptors, coordinator.backgroundTasks, coordinator.network)
    transfers = TransferTracker(layouts: layouts, current: current, store: coordinator.store)
    sharedDigests = SharedDigests(coordinator.store)
  }

  package var level: ClusterLevel { acceptors.peers.level }

  /// Throws if a request comes from a host whose release is too old.
  package func checkNotOutdated(_ mark: RelayMark, about subject: @autoclosure () -> String) throws(ExchangeError) {
    guard let reason = level.reasonToRefuse(MemberName.host(of: mark.node)) else { return }
    var failure = Failure(.unavailable, "\(subject()): \(reason)", outcome: WriteOutcome.none)
    // The host was logged when it was found to be outdated.
    failure.isLogged = true
    throw .refused(failure)
  }

  /// Decodes a message from the node that `mark` identifies, and returns the encoded response. A former node of the
  /// cluster is sent the layout, but its own report is ignored. `delete` deletes keys as a client's request would.
  nonisolated(nonsending) package func answer(
    _ message: [UInt8], to mark: RelayMark, _ cluster: Cluster, delete: ([Key]) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> [UInt8] {
    let request: PeerRequest
    do throws(ByteReader.Malformed) { request = try PeerRequest(message) } catch {
      throw .refused(Failure(.badRequest, "MESSAGE: it cannot be read: \(error)"))
    }
    if let heartbeat = request.heartbeat, let peer = cluster.topology.peer(named: heartbeat.host.name) {
      noteLevels(in: heartbeat, of: peer)
    }
    try checkNotOutdated(mark, about: "MESSAGE")
    if !cluster.mayBeNode(mark.node) {
      guard let hello = request.heartbeat?.host, hello.cluster != nil, hello.cluster == layouts.hello.cluster else {
        throw .refused(Failure(.forbidden, "MESSAGE: only nodes of this cluster may ask that"))
      }
      return answer(to: hello).bytes
    }
    if request.isAboutValues, let failure = cluster.topology.disagreement(with: mark, about: "MESSAGE") {
      throw .refused(failure)
    }
    if case .delete(let keys) = request {
      try await delete(keys)
      return PeerResponse.acknowledged.bytes
    }
    if let reply = try await answerAboutSettings(request, to: mark, cluster) { return reply.bytes }
    guard let reply = await handle(request) else {
      throw .refused(Failure(.unavailable, "MESSAGE: this node cannot vote now"))
    }
    return reply.bytes
  }

  /// Handles a message about the settings, and returns nil for any other message. Refuses a sender that is not in this
  /// cluster: a standalone host may have its own settings, which must not spread.
  nonisolated(nonsending) private func answerAboutSettings(
    _ request: PeerRequest, to mark: RelayMark, _ cluster: Cluster
  ) async throws(ExchangeError) -> PeerResponse? {
    guard request.isAboutSettings else { return nil }
    guard let name = mark.layout?.cluster, name == cluster.topology.relayMark.layout?.cluster else {
      var failure = Failure(.unavailable, "MESSAGE: \(mark.node) and this host are not in one cluster yet")
      // This happens briefly whenever a host joins, so it is not logged. If it persists, the heartbeats report it.
      failure.isLogged = true
      throw .refused(failure)
    }
    guard case .settings(let note) = request else { return .tokenUses(settings.copy.accessKeyUses) }
    guard let answer = await settings.answer(note, of: mark.node) else {
      throw .refused(Failure(.unavailable, "MESSAGE: this host cannot store access keys and rules now"))
    }
    return .settings(answer)
  }

  /// Handles a decoded message from a peer or from this node itself. Returns nil if this disk cannot answer it.
  nonisolated(nonsending) package func handle(_ request: PeerRequest) async -> PeerResponse? {
    switch request {
    case .heartbeat(let heartbeat):
      return answer(to: heartbeat.host, remembered: receiveHeartbeat(heartbeat))
    case .prepareLayout(let ballot):
      return await layouts.voter.prepare(ballot).map { .layout($0, layouts.hello.disk) }
    case .renewLayout(let request):
      return await layouts.voter.prepare(for: request).map { .layout($0, layouts.hello.disk) }
    case .acceptLayout(let ballot, let layout):
      return await layouts.voter.accept(ballot, layout).map { .layout($0, layouts.hello.disk) }
    case .learnLayout(let layout):
      await host.learn(layout, at: layouts)
      return .acknowledged
    case .register(let request):
      return await acceptors.voteForPeer(request)
    case .registers(let requests):
      return .reads(await acceptors.voteForPeer(requests))
    case .disks(let requests):
      return .disks(await acceptors.peers.calls.votes(on: requests, current.value.limits))
    case .held(let request):
      return await listHeldKeys(request)
    case .write(let order):
      return await writes.handle(order)
    case .digests(let request):
      return await answer(request) { () throws(StoreError) in
        .digests(try await acceptors.store.groupFiles.summary(of: Int(request.group)).digest)
      }
    case .states(let request, let slots, let behind):
      return await answer(request) { () throws(StoreError) in
        let (page, isLast) = try await acceptors.store.groupFiles.states(
          of: Int(request.group), in: slots, behind: behind, limit: PeerResponse.heldMax)
        return .states(page, isLast: isLast)
      }
    case .sharedDigests(let version, let member, let partner): return await digests(of: member, with: partner, version)
    case .sizes(let request): return await prefixUsage(request)
    case .repair(let key):
      acceptors.repairQueue.scheduleRepair(key)
      return .acknowledged
    case .reads(let requests):
      return .reads(await acceptors.vote(requests))
    case .values(let requests):
      return .values(smallValues(requests))
    case .fields(let keys):
      return .values(await fields(of: keys))
    case .uploads(let uploads):
      return .uploads(acceptors.store.staging.inProgress(of: uploads))
    case .transfer(let note):
      return await transfers.handle(note)
    case .slow(let note):
      acceptors.peers.slow.record(
        note, about: current.value.configuration.nodeName,
        syncMicroseconds: acceptors.store.syncs.usualMicroseconds)
      let own = Set([current.value.topology.ownMember].compactMap(\.self))
      return .backlog(UInt32(acceptors.repairQueue.withBacklog { $0.pendingCount(besideSlow: own) }))
    case .delete, .settings, .tokenUses:
      // These messages are handled by the caller, which has what they need.
      return nil
    }
  }

  /// Answers a request about a group by calling `look`, if the peer has the same epoch and addresses this disk.
  nonisolated(nonsending) private func answer(
    _ request: GroupRequest, _ look: @Sendable () async throws(StoreError) -> PeerResponse
  ) async -> PeerResponse? {
    guard layouts.epoch(of: Int(request.group)) == request.epoch, layouts.mayVote,
      current.value.topology.ownMember == request.member
    else {
      return .otherLayout(layouts.knownLayout?.version ?? 0)
    }
    return try? await look()
  }

  private func digests(of member: Member, with partner: Member, _ version: UInt64) async -> PeerResponse? {
    guard let layout = layouts.knownLayout, layout.version == version, layouts.mayVote,
      current.value.topology.ownMember == member
    else { return .otherLayout(layouts.knownLayout?.version ?? 0) }
    return await sharedDigests.groupDigests(of: member, with: partner, layout).map(PeerResponse.sharedDigests)
  }

  /// Returns this disk's usage of the requested prefixes. The layout is checked again at the end, since the disk
  /// removes the values that a later layout assigns to others.
  private func prefixUsage(_ request: PrefixSumsRequest) async -> PeerResponse {
    let topology = current.value.topology
    guard topology.layoutVersion == request.layoutVersion, topology.ownMember == request.member,
      layouts.mayVote || topology.layout?.isReplicated == false
    else { return .otherLayout(topology.layoutVersion ?? 0) }
    let slots = CountedSlots(layout: topology.layout, member: request.member)
    let sums = await PrefixSums(acceptors.store.indexer).sums(of: request.prefixes, in: slots)
    let version = layouts.knownLayout?.version ?? 0
    return version == request.layoutVersion ? .sizes(sums) : .otherLayout(version)
  }

  private func listHeldKeys(_ request: HeldKeysRequest) async -> PeerResponse? {
    let group = Int(request.group)
    // A host whose disk has been replaced must not answer for the disk that the request names.
    guard let layout = layouts.knownLayout, layouts.epoch(of: group) == request.epoch, layouts.mayVote,
      current.value.topology.ownMember == request.source
    else {
      return .otherLayout(layouts.knownLayout?.version ?? 0)
    }
    do throws(StoreError) {
      let (page, isLast) = try await acceptors.registers.acceptedValuesPage(
        of: group, behind: request.afterKey, limit: PeerResponse.heldMax
      ) { layout.view(of: $0).nextOwners?.contains(request.member) ?? false }
      return .held(page, isLast: isLast)
    } catch {
      // All other errors are transient.
      if case .failed = error {
        layouts.note("values cannot move to other hosts, as not all can be read: \(error.reason)", as: \.unreadable)
      }
      return nil
    }
  }

}
