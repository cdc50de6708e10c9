import KVCluster
import KVCore
import KVLinux

/// Heartbeats, by which hosts exchange their own state, that of their disks, and the layout.
extension PeerRequestHandler {
  /// Records an incoming heartbeat. Returns, for each of the sender's members, the remembered progress if that disk has
  /// been rolled back.
  func receiveHeartbeat(_ heartbeat: HostHeartbeat) -> [DiskProgress?] {
    let cluster = current.value
    if let peer = cluster.topology.peer(named: heartbeat.host.name) {
      for hello in heartbeat.all { acceptors.peers.watch.noteIncomingHeartbeat(peer.disk(hello.diskNumber)) }
      recordSettingsNote(in: heartbeat, of: peer, askedAt: nil)
      // Contact a new process at once: it cannot vote, and does not count here, until it has been reached at its
      // address.
      if heartbeat.all.count(where: reports.recordIncomingMessage) > 0, heartbeat.host.disk != layouts.ownDisk {
        _ = backgroundTasks.submit(about: nil) { await self.exchange(with: peer, cluster) }
      }
    }
    return host.record(heartbeat, by: .call)
  }

  /// Returns the response to a heartbeat whose sender has reported `hello`.
  func answer(to hello: Hello, remembered: [DiskProgress?] = []) -> PeerResponse {
    let layout = host.newestLayout.flatMap {
      hello.version < $0.version && hello.cluster ?? $0.cluster == $0.cluster ? $0 : nil
    }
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

  /// Sends a heartbeat to a host, and records the state in its response. Returns false if the host has not responded,
  /// or is outdated.
  @discardableResult
  package func exchange(with peer: Peer, _ cluster: Cluster) async -> Bool {
    let (own, askedAt) = (host.heartbeat, Instant.now)
    let response = await acceptors.peers.ask(.heartbeat(own), of: peer, cluster)
    guard case .heartbeat(let heartbeat, let layout, let remembered)? = response else { return false }
    noteLevels(in: heartbeat, of: peer)
    guard level.reasonToRefuse(peer.host) == nil else { return false }
    _ = host.record(heartbeat, by: .answer)
    host.noteRestored(own, remembered)
    if let layout { await host.learn(layout, at: layouts) }
    recordSettingsNote(in: heartbeat, of: peer, askedAt: askedAt)
    return true
  }

  func noteLevels(in heartbeat: HostHeartbeat, of peer: Peer) {
    // A wrong address may lead to another host, whose release says nothing about this peer.
    guard heartbeat.host.name == peer.host else { return }
    level.note(LevelAgreement.Report(heartbeat.levels, cluster: heartbeat.host.cluster), of: peer.host)
  }

  private func recordSettingsNote(in heartbeat: HostHeartbeat, of peer: Peer, askedAt: Instant?) {
    guard heartbeat.host.name == peer.name, let cluster = heartbeat.host.cluster,
      cluster == layouts.knownLayout?.cluster, let note = heartbeat.settings
    else { return }
    settings.record(note, of: peer.name, askedAt: askedAt)
  }

  /// Exchanges heartbeats with the host that proposes the next step of a layout change.
  func exchangeWithProposer() async {
    if let name = layouts.plan.otherProposer { await catchUp(with: name, current.value) }
  }

  /// Exchanges heartbeats concurrently with all other hosts that store values. Hosts that only relay send their own
  /// heartbeats, because they may be numerous and often offline.
  @discardableResult
  func exchangeWithAll(_ cluster: Cluster) async -> [(name: String, isHeard: Bool)] {
    await cluster.topology.otherStoringPeers.concurrentMap(on: network) { peer in
      (peer.name, await self.exchange(with: peer, cluster))
    }
  }
}
