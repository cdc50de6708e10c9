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

  /// Decodes a message from the node that `mark` identifies, and returns the encoded response. A former node of the
  /// cluster is sent the layout, but its own report is ignored. `delete` deletes keys as a client's request would.
  nonisolated(nonsending) package func answer(
    _ message: [UInt8], to mark: RelayMark, _ cluster: Cluster, delete: ([Key]) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> [UInt8] {
    let question: NodeQuestion
    do throws(ByteReader.Malformed) { question = try NodeQuestion(message) } catch {
      throw .refused(Failure(.badRequest, "MESSAGE: it cannot be read: \(error)"))
    }
    if !cluster.mayBeNode(mark.node) {
      guard let hello = question.hello, hello.cluster != nil, hello.cluster == layouts.hello.cluster else {
        throw .refused(Failure(.forbidden, "MESSAGE: only nodes of this cluster may ask that"))
      }
      return answer(to: question, from: hello).bytes
    }
    if question.isAboutValues, let failure = cluster.topology.disagreement(with: mark, about: "MESSAGE") {
      throw .refused(failure)
    }
    if case .delete(let keys) = question {
      try await delete(keys)
      return NodeAnswer.noted.bytes
    }
    if let reply = try await answerAboutSettings(question, to: mark, cluster) { return reply.bytes }
    guard let reply = await take(question) else {
      throw .refused(Failure(.unavailable, "MESSAGE: this node cannot vote now"))
    }
    return reply.bytes
  }

  /// Handles a message about the settings, and returns nil for any other message. Refuses a sender that is not in this
  /// cluster: a standalone host may have its own settings, which must not spread.
  private func answerAboutSettings(_ question: NodeQuestion, to mark: RelayMark, _ cluster: Cluster)
    async throws(ExchangeError) -> NodeAnswer?
  {
    guard question.isAboutSettings else { return nil }
    guard let name = mark.layout?.cluster, name == cluster.topology.relayMark.layout?.cluster else {
      var failure = Failure(.unavailable, "MESSAGE: \(mark.node) and this host are not in one cluster yet")
      // This happens briefly whenever a host joins, so it is not logged. If it persists, the heartbeats report it.
      failure.isLogged = true
      throw .refused(failure)
    }
    guard case .settings(let note) = question else { return .tokenUses(settings.copy.uses) }
    guard let answer = await settings.answer(note, of: mark.node) else {
      throw .refused(Failure(.unavailable, "MESSAGE: this host cannot store access keys and rules now"))
    }
    return .settings(answer)
  }

  /// Handles a decoded message from a peer or from this node itself. Returns nil if this disk cannot answer it.
  nonisolated(nonsending) package func take(_ question: NodeQuestion) async -> NodeAnswer? {
    switch question {
    case .greeting(let greeting): return answer(to: question, from: greeting.host, remembered: takeCall(greeting))
    case .hello(let hello):
      return answer(to: question, from: hello, remembered: takeCall(HostGreeting(hello, level: .withPlainHello)))
    case .prepareLayout(let ballot):
      return await layouts.voter.prepare(ballot).map { .layout($0, layouts.hello.disk) }
    case .renewLayout(let question):
      return await layouts.voter.prepare(for: question).map { .layout($0, layouts.hello.disk) }
    case .acceptLayout(let ballot, let layout):
      return await layouts.voter.accept(ballot, layout).map { .layout($0, layouts.hello.disk) }
    case .learnLayout(let layout):
      await host.learn(layout, at: layouts)
      return .noted
    case .register(let question):
      return await acceptors.takeFromOther(question)
    case .registers(let questions):
      return .reads(await acceptors.takeFromOther(questions))
    case .disks(let questions):
      return .disks(await acceptors.peers.calls.votes(on: questions, current.value.limits))
    case .held(let question):
      return await held(question)
    case .write(let order):
      return await writes.take(order)
    case .digests(let question):
      return await answer(question) { () throws(StoreError) in
        .digests(try await acceptors.store.groupFiles.summary(of: Int(question.group)).digest)
      }
    case .states(let question, let slots, let behind):
      return await answer(question) { () throws(StoreError) in
        let (page, isLast) = try await acceptors.store.groupFiles.states(
          of: Int(question.group), in: slots, behind: behind, limit: NodeAnswer.heldMax)
        return .states(page, isLast: isLast)
      }
    case .sharedDigests(let version, let member, let partner): return await digests(of: member, with: partner, version)
    case .sizes(let question): return await sums(question)
    case .look(let key):
      acceptors.missed.note(key)
      return .noted
    case .reads(let questions):
      return .reads(await acceptors.take(questions))
    case .values(let questions):
      return .values(smallValues(questions))
    case .fields(let keys):
      return .values(await fields(of: keys))
    case .uploads(let uploads):
      return .uploads(acceptors.store.staging.inProgress(of: uploads))
    case .transfer(let note):
      return await transfers.take(note)
    case .slow(let note):
      acceptors.peers.slow.take(
        note, about: current.value.configuration.nodeName,
        syncMicroseconds: acceptors.store.syncs.usualMicroseconds)
      let own = Set([current.value.topology.ownMember].compactMap(\.self))
      return .backlog(UInt32(acceptors.missed.withBacklog { $0.pendingCount(besideSlow: own) }))
    case .delete, .settings, .tokenUses:
      // These messages are handled by the caller, which has what they need.
      return nil
    }
  }

  /// Answers a request about a group by calling `look`, if the peer has the same epoch and addresses this disk.
  nonisolated(nonsending) private func answer(
    _ question: GroupQuestion, _ look: @Sendable () async throws(StoreError) -> NodeAnswer
  ) async -> NodeAnswer? {
    guard layouts.epoch(of: Int(question.group)) == question.epoch, layouts.mayVote,
      current.value.topology.ownMember == question.member
    else {
      return .otherLayout(layouts.known?.version ?? 0)
    }
    return try? await look()
  }

  private func digests(of member: Member, with partner: Member, _ version: UInt64) async -> NodeAnswer? {
    guard let layout = layouts.known, layout.version == version, layouts.mayVote,
      current.value.topology.ownMember == member
    else { return .otherLayout(layouts.known?.version ?? 0) }
    return await sharedDigests.numbers(of: member, with: partner, layout).map(NodeAnswer.sharedDigests)
  }

  /// Returns this disk's usage of the requested prefixes. The layout is checked again at the end, since the disk
  /// removes the values that a later layout assigns to others.
  private func sums(_ question: SizeQuestion) async -> NodeAnswer {
    let topology = current.value.topology
    guard topology.layoutVersion == question.layoutVersion, topology.ownMember == question.member,
      layouts.mayVote || topology.layout?.hasCopies == false
    else { return .otherLayout(topology.layoutVersion ?? 0) }
    let slots = CountedSlots(layout: topology.layout, member: question.member)
    let sums = await PrefixSums(acceptors.store.indexer).sums(of: question.prefixes, in: slots)
    let version = layouts.known?.version ?? 0
    return version == question.layoutVersion ? .sizes(sums) : .otherLayout(version)
  }

  private func held(_ question: HeldQuestion) async -> NodeAnswer? {
    let group = Int(question.group)
    // A host whose disk has been replaced must not answer for the disk that the request names.
    guard let layout = layouts.known, layouts.epoch(of: group) == question.epoch, layouts.mayVote,
      current.value.topology.ownMember == question.source
    else {
      return .otherLayout(layouts.known?.version ?? 0)
    }
    let (peers, asker) = (acceptors.peers, current.value.topology.peer(of: question.member))
    let namesUnreadable = asker.map { peers.isLocal($0) || peers.watch.has(.unreadableKeys, $0) } ?? false
    do throws(StoreError) {
      let (page, isLast) = try await acceptors.registers.held(
        of: group, behind: question.behind, limit: NodeAnswer.heldMax, namesUnreadable: namesUnreadable
      ) { layout.view(of: $0).nextOwners?.contains(question.member) ?? false }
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
