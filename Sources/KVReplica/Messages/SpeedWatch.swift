import KVCluster
import KVCore
import KVLinux
import KVStore
import Logging
import Synchronization

/// The worker that determines every second which hosts are slow, and notifies them. While peers report this host as
/// slow, the worker also measures whether the process stalls.
struct SpeedWatch: Worker {
  private static let stallCheckInterval = Duration.milliseconds(50)
  /// How long a host is probed after it has delayed a request. `probeCount` is the number of probes in each period.
  private static let probeDuration = Duration.seconds(2)
  private static let probeCount = 3

  private let peers: PeerClient
  private let current: CurrentCluster
  private let reports: PeerReports
  private let logger: Logger
  private let host: HostMembers
  private var nextEvaluation = Instant.after(PeerSpeeds.period)
  private var pausedAt = Instant.now
  private(set) var pace = PeerSpeeds.period

  init(peers: PeerClient, current: CurrentCluster, reports: PeerReports, host: HostMembers, logger: Logger) {
    (self.peers, self.current, self.reports, self.host, self.logger) = (peers, current, reports, host, logger)
  }

  private var slow: SlowPeers { peers.slow }

  mutating func step() async {
    let (now, slept, wanted) = (Instant.now, Instant.now.since(pausedAt), pace)
    let isSlow = slow.state.withLock { state in
      if wanted == Self.stallCheckInterval { state.own.recordSleep(slept, inPlaceOf: wanted) }
      return state.own.isSlow(at: now)
    }
    if now >= nextEvaluation || wanted == PeerSpeeds.period {
      evaluateSpeeds(isOwnSlow: isSlow, at: now)
      probeStalledHosts(at: now)
      nextEvaluation = now.advanced(by: PeerSpeeds.period)
    }
    (pace, pausedAt) = (isSlow ? Self.stallCheckInterval : PeerSpeeds.period, .now)
  }

  private func evaluateSpeeds(isOwnSlow: Bool, at now: Instant) {
    let cluster = current.value
    // A very slow host occasionally misses a heartbeat, and must not count as healthy afterwards.
    let answering = Set(reports.recent().map(\.name))
    let diskCount = host.diskCount
    let (before, names) = slow.state.withLock { state in
      state.own.diskCount = diskCount
      let before = state.speeds.slowNames
      for peer in state.unanswered.endPeriod().compactMap(cluster.topology.peer(of:)) {
        state.speeds.note(.acceptance, of: peer.name, waited: PeerSpeeds.period)
      }
      state.speeds.evaluate(at: now, on: cluster.topology.hostName) { answering.contains($0) }
      let names = state.speeds.slowNames
      // A slow host includes itself, so that it delegates its rounds to the same owner as the other hosts do. It would
      // otherwise outbid that owner.
      state.names = names.union(isOwnSlow ? [cluster.configuration.nodeName] : []).union(
        state.own.slowDiskNames(at: now))
      state.names.formUnion(cluster.topology.layout?.diskNames(ofHostsAmong: state.names) ?? [])
      state.trends = state.trends.filter { $0.value.isRecent(at: now) }
      state.nextOffers = state.nextOffers.filter { [slow = state.names] in slow.contains($0.key) }
      return (before, names)
    }
    for name in names.symmetricDifference(before).sorted() where answering.contains(name) {
      let news = names.contains(name) ? "is much slower than the other hosts, and is asked last" : "is no longer slow"
      logger.info("\(name) \(news)", metadata: ["peer": "\(name)"])
    }
    let reported = names.union(cluster.topology.layout?.diskNames(ofHostsAmong: names) ?? [])
    for peer in reported.sorted().compactMap(cluster.topology.peer(named:)) {
      _ = peers.backgroundTasks.submit(about: nil) { [self] in await notify(peer, cluster) }
    }
  }

  /// Probes the hosts that have recently delayed a request. A single client meets each stall only once, and at a
  /// different disk each time, which gives too few samples. Probes need no disk, so they measure the host itself.
  private func probeStalledHosts(at now: Instant) {
    let cluster = current.value
    let names = slow.state.withLock { state in
      state.stalls = state.stalls.filter { now.since($0.value) < Self.probeDuration }
      return state.stalls.keys.sorted()
    }
    for host in names.compactMap(cluster.topology.peer(named:))
    where !peers.isLocal(host) && peers.health.state(of: host) < .silent {
      _ = peers.backgroundTasks.submit(about: nil) {
        for number in 1...Self.probeCount where Instant.now.since(now) < PeerSpeeds.period {
          guard await peers.ask(.reads([]), of: host, cluster) != nil else { return }
          _ = await IOExecutor.current.wait(until: now.advanced(by: PeerSpeeds.period * number / Self.probeCount))
        }
      }
    }
  }

  /// Notifies a peer that it is slow, and records its backlog of missed writes, which is known partly there and partly
  /// here.
  private func notify(_ peer: Peer, _ cluster: Cluster) async {
    let note = SlownessNote(
      isPersistent: slow.state.withLock { $0.speeds.isPersistentlySlow(peer.name) },
      syncMicroseconds: UInt32(clamping: host.usualSyncMicroseconds))
    let members = Set(cluster.topology.layout?.members.filter { $0.name == peer.name }.map(\.member) ?? [])
    var count = host.pendingRepairCount(besideSlow: members)
    count += slow.state.withLock { $0.unanswered.count(at: members) }
    guard case .backlog(let theirs)? = await peers.ask(.slow(note), of: peer, cluster) else { return }
    count += Int(theirs)
    slow.state.withLock { [count] in $0.trends[peer.name, default: BacklogTrend()].record(count, at: .now) }
  }
}

extension Layout {
  /// Returns the members that are slow because their host is. A data directory that stores values is not treated as a
  /// host, since its name may refer to that disk alone.
  fileprivate func diskNames(ofHostsAmong names: Set<String>) -> [String] {
    if names.isEmpty { return [] }
    let hosts = Set(members.filter { !$0.storesValues && names.contains($0.name) }.map(\.name))
    return members.filter { hosts.contains($0.host) }.map(\.name)
  }
}
