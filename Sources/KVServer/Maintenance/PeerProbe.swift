import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// A worker that probes the peers that have had no traffic for a while, so that a peer is known to be down before a
/// request needs it. The result of a probe counts like the result of a request.
struct PeerProbe: Worker {
  /// The maximum number of concurrent probes.
  private static let atOnceMax = 32
  /// How long a peer may take to respond to a probe, which requires no work of it.
  private static let answerTimeout = Duration.seconds(10)

  let peers: PeerClient
  let current: CurrentCluster
  let network: IOExecutor
  let pace = Duration.seconds(1)
  private var schedule = ProbeSchedule()

  init(peers: PeerClient, current: CurrentCluster, network: IOExecutor) {
    (self.peers, self.current, self.network) = (peers, current, network)
  }

  mutating func step() async {
    let cluster = current.value
    let due = schedule.due(
      among: cluster.topology.otherPeers, at: .now, heardAt: { peers.watch.heardAt($0) },
      chance: { .random(in: 0...1) })
    await probe(at: due, cluster)
  }

  func probe(at due: [Peer], _ cluster: Cluster) async {
    await withTaskGroup(of: Void.self) { group in
      for (index, peer) in due.enumerated() {
        if index >= Self.atOnceMax { await group.next() }
        group.addTask(executorPreference: network) { await probe(at: peer, cluster) }
      }
    }
  }

  private func probe(at peer: Peer, _ cluster: Cluster) async {
    var limits = cluster.limits
    limits.idleTimeout = min(limits.idleTimeout, Self.answerTimeout)
    await PeerLink(peers: peers, peer: peer, limits: limits, subject: "HEAD /", isBackground: true)
      .probe(cluster.topology.relayMark)
  }
}

extension PeerLink {
  /// Probes the peer with a request that any node serves from memory. Any response shows that the peer is alive.
  ///
  /// The probe uses its own connection and closes it afterwards, so that it leaves no unneeded connection open at the
  /// peer.
  func probe(_ mark: RelayMark) async {
    do throws(ExchangeError) {
      var connection = try await connect(isRepeatable: false)
      let head = HTTPRequestHead(
        method: "HEAD", target: HTTPTarget(key: []), fields: PeerProtocol.fields(to: peer, mark: mark))
      _ = try await ask(head, &connection)
      peers.metrics.recordReachability(of: peer.name, true)
    } catch {
      // The failure has already been recorded.
    }
  }
}
