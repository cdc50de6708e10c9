import KVCluster
import KVCore
import SimulationSupport

/// Hosts with one to three disks, which follow their plans while single disks and whole hosts fail, and disks are added, removed and
/// replaced. Messages about the layout come in any order or never. It needs the small geometry.
final class DiskWorld {
  /// A data directory, or a further disk.
  final class Voter {
    let host: Int
    let number: Int
    let id: DiskID
    let mebibytes: Int
    var acceptor = LayoutAcceptor(.init(), horizon: 0)
    var hasFailed = false
    var isLeaving: Bool

    init(host: Int, number: Int, _ random: inout Randomness) {
      (self.host, self.number, isLeaving) = (host, number, number == 0)
      (id, mebibytes) = (DiskID(high: 0, low: random.next()), random.pick([1000, 1000, 4000]))
    }
  }

  private final class Proposal {
    let ballot: Ballot
    let proposer: Voter
    var round: LayoutRound

    init(_ ballot: Ballot, _ proposer: Voter, _ round: LayoutRound) {
      (self.ballot, self.proposer, self.round) = (ballot, proposer, round)
    }
  }

  var random: Randomness
  let wish: DesiredMembers
  var voters: [Voter] = []
  var downHosts: Set<Int> = []
  /// PREPAREs, and with a layout ACCEPTs.
  private var bag: [(proposal: Proposal, disk: DiskID, layout: Layout?)] = []
  private var counter: UInt64 = 0
  /// By version.
  var decided: [Layout] = []
  var problem: String?
  var counts = Counts()

  init(seed: UInt64) {
    var random = Randomness(seed: seed)
    let hostCount = random.pick([1, 2, 3, 3, 4, 5])
    wish = DesiredMembers(
      hosts: (0..<hostCount).map { DesiredHost(name: "\($0)") }, copies: random.pick([1, 3, 3, 3]),
      rule: random.pick([.ranges, .rendezvous]))
    for host in 0..<hostCount {
      for number in 0...max(1 + random.below(3), 4 - hostCount) {
        voters.append(Voter(host: host, number: number, &random))
      }
    }
    self.random = random
  }

  func run() -> String? {
    guard let list = plan(of: voters[0]).foundingMemberList() else { return "there is no first layout" }
    note(Layout(first: list, proposal: .none))
    settle()
    for _ in 0..<3 where problem == nil {
      for _ in 0..<600 {
        if random.chance(0.02) {
          causeTrouble()
        } else if bag.isEmpty || random.chance(0.03) {
          propose()
        } else {
          deliver(lossShare: 0.1)
        }
      }
      downHosts = []
      for voter in voters { voter.hasFailed = false }
      settle()
      checkAtRest()
      loseForGood()
    }
    return problem
  }

  var living: [Voter] { voters.filter { !$0.hasFailed && !downHosts.contains($0.host) } }

  /// Lets the hosts decide all that they can, with no message lost.
  func settle() {
    var quietCount = 0
    for _ in 0..<500 where quietCount < 3 {
      let before = decided.count
      for voter in living { _ = voter.acceptor.learn(decided[before - 1]) }
      propose(isDue: true)
      while !bag.isEmpty { deliver(lossShare: 0) }
      quietCount = decided.count == before ? quietCount + 1 : 0
    }
    if quietCount < 3 { problem = problem ?? "the layout changes for ever" }
  }

  private func plan(of own: Voter) -> LayoutPlan {
    let others = living.filter { $0 !== own }.map(hello)
    return LayoutPlan(known: own.acceptor.record.known, ownHeartbeat: hello(of: own), heartbeats: others) {
      $0 + [UInt8](repeating: 1, count: 16)
    }
  }

  /// A disk has all of a group as soon as it knows that the group moves; other worlds are about that.
  private func hello(of voter: Voter) -> Hello {
    let known = voter.acceptor.record.known
    var hello = Hello(
      name: MemberName.of("\(voter.host)", disk: voter.number), disk: voter.id, cluster: known?.cluster,
      version: known?.version ?? 0, desired: wish,
      synced: (known?.groups ?? []).enumerated().map { SyncedGroup(group: UInt8($0), epoch: $1.epoch) })
    hello.space = DiskSpace(mebibytes: voter.mebibytes)
    let own = voter.number == 0 ? voters.filter { $0.host == voter.host } : []
    (hello.leavingDiskNumbers, hello.overdueDiskNumbers) = (
      Set(own.filter(\.isLeaving).map(\.number)), Set(own.filter(\.hasFailed).map(\.number))
    )
    return hello
  }

  /// Any member may take itself for the proposer, unless the round `isDue` for the one that is.
  private func propose(isDue: Bool = false) {
    guard !living.isEmpty, let voter = isDue ? living.first(where: { plan(of: $0).isProposer }) : random.pick(living)
    else { return }
    for other in living where random.chance(0.5) { _ = other.acceptor.learn(decided[decided.count - 1]) }
    guard let known = voter.acceptor.record.known else { return }
    counter += 1
    let ballot = Ballot(counter: counter, member: Member(1))
    let following = plan(of: voter).nextLayout(known, ballot)
    if known.next == nil, let next = following?.next { checkGivingUp(from: known.current, to: next) }
    let proposal = Proposal(ballot, voter, LayoutRound(at: ballot, from: known) { _, _ in following })
    perform(proposal.round.start(), proposal)
  }

  private func perform(_ effects: [LayoutRound.Effect], _ proposal: Proposal) {
    for effect in effects {
      switch effect {
      case .prepare(let members): bag += members.map { (proposal, $0.disk, nil) }
      case .accept(let layout, let members): bag += members.map { (proposal, $0.disk, layout) }
      case .decided(let layout):
        note(layout)
        _ = proposal.proposer.acceptor.learn(layout)
      case .failed, .settled: break
      }
    }
  }

  private func deliver(lossShare: Double) {
    let (proposal, disk, layout) = bag.remove(at: random.below(bag.count))
    guard !random.chance(lossShare), let voter = living.first(where: { $0.id == disk }) else {
      return counts[.lostMessages] += 1
    }
    let answer = layout.map { voter.acceptor.accept(proposal.ballot, $0) } ?? voter.acceptor.prepare(proposal.ballot)
    if !random.chance(lossShare) { perform(proposal.round.step(.answer(answer, from: disk)), proposal) }
  }

  private func note(_ layout: Layout) {
    guard layout.version > decided.count else {
      if decided[Int(layout.version) - 1] != layout {
        problem = problem ?? "two layouts of version \(layout.version) are decided"
      }
      return
    }
    counts[.layouts] += 1
    if layout.lists != decided.last?.lists { layout.lists.forEach(checkPlaces) }
    decided.append(layout)
  }
}
