import KVCluster
import KVCore
import KVLinux

/// The worker that periodically exchanges heartbeats with the other hosts. Heartbeats carry a decided layout to every
/// host, and each host's desired members to every host that must agree to them.
struct Heartbeat: Worker {
  /// The interval between rounds. `fastInterval` applies before the first layout, and between checks for news while
  /// values move.
  private static let normalInterval = Duration.seconds(1)
  private static let fastInterval = Duration.milliseconds(100)
  /// The interval at which the progress of other disks is saved. A power failure loses what was learned since the last
  /// save.
  private static let savingInterval = Duration.seconds(30)

  private typealias Reply = (name: String, isHeard: Bool)

  package let layouts: LayoutStore
  let current: CurrentCluster
  let reports: PeerReports
  package let peerRequests: PeerRequestHandler
  var nextSaving = Instant.after(Self.savingInterval)

  var nextRound = Instant.now
  /// The state at the last check between two rounds. The proposer is contacted only if there is news since then.
  var lastChecked: HostHeartbeat?
  /// The heartbeat that the last round sent, and the peer list that it used.
  var lastRound: (greeting: HostHeartbeat, peers: [Peer])?
  var schedule = HeartbeatSchedule(position: .random(in: 0..<Layout.membersMax))

  var pace: Duration {
    let hostCount = current.value.configuration.peers.count
    guard hostCount > 0, !layouts.founding.defersFounding else { return Self.normalInterval }
    if let known = layouts.knownLayout { return known.next == nil ? Self.normalInterval : Self.fastInterval }
    // Before the first layout, most rounds have news for all hosts.
    return min(Self.fastInterval * max(hostCount / Geometry.heartbeatsPerRound, 1), Self.normalInterval)
  }

  mutating func begin() async { await step() }

  mutating func step() async {
    // While values move, only the proposer waits for news. If all hosts were notified each time, the cost of a change
    // for each host would grow with the number of hosts.
    guard layouts.knownLayout?.next == nil || Instant.now >= nextRound else {
      let heartbeat = peerRequests.host.exchangeLocalState()
      if lastChecked.map(heartbeat.hasChanged(after:)) ?? true { await peerRequests.exchangeWithProposer() }
      return lastChecked = heartbeat
    }
    await sendRound()
    nextRound = .after(Self.normalInterval)
    if Instant.now >= nextSaving, layouts.hasUnsavedProgress {
      await layouts.saveProgress()
      nextSaving = .after(Self.savingInterval)
    }
    if layouts.founding.needsStandaloneUpdate { await layouts.founding.updateStandalone() }
    if layouts.lacksAddress { await layouts.applyReloadedConfiguration() }
  }

  /// Runs one round of heartbeats. Hosts that are known to be healthy may be skipped, unless there is news for all.
  private mutating func sendRound() async {
    let (cluster, heartbeat) = (current.value, peerRequests.host.exchangeLocalState())
    let peers = cluster.configuration.peers
    guard let last = exchange(&lastRound, with: (heartbeat, peers)), last.peers == peers,
      heartbeat.all.map(\.process) == last.greeting.all.map(\.process),
      layouts.knownLayout?.next != nil || !heartbeat.hasChanged(after: last.greeting)
    else { return await sendToAll(heartbeat) }
    let well = Set(reports.recent(within: HeartbeatSchedule.reportAgeMax).map(\.name))
    let health = peerRequests.acceptors.peers.health
    let (due, spared) = schedule.next(of: cluster.topology.otherStoringPeers) {
      well.contains($0.name) && health.state(of: $0) < .failing
    }
    if spared.isEmpty { return await sendToAll(heartbeat) }
    note(await send(due, orAlso: spared, cluster), to: heartbeat, cluster)
  }

  /// Sends heartbeats to the `due` hosts. If a hung host delays the round, also sends them to the `spared` hosts, whose
  /// reports would otherwise expire meanwhile.
  private func send(_ due: [Peer], orAlso spared: [Peer], _ cluster: Cluster) async -> [Reply] {
    await withTaskGroup(of: Reply?.self) { [peerRequests] group in
      var (replies, greetedCount) = ([Reply](), 0)
      func greet(_ peers: [Peer]) {
        greetedCount += peers.count
        for peer in peers {
          group.addTask(executorPreference: peerRequests.network) {
            (peer.name, await peerRequests.exchange(with: peer, cluster))
          }
        }
      }
      greet(due)
      group.addTask(executorPreference: peerRequests.network) {
        _ = await IOExecutor.current.wait(until: .after(Self.normalInterval))
        return nil
      }
      while replies.count < greetedCount, let event = await group.next() {
        if let reply = event { replies.append(reply) } else { greet(spared) }
      }
      group.cancelAll()
      return replies
    }
  }

  /// Exchanges heartbeats with all other hosts that store values.
  func sendToAll() async { await sendToAll(peerRequests.host.exchangeLocalState()) }

  private func sendToAll(_ heartbeat: HostHeartbeat) async {
    let cluster = current.value
    note(await peerRequests.exchangeWithAll(cluster), to: heartbeat, cluster)
  }

  private func note(_ replies: [Reply], to heartbeat: HostHeartbeat, _ cluster: Cluster) {
    peerRequests.host.recordRound(with: heartbeat, cluster, silent: replies.filter { !$0.isHeard }.map(\.name).sorted())
  }
}
