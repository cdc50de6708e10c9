import KVCluster
import KVCore
import KVLinux

extension Coordinator {
  /// Reads a key's state from a quorum of its owners. The remaining owners are asked too if the first ones disagree or
  /// are slow.
  package nonisolated(nonsending) func read(_ key: Key, _ layout: Layout, _ cluster: Cluster) async throws(StaleLayout)
    -> QuorumRead.Outcome
  {
    let view = layout.view(of: key.slot)
    var reading = QuorumRead(view)
    let own = cluster.topology.ownMember
    let (asked, others) = view.initialQuorum(
      by: own, avoiding: acceptors.peers.health.unhealthy(among: view.voters, cluster.topology))
    // Ask the local disk last: it usually answers at once, while the requests to the others are in flight.
    let ownLast = asked.filter { $0 != own } + asked.filter { $0 == own }
    var call = QuorumCall<Reply>()
    call.ask(
      ownLast, then: others, within: cluster.limits.connectTimeout
    ) { member, tell in self.ask(key, member, layout, cluster) { tell(($0, member)) } }
    var (replyCount, hasAbstention) = (0, false)
    while true {
      switch await call.next() {
      case .answer((.staleLayout, _)): throw StaleLayout()
      case .answer(let (reply, member)):
        replyCount += 1
        if case .abstained = reply { hasAbstention = true }
        if let outcome = reading.record(reply, of: member) {
          if case .chosen(_, _, let behind) = outcome, let member = behind.first,
            cluster.topology.owns(key.slot)
          {
            repairQueue.scheduleRepair(key, at: member)
          }
          // An owner that abstains may be able to vote in a moment.
          if outcome == .unavailable, hasAbstention { throw StaleLayout() }
          return outcome
        }
        if case .answer = reply, replyCount < asked.count { continue }
        call.askRemainingOwners()
      case .timedOut, .cancelled: return reading.end()
      }
    }
  }

  /// A reply, and the member that was asked.
  private typealias Reply = (reply: Acceptors.Reply, asked: Member)

  private func ask(
    _ key: Key, _ member: Member, _ layout: Layout, _ cluster: Cluster,
    _ tell: @escaping @Sendable (Acceptors.Reply) -> Void
  ) {
    let request = ReadRequest(epoch: layout.groups[key.slot.group].epoch, key: key)
    if member == cluster.topology.ownMember {
      guard let answer = acceptors.answerAtOnce(request) else {
        return ask(.read, key, of: member, layout, .none, tell)
      }
      return tell(.init(answer, of: member, layout))
    }
    acceptors.peers.read(request, of: member, cluster) { [self] answer in
      if case .busy? = answer { return ask(.read, key, of: member, layout, .none, tell) }
      tell(.init(answer, of: member, layout))
    }
  }

}

extension View {
  /// Splits the owners into the quorum that a coordinator asks first, and the rest. The quorum is the coordinator's own
  /// disk and those after it. Unhealthy owners come last.
  func initialQuorum(by own: Member?, avoiding unhealthy: [Member]) -> (asked: [Member], others: [Member]) {
    // Sort by member number, so that a host asks the same peer about most keys, in larger batches.
    let voters = isMoving ? voters : voters.sorted()
    guard !isMoving, let own, let index = voters.firstIndex(of: own) else { return (voters, []) }
    let inTurn = Array(voters[index...] + voters[..<index]).putting(last: unhealthy)
    return (Array(inTurn.prefix(quorumCount)), Array(inTurn.dropFirst(quorumCount)))
  }
}

extension [Member] {
  func putting(last others: [Member]) -> [Member] {
    others.isEmpty ? self : filter { !others.contains($0) } + others.filter(contains)
  }
}

extension QuorumRead {
  /// Records one owner's reply. Returns the outcome, or nil if more replies are needed.
  fileprivate mutating func record(_ reply: Acceptors.Reply, of asked: Member) -> Outcome? {
    guard case .answer(let answer, let member) = reply else { return record(.unable, asked: asked, member: asked) }
    return record(answer, asked: asked, member: member)
  }
}
