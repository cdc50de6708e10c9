import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Answers what only nodes ask each other.
package struct PeerRequestHandler: Sendable {
  package let layouts: LayoutStore
  package let acceptors: Acceptors
  package let writes: Writes
  package let backgroundTasks: BackgroundTasks
  package let network: IOExecutor
  let transfers: TransferTracker

  /// The answer to a message of the node of that mark. A host that was a node and is none any more is told the layout, and what
  /// it says of itself counts for nothing. `delete` deletes keys as clients do.
  nonisolated(nonsending) package func answer(
    _ message: [UInt8], to mark: RelayMark, _ cluster: Cluster, delete: ([Key]) async throws(ExchangeError) -> Void
  ) async throws(ExchangeError) -> [UInt8] {
    let question: NodeQuestion
    do throws(ByteReader.Malformed) { question = try NodeQuestion(message) } catch {
      throw .refused(Failure(.badRequest, "MESSAGE: it cannot be read: \(error)"))
    }
    if !cluster.mayBeNode(mark.node) {
      guard case .hello(let hello) = question, hello.cluster != nil, hello.cluster == layouts.hello.cluster else {
        throw .refused(Failure(.forbidden, "MESSAGE: only nodes of this cluster may ask that"))
      }
      return greeting(for: hello).bytes
    }
    if question.isAboutValues, let failure = cluster.topology.disagreement(with: mark, about: "MESSAGE") {
      throw .refused(failure)
    }
    if case .delete(let keys) = question {
      try await delete(keys)
      return NodeAnswer.noted.bytes
    }
    guard let answer = await take(question) else {
      throw .refused(Failure(.unavailable, "MESSAGE: this node cannot vote now"))
    }
    return answer.bytes
  }

  /// The same for a question that can be read already: this node's own too.
  nonisolated(nonsending) package func take(_ question: NodeQuestion) async -> NodeAnswer? {
    switch question {
    case .hello(let hello):
      let cluster = layouts.current.value
      if let peer = cluster.topology.peer(named: hello.name) {
        acceptors.peers.watch.spoke(peer)
        // It has no vote before it has been found, and counts for nothing here until it is.
        if layouts.heard.noteCall(hello), hello.disk != layouts.ownDisk {
          _ = backgroundTasks.take(about: nil) { await exchange(with: peer, cluster) }
        }
      }
      return greeting(for: hello, remembered: layouts.take(hello, by: .call))
    case .prepareLayout(let ballot):
      return await layouts.prepare(ballot).map { .layout($0, layouts.hello.disk) }
    case .renewLayout(let question):
      return await layouts.prepare(for: question).map { .layout($0, layouts.hello.disk) }
    case .acceptLayout(let ballot, let layout):
      return await layouts.accept(ballot, layout).map { .layout($0, layouts.hello.disk) }
    case .learnLayout(let layout):
      await layouts.learn(layout)
      return .noted
    case .register(let question):
      return await acceptors.takeFromOther(question)
    case .registers(let questions):
      return .reads(await acceptors.takeFromOther(questions))
    case .held(let question):
      return await held(question)
    case .write(let order):
      return await writes.take(order)
    case .digests(let question):
      return await answer(question) { () throws(StoreError) in
        .digests(try await acceptors.store.summary(of: Int(question.group)).digest)
      }
    case .states(let question, let slots, let behind):
      return await answer(question) { () throws(StoreError) in
        let (page, isLast) = try await acceptors.store.states(
          of: Int(question.group), in: slots, behind: behind, limit: NodeAnswer.heldMax)
        return .states(page, isLast: isLast)
      }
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
      return .uploads(acceptors.store.uploadUses.inProgress(of: uploads))
    case .transfer(let note):
      return await transfers.take(note)
    case .slow(let note):
      acceptors.peers.slow.state.withLock { $0.own.take(note, at: .now) }
      return .backlog(UInt32(acceptors.missed.withBacklog { $0.pendingCount }))
    case .delete:
      // It is no vote: the caller has the means for it.
      return nil
    }
  }

  private func greeting(for hello: Hello, remembered: DiskHistory? = nil) -> NodeAnswer {
    let own = layouts.hello
    let known = layouts.known
    let isBehind = hello.version < own.version && (hello.cluster == nil || hello.cluster == own.cluster)
    return .hello(own, isBehind ? known : nil, remembered)
  }

  /// What is to be said of a group, to a peer that has the same layout and means this disk.
  nonisolated(nonsending) private func answer(
    _ question: GroupQuestion, _ look: @Sendable () async throws(StoreError) -> NodeAnswer
  ) async -> NodeAnswer? {
    guard layouts.epoch(of: Int(question.group)) == question.epoch, layouts.mayVote,
      layouts.current.value.topology.ownMember == question.member
    else {
      return .otherLayout(layouts.known?.version ?? 0)
    }
    return try? await look()
  }

  private func held(_ question: HeldQuestion) async -> NodeAnswer? {
    let group = Int(question.group)
    // A host that has another disk by now has nothing to say of what is on the one that is asked.
    guard let layout = layouts.known, layouts.epoch(of: group) == question.epoch, layouts.mayVote,
      layouts.current.value.topology.ownMember == question.source
    else {
      return .otherLayout(layouts.known?.version ?? 0)
    }
    do throws(StoreError) {
      let (page, isLast) = try await acceptors.registers.held(
        of: group, behind: question.behind, limit: NodeAnswer.heldMax
      ) { layout.view(of: $0).nextOwners?.contains(question.member) ?? false }
      return .held(page, isLast: isLast)
    } catch {
      // Anything else passes by itself.
      if case .failed = error {
        layouts.note("values cannot move to other hosts, as not all can be read: \(error.reason)", as: \.unreadable)
      }
      return nil
    }
  }

  /// Asks a node for its layout, where that is later than this one's.
  package func catchUp(with name: String, _ cluster: Cluster) async {
    guard let peer = cluster.topology.peer(named: name) else { return }
    await exchange(with: peer, cluster)
  }

  /// What came of telling a node how this one does.
  package enum Exchanged: Sendable {
    case heard
    /// It runs 0.1.0, which knows no layout.
    case outdated
    case silence
  }

  /// Tells a node how this one does and hears how it does.
  @discardableResult
  package func exchange(with peer: Peer, _ cluster: Cluster) async -> Exchanged {
    switch await acceptors.peers.reply(to: .hello(layouts.hello), of: peer, cluster) {
    case .answer(.hello(let hello, let layout, let remembered)):
      acceptors.peers.watch.note(peer, isOutdated: false)
      _ = layouts.take(hello, by: .answer)
      if let layout { await layouts.learn(layout) }
      if let remembered { await layouts.notePutBack(remembered) }
      return .heard
    case .notUnderstood:
      acceptors.peers.watch.note(peer, isOutdated: true)
      return .outdated
    case .answer, .silence: return .silence
    }
  }

  /// The same with the host that decides how a change goes on.
  func exchangeWithProposer() async {
    if let name = layouts.plan.otherProposer { await catchUp(with: name, layouts.current.value) }
  }

  /// The same with all other nodes at once. Hosts that only relay ask by themselves: they may be many, and often off.
  @discardableResult
  func exchangeWithAll(_ cluster: Cluster) async -> [(name: String, Exchanged)] {
    await cluster.topology.otherStoringPeers.concurrentMap(on: network) { peer in
      (peer.name, await exchange(with: peer, cluster))
    }
  }
}
