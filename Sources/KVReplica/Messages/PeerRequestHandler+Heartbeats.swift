import KVCluster
import KVCore
import KVLinux

/// Heartbeats, by which hosts exchange their own state, that of their disks, and the layout.
extension PeerRequestHandler {
  /// The result of sending a heartbeat to a node.
  package enum HeartbeatResult: Sendable {
    case heard
    /// The node runs release 0.1.0, which has no layouts.
    case outdated
    case silence
  }

  /// Records an incoming heartbeat. Returns, for each of the sender's members, the remembered progress if that disk has
  /// been rolled back.
  func receiveHeartbeat(_ heartbeat: HostHeartbeat) -> [DiskProgress?] {
    let cluster = current.value
    if let peer = cluster.topology.peer(named: heartbeat.host.name) {
      for hello in heartbeat.all { acceptors.peers.watch.noteIncomingHeartbeat(peer.disk(hello.diskNumber)) }
      // A plain hello does not show the sender's level: any release sends one to a host that it believes to be old.
      if heartbeat.level != .withPlainHello { acceptors.peers.watch.note(heartbeat.level, of: peer) }
      recordSettingsNote(in: heartbeat, of: peer, askedAt: nil)
      // Contact a new process at once: it cannot vote, and does not count here, until it has been reached at its
      // address.
      if heartbeat.all.count(where: reports.recordIncomingMessage) > 0, heartbeat.host.disk != layouts.ownDisk {
        _ = backgroundTasks.submit(about: nil) { await self.exchange(with: peer, cluster) }
      }
    }
    return host.record(heartbeat, by: .call)
  }

  /// Returns the response to a heartbeat, in the same format as the request.
  func answer(to request: PeerRequest, from hello: Hello, remembered: [DiskProgress?] = []) -> PeerResponse {
    let layout = host.newestLayout.flatMap {
      hello.version < $0.version && hello.cluster ?? $0.cluster == $0.cluster ? $0 : nil
    }
    guard case .heartbeat = request else { return .hello(layouts.hello, layout, remembered.first ?? nil) }
    return .heartbeat(host.heartbeat, layout, remembered)
  }

  /// Exchanges heartbeats with the named member's host, and adopts its layout if that is newer.
  package func catchUp(with name: String, _ cluster: Cluster) async {
    if MemberName.host(of: name) == cluster.topology.hostName {
      host.exchangeLocalState()
    } else if let peer = cluster.topology.peer(named: name) {
      await exchange(with: peer.disk(0), cluster)
    }
    if let newest = host.newestLayout, newest.version > layouts.knownLayout?.version ?? 0 {
      await layouts.learn(newest)
    }
  }

  /// Sends a heartbeat to a host, and records the state in its response.
  @discardableResult
  package func exchange(with peer: Peer, _ cluster: Cluster) async -> HeartbeatResult {
    let (own, askedAt) = (host.heartbeat, Instant.now)
    switch await reply(to: own, of: peer, cluster) {
    case .answer(.heartbeat(let heartbeat, let layout, let remembered)):
      acceptors.peers.watch.note(heartbeat.level, of: peer)
      _ = host.record(heartbeat, by: .answer)
      host.noteRestored(own, remembered)
      if let layout { await host.learn(layout, at: layouts) }
      recordSettingsNote(in: heartbeat, of: peer, askedAt: askedAt)
      return .heard
    case .notUnderstood:
      acceptors.peers.watch.note(.withoutMessages, of: peer)
      return .outdated
    case .answer, .silence: return .silence
    }
  }

  private func recordSettingsNote(in heartbeat: HostHeartbeat, of peer: Peer, askedAt: Instant?) {
    guard heartbeat.host.name == peer.name, let cluster = heartbeat.host.cluster,
      cluster == layouts.knownLayout?.cluster
    else { return }
    settings.record(heartbeat.settings, of: peer.name, askedAt: askedAt)
  }

  /// Sends the heartbeat and returns the reply. A host of an earlier release is sent only the data directory's `Hello`,
  /// until a different process responds at its address.
  private func reply(to own: HostHeartbeat, of peer: Peer, _ cluster: Cluster) async -> NodeReply {
    let earlier = host[earlierProcessOf: peer.name]
    if earlier == nil {
      let reply = await acceptors.peers.reply(to: .heartbeat(own), of: peer, cluster)
      guard case .notUnderstood = reply else { return reply }
    }
    let reply = await acceptors.peers.reply(to: .hello(own.host), of: peer, cluster)
    guard case .answer(.hello(let hello, let layout, let remembered)) = reply else { return reply }
    host[earlierProcessOf: peer.name] = earlier ?? hello.process == hello.process ? hello.process : nil
    return .answer(.heartbeat(HostHeartbeat(hello, level: .withPlainHello), layout, [remembered]))
  }

  /// Exchanges heartbeats with the host that proposes the next step of a layout change.
  func exchangeWithProposer() async {
    if let name = layouts.plan.otherProposer { await catchUp(with: name, current.value) }
  }

  /// Exchanges heartbeats concurrently with all other hosts that store values. Hosts that only relay send their own
  /// heartbeats, because they may be numerous and often offline.
  @discardableResult
  func exchangeWithAll(_ cluster: Cluster) async -> [(name: String, HeartbeatResult)] {
    await cluster.topology.otherStoringPeers.concurrentMap(on: network) { peer in
      (peer.name, await self.exchange(with: peer, cluster))
    }
  }
}

extension PeerRequest {
  /// The sender's report about its data directory, if this message is a heartbeat in either format.
  var hello: Hello? {
    switch self {
    case .hello(let hello): hello
    case .heartbeat(let heartbeat): heartbeat.host
    default: nil
    }
  }
}
