import KVCluster
import KVCore
import KVLinux
import KVStore

/// Runs the consensus rounds that decide layouts: the first layout, each following one, and those that an administrator
/// commands.
struct LayoutProposer: Sendable {
  package let layouts: LayoutStore
  let current: CurrentCluster
  let reports: PeerReports
  package let store: Store
  package let peers: PeerClient
  package let peerRequests: PeerRequestHandler
  package let network: IOExecutor

  private static let commandTimeout = Duration.seconds(20)

  /// The timeout of a round. It grows with the number of disks, because each disk writes a file that lists all others.
  private var roundTimeout: Duration { .seconds(5 + reports.diskCount / 50) }

  /// Runs rounds until the administrator's command is decided, whether or not this node is the regular proposer.
  /// Returns false if too few nodes agree in time.
  func execute(_ order: AdministratorCommand) async -> Bool {
    let deadline = Instant.after(Self.commandTimeout)
    var highest = Ballot.none
    while let known = layouts.knownLayout, order.nextLayout(known, .none) != nil {
      guard Instant.now < deadline,
        await IOExecutor.current.wait(until: .after(.milliseconds(Int.random(in: 1...50)))) == .timedOut
      else { return false }
      // A round now would outbid the round by which this restored disk regains its vote.
      if layouts.isRestored { continue }
      highest = max(
        highest,
        await decide(known, above: highest, without: order.lost) { layout, ballot in order.nextLayout(layout, ballot) })
    }
    return true
  }

  func decide(_ known: Layout, above highest: Ballot) async -> Ballot {
    await decide(known, above: highest, without: []) { layout, ballot in
      layouts.plan.nextLayout(layout.withOwnerTables(like: known), ballot)
    }
  }

  /// Runs one round for the layout that `following` derives. Returns the highest known ballot.
  private func decide(
    _ known: Layout, above highest: Ballot, without lost: Set<Member>,
    _ following: @escaping @Sendable (Layout, Ballot) -> Layout?
  ) async -> Ballot {
    guard let ballot = await store.ballot(above: highest) else { return highest }
    var round = LayoutRound(at: ballot, from: known, without: lost, propose: following)
    return await drive(ballot, { _ in round.start() }, { round.step($0) }) { effect, group in
      switch effect {
      case .prepare(let members): ask(.prepareLayout(ballot), members.map(\.name), to: &group)
      case .accept(let layout, let members): ask(.acceptLayout(ballot, layout), members.map(\.name), to: &group)
      case .decided(let layout):
        await announce(layout)
        return ballot
      case .settled: return ballot
      case .failed(let above): return max(above, ballot)
      }
      return nil
    }
  }

  func proposeFirstLayout(_ list: MemberList, above highest: Ballot) async -> Ballot {
    let hosts = layouts.plan.foundingHosts
    guard let ballot = await store.ballot(above: highest), !hosts.isEmpty else { return highest }
    let cluster = ClusterID(high: .random(in: 1...(.max)), low: .random(in: 0...(.max)))
    let layout = Layout(first: list, of: cluster, proposal: ballot)
    var round = FoundingRound(at: ballot, for: layout, askedOf: hosts.map(\.disk))
    return await drive(
      ballot,
      { group in
        ask(.prepareLayout(ballot), hosts.map(\.name), to: &group)
        return []
      }, { round.step($0) }
    ) { effect, group in
      switch effect {
      case .count:
        group.addTask(executorPreference: network) { .counted(await recountHostContents(hosts, list, cluster, ballot)) }
      case .accept(let layout): ask(.acceptLayout(ballot, layout), hosts.map(\.name), to: &group)
      case .decided(let layout):
        await announce(layout)
        return ballot
      case .failed(let above): return max(above, ballot)
      }
      return nil
    }
  }

  /// Asks all hosts again what they store, and returns the resulting first layout. Returns nil if a host does not
  /// respond or has been replaced.
  private func recountHostContents(_ hosts: [Hello], _ earlier: MemberList, _ cluster: ClusterID, _ ballot: Ballot)
    async -> Layout?
  {
    let replies = await peerRequests.exchangeWithAll(current.value)
    let plan = layouts.plan
    guard replies.allSatisfy(\.isHeard), plan.foundingHosts.map(\.disk) == hosts.map(\.disk),
      let list = plan.foundingMemberList(reusing: earlier)
    else { return nil }
    return Layout(first: list, of: cluster, proposal: ballot)
  }

