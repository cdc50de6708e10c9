import KVCluster
import KVCore
import KVLinux

/// How hosts tell each other of themselves and their disks, and of the layout.
extension PeerRequestHandler {
  /// What came of telling a node how this one does.
  package enum Exchanged: Sendable {
    case heard
    /// It runs 0.1.0, which knows no layout.
    case outdated
    case silence
  }

  /// Takes note of another host's call. Returns what is remembered of each of its disks that has gone back.
  func takeCall(_ greeting: HostGreeting) -> [DiskHistory?] {
    let cluster = current.value
    if let peer = cluster.topology.peer(named: greeting.host.name) {
      for hello in greeting.all { acceptors.peers.watch.spoke(peer.disk(hello.diskNumber)) }
      // Any release sends a plain hello to a host that it takes for an old one.
      if greeting.level != .withPlainHello { acceptors.peers.watch.note(greeting.level, of: peer) }
      hearSettings(in: greeting, of: peer, askedAt: nil)
      // It has no vote before it has been found, and counts for nothing here until it is.
      if greeting.all.count(where: reports.noteCall) > 0, greeting.host.disk != layouts.ownDisk {
        _ = backgroundTasks.take(about: nil) { await self.exchange(with: peer, cluster) }
      }
    }
    return host.take(greeting, by: .call)
  }

  /// The answer to a greeting, in the form that it came in.
  func answer(to question: NodeQuestion, from hello: Hello, remembered: [DiskHistory?] = []) -> NodeAnswer {
    let layout = host.newest.flatMap {
      hello.version < $0.version && hello.cluster ?? $0.cluster == $0.cluster ? $0 : nil
    }
    guard case .greeting = question else { return .hello(layouts.hello, layout, remembered.first ?? nil) }
    return .greeting(host.greeting, layout, remembered)
  }

  /// Asks a node for its layout, where that is later than this one's.
  package func catchUp(with name: String, _ cluster: Cluster) async {
    if MemberName.host(of: name) == cluster.topology.hostName {
      host.exchange()
    } else if let peer = cluster.topology.peer(named: name) {
      await exchange(with: peer.disk(0), cluster)
    }
    if let newest = host.newest, newest.version > layouts.known?.version ?? 0 { await layouts.learn(newest) }
  }

  /// Tells a host how this one does and hears how it does.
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

  /// A host of an earlier release is told of the data directory alone, until another process answers there.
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

  /// The same with the host that decides how a change goes on.
  func exchangeWithProposer() async {
    if let name = layouts.plan.otherProposer { await catchUp(with: name, current.value) }
  }

  /// The same with all other nodes at once. Hosts that only relay ask by themselves: they may be many, and often off.
  @discardableResult
  func exchangeWithAll(_ cluster: Cluster) async -> [(name: String, Exchanged)] {
    await cluster.topology.otherStoringPeers.concurrentMap(on: network) { peer in
      (peer.name, await self.exchange(with: peer, cluster))
    }
  }
}

extension NodeQuestion {
  /// What the caller tells of its data directory, if this is a greeting in either form.
  var hello: Hello? {
    switch self {
    case .hello(let hello): hello
    case .greeting(let greeting): greeting.host
    default: nil
    }
  }
}
