import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// The worker that collects from all disks the usage of each prefix that has a quota, and records it in this host's
/// ledger.
struct QuotaCounter: Worker {
  private typealias Answers = [Member: [OwnerSums?]]

  private static let retryPause = Duration.milliseconds(100)
  /// How long to wait for the remaining disks once a majority of each slot's owners has responded.
  private static let stragglerTimeout = Duration.seconds(1)
  /// Limits the counts that no write has triggered, so that in a large cluster they query only this many disks per
  /// second.
  private static let idleRequestsPerSecond = 2

  private let ledger: QuotaLedger
  private let localSums: PrefixSums
  private let settings: SettingsCopy
  private let peers: PeerClient
  private let network: IOExecutor
  /// The cached result of `gaps`. Computing the gaps examines every slot, and a host may be down for days.
  private var lastGaps: (layoutVersion: UInt64, absent: Set<Member>, gaps: Set<Member>)?

  init(_ ledger: QuotaLedger, localSums: PrefixSums, _ settings: SettingsCopy, _ peers: PeerClient, network: IOExecutor)
  {
    (self.ledger, self.localSums, self.settings, self.peers, self.network) = (
      ledger, localSums, settings, peers, network
    )
  }

  var events: [Event] { [settings.changes, ledger.countRequested] }

  var pace: Duration {
    let sizes = settings.current.value.prefixQuotas
    return sizes.isEmpty ? Self.idlePace : ledger.isUrgent(sizes) ? Self.retryPause : QuotaAccount.countReuseAgeMax / 2
  }

  mutating func step() async {
    let cluster = settings.current.value
    let memberCount = cluster.topology.layout?.members.count ?? 1
    let due = ledger.beginCounts(
      of: cluster.prefixQuotas, idlePeriod: max(Self.idlePace, .seconds(memberCount / Self.idleRequestsPerSecond)))
    for start in stride(from: 0, to: due.count, by: PrefixSumsRequest.prefixesMax) {
      let batch = due[start...].prefix(PrefixSumsRequest.prefixesMax)
      let answers = await answers(about: batch.map(\.prefix), cluster)
      for (place, (prefix, mark)) in batch.enumerated() {
        let sums = answers.compactMapValues { $0[place] }
        let count = QuotaCount(sums, uncountedOwners: gaps(beside: Set(sums.keys), cluster.topology.layout))
        ledger.record(count, of: prefix, begunAt: mark)
      }
    }
  }

  private mutating func gaps(beside counted: Set<Member>, _ layout: Layout?) -> Set<Member> {
    guard let layout else { return counted.isEmpty ? [CountedSlots.standaloneMember] : [] }
    let absent = layout.storingMembers.subtracting(counted)
    if let lastGaps, lastGaps.layoutVersion == layout.version, lastGaps.absent == absent { return lastGaps.gaps }
    let gaps = layout.uncountedOwners(without: absent)
    if !absent.isEmpty { lastGaps = (layout.version, absent, gaps) }
    return gaps
  }

  private func answers(about prefixes: [[UInt8]], _ cluster: Cluster) async -> Answers {
    guard let layout = cluster.topology.layout else {
      let isAlone = cluster.topology.isStandalone || cluster.topology.otherPeers.isEmpty
      guard isAlone, cluster.configuration.diskPatterns.isEmpty else { return [:] }
      return [CountedSlots.standaloneMember: await localSums.sums(of: prefixes, in: .all)]
    }
    let storing = layout.storingMembers
    // A disk and its replacement have the same name.
    let named = Dictionary(grouping: layout.members.filter { storing.contains($0.member) }, by: \.name)
    let gathering = PartsGathering<Answers>(peers: peers, network: network, stragglerTimeout: Self.stragglerTimeout) {
      name in
      await answer(about: prefixes, of: named[name]?.map(\.member) ?? [], layout, cluster)
    }
    func merged(_ parts: [String: Result<Answers, ExchangeError>]) -> Answers {
      Answers(parts.values.flatMap { (try? $0.get()) ?? [:] }.map { ($0.key, $0.value) }) { first, _ in first }
    }
    return merged(
      await gathering.parts(of: Set(named.keys)) { parts in
        layout.hasMajorities(without: storing.subtracting(merged(parts).filter { !$1.contains(nil) }.keys))
      })
  }

  /// Requests the sums from the first of `members` that responds. The members share a name, and only one of them is
  /// installed.
  private func answer(about prefixes: [[UInt8]], of members: [Member], _ layout: Layout, _ cluster: Cluster) async
    -> Result<Answers, ExchangeError>
  {
    // Silent hosts are skipped: writes wait for the count, and must not wait for a host that hangs.
    for member in members where cluster.topology.peer(of: member).map(peers.health.state) != .silent {
      let request = PrefixSumsRequest(layoutVersion: layout.version, member: member, prefixes: prefixes)
      if case .sizes(let sums)? = await peers.ask(.sizes(request), of: member, cluster), sums.count == prefixes.count {
        return .success([member: sums])
      }
    }
    return .failure(.refused(Failure(.unavailable, "SIZES: the disk cannot count now")))
  }
}