  /// Drives a round to its end. `perform` executes each effect, which may send requests, and `step` receives each
  /// response. Returns the highest known ballot, which `perform` returns to end the round.
  func drive<Effect>(
    _ ballot: Ballot, _ begin: (inout TaskGroup<LayoutRound.Event>) -> [Effect],
    _ step: (LayoutRound.Event) -> [Effect],
    _ perform: (Effect, inout TaskGroup<LayoutRound.Event>) async -> Ballot?
  ) async -> Ballot {
    await withTaskGroup(of: LayoutRound.Event.self) { group in
      defer { group.cancelAll() }
      group.addTask(executorPreference: network) { await awaitRoundTimeout() }
      var effects = begin(&group)
      while true {
        guard !effects.isEmpty else {
          guard let event = await group.next() else { return ballot }
          effects = step(event)
          continue
        }
        if let highest = await perform(effects.removeFirst(), &group) { return highest }
      }
    }
  }

  package func ask(_ vote: BatchedDiskRequest.Vote, _ names: [String], to group: inout TaskGroup<LayoutRound.Event>) {
    let cluster = current.value
    let heard = Set(reports.recent().map(\.name))
    let batched = askByHost(vote, names.filter(heard.contains), to: &group, cluster)
    var seen: Set<String> = []
    for name in names where seen.insert(name).inserted {
      group.addTask(executorPreference: network) {
        // A host without a recent report may first have to learn that it was restored.
        if name != cluster.configuration.nodeName, !heard.contains(name) {
          await peerRequests.catchUp(with: name, cluster)
        }
        var given = BatchedDiskResponse.Vote.late
        if let answers = batched[name] {
          guard case .message(let answer) = await answers.next(until: .after(roundTimeout)) else {
            return .timedOut
          }
          given = answer
        }
        if given == .late { given = BatchedDiskResponse.Vote(await answer(to: vote.unbatched, of: name, cluster)) }
        // Ignore the vote of a disk that has forgotten votes, and may not know that yet.
        guard case .layout(let answer, let disk) = given, !reports.hasLostVotes(disk)
        else { return await awaitRoundTimeout() }
        return .answer(answer, from: disk)
      }
    }
  }

  /// Sends one message to each host with several of these disks. Returns where their votes will arrive, by name.
  private func askByHost(
    _ vote: BatchedDiskRequest.Vote, _ names: [String], to group: inout TaskGroup<LayoutRound.Event>, _ cluster: Cluster
  ) -> [String: Mailbox<BatchedDiskResponse.Vote>] {
    let sharing = Set(names).sorted().compactMap(cluster.topology.peer(named:)).filter(peers.canBatchWithOtherDisks)
    let hosts = Dictionary(grouping: sharing, by: \.host).sorted { $0.key < $1.key }.map(\.value).filter {
      $0.count > 1
    }
    let mailboxes = Dictionary(
      uniqueKeysWithValues: hosts.joined().map { ($0.name, Mailbox<BatchedDiskResponse.Vote>()) })
    for disks in hosts {
      group.addTask(executorPreference: network) {
        let requests = disks.map { BatchedDiskRequest(vote, ofDisk: $0.diskNumber) }
        let votes = await peers.votes(on: requests, at: disks[0].disk(0), cluster)
        for (index, disk) in disks.enumerated() { mailboxes[disk.name]?.put(votes?[index] ?? .absent) }
        return await awaitRoundTimeout()
      }
    }
    return mailboxes
  }

  /// Waits for the round's timeout. A silent host does not fail the round earlier, because the other hosts may form a
  /// quorum.
  private func awaitRoundTimeout() async -> LayoutRound.Event {
    _ = await IOExecutor.current.wait(until: .after(roundTimeout))
    return .timedOut
  }

  func answer(to request: PeerRequest, of name: String, _ cluster: Cluster) async -> PeerResponse? {
    if name == cluster.configuration.nodeName { return await peerRequests.handle(request) }
    guard let peer = cluster.topology.peer(named: name) else { return nil }
    return await peers.ask(request, of: peer, cluster)
  }

  /// Announces a decided layout to all hosts concurrently. A host that is not reached learns it from a later heartbeat.
  private func announce(_ layout: Layout) async {
    _ = await peerRequests.handle(.learnLayout(layout))
    let cluster = current.value
    await withDiscardingTaskGroup { group in
      for peer in cluster.topology.otherStoringPeers {
        group.addTask(executorPreference: network) { _ = await peers.ask(.learnLayout(layout), of: peer, cluster) }
      }
    }
  }
}
