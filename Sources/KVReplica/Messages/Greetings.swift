import KVCluster
import KVCore
import KVLinux

/// Heartbeats, by which hosts exchange their own state, that of their disks, and the layout.
extension PeerRequestHandler {
  /// The result of sending a heartbeat to a node.
  package enum Exchanged: Sendable {
    case heard
    /// The node runs release 0.1.0, which has no layouts.
    case outdated
    case silence
  }

  /// Records an incoming heartbeat. Returns, for each of the sender's members, the remembered progress if that disk has
  /// been rolled back.
  func takeCall(_ greeting: HostGreeting) -> [DiskHistory?] {
    let cluster = current.value
    if let peer = cluster.topology.peer(named: greeting.host.name) {
      for hello in greeting.all { acceptors.peers.watch.spoke(peer.disk(hello.diskNumber)) }
      // A plain hello does not show the sender's level: any release sends one to a host that it believes to be old.
      if greeting.level != .withPlainHello { acceptors.peers.watch.note(greeting.level, of: peer) }
      hearSettings(in: greeting, of: peer, askedAt: nil)
      // Contact a new process at once: it cannot vote, and does not count here, until it has been reached at its
      // address.
      if greeting.all.count(where: reports.noteCall) > 0, greeting.host.disk != layouts.ownDisk {
        _ = backgroundTasks.take(about: nil) { await self.exchange(with: peer, cluster) }
      }
    }
    return host.take(greeting, by: .call)
  }

  /// Returns the response to a heartbeat, in the same format as the request.
  func answer(to question: NodeQuestion, from hello: Hello, remembered: [DiskHistory?] = []) -> NodeAnswer {
    let layout = host.newest.flatMap {
      hello.version < $0.version && hello.cluster ?? $0.cluster == $0.cluster ? $0 : nil
    }
    guard case .greeting = question else { return .hello(layouts.hello, layout, remembered.first ?? nil) }
    return .greeting(host.greeting, layout, remembered)
  }

  /// Exchanges heartbeats with the named member's host, and adopts its layout if that is newer.
  package func catchUp(with name: String, _ cluster: Cluster) async {
    if MemberName.host(of: name) == cluster.topology.hostName {
      host.exchange()
    } else if let peer = cluster.topology.peer(named: name) {
      await exchange(with: peer.disk(0), cluster)
    }
    if let newest = host.newest, newest.version > layouts.known?.version ?? 0 { await layouts.learn(newest) }
  }

  /// Sends a heartbeat to a host, and records the state in its response.
  @discardableResult
  package func exchange(with peer: Peer, _ cluster: Cluster) async -> Exchanged {
    let (own, askedAt) = (host.greeting, Instant.now)
    switch await reply(to: own, of: peer, cluster) {
    case .answer(.greeting(let greeting, let layout, let remembered)):
      acceptors.peers.watch.note(greeting.level, of: peer)
      _ = host.take(greeting, by: .answer)
      host.notePutBack(own, remembered)
      if let layout { await host.learn(layout, at: layouts) }
      hearSettings(in: greeting, of: peer, askedAt: askedAt)
      return .heard
    case .notUnderstood:
      acceptors.peers.watch.note(.withoutMessages, of: peer)
      return .outdated
    case .answer, .silence: return .silence
    }
  }

  private func hearSettings(in greeting: HostGreeting, of peer: Peer, askedAt: Instant?) {
    guard greeting.host.name == peer.name, let cluster = greeting.host.cluster, cluster == layouts.known?.cluster
    else { return }
    settings.hear(greeting.settings, of: peer.name, askedAt: askedAt)
  }

  /// Sends the heartbeat and returns the reply. A host of an earlier release is sent only the data directory's `Hello`,
  /// until a different process responds at its address.
  private func reply(to own: HostGreeting, of peer: Peer, _ cluster: Cluster) async -> NodeReply {
    let earlier = host[earlierProcessOf: peer.name]
    if earlier == nil {
      let reply = await acceptors.peers.reply(to: .greeting(own), of: peer, cluster)
      guard case .notUnderstood = reply else { return reply }
    }
    let reply = await acceptors.peers.reply(to: .hello(own.host), of: peer, cluster)
    guard case .answer(.hello(let hello, let layout, let remembered)) = reply else { return reply }
    host[earlierProcessOf: peer.name] = earlier ?? hello.process == hello.process ? hello.process : nil
    return .answer(.greeting(HostGreeting(hello, level: .withPlainHello), layout, [remembered]))
  }

  /// Exchanges heartbeats with the host that proposes the next step of a layout change.
  func exchangeWithProposer() async {
    if let name = layouts.plan.otherProposer { await catchUp(with: name, current.value) }
  }

  /// Exchanges heartbeats concurrently with all other hosts that store values. Hosts that only relay send their own
  /// heartbeats, because they may be numerous and often offline.
  @discardableResult
  func exchangeWithAll(_ cluster: Cluster) async -> [(name: String, Exchanged)] {
    await cluster.topology.otherStoringPeers.concurrentMap(on: network) { peer in
      (peer.name, await self.exchange(with: peer, cluster))
    }
  }
}

extension NodeQuestion {
  /// The sender's report about its data directory, if this message is a heartbeat in either format.
  var hello: Hello? {
    switch self {
    case .hello(let hello): hello
    case .greeting(let greeting): greeting.host
    default: nil
    }
  }
}
