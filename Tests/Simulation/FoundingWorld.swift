import SimulationSupport
import KVCluster
import KVCore

/// The round about the first layout alone: hosts whose files differ propose one at random, messages come in any order, get
/// lost and are repeated, hosts start anew, and one loses its disk. Some store values on their own meanwhile. At most one first
/// layout may ever be decided, and it must be made for the values that are there.
final class FoundingWorld {
  private enum Message {
    case prepare(round: Int)
    case count(round: Int)
    /// Whether the host has values.
    case counted(round: Int, Bool, from: Int)
    case accept(round: Int, Layout)
    case answer(round: Int, LayoutResponse, from: DiskID)
    case learn(Layout)
  }

  private struct Proposer {
    let ballot: Ballot
    let host: Int
    let boot: Int
    /// The hosts, with the disks that they had at the beginning.
    let targets: [Int]
    let disks: [Int: DiskID]
    var round: FoundingRound
    let cluster: ClusterID
    /// Which of the targets have values, as far as they have said so.
    var counted: [Int: Bool] = [:]
  }

  private static let hostCount = 5
  private static let stepCount = 300

  private var random: Randomness
  private let rules: LayoutRules
  private var disks = (0..<hostCount).map { DiskID(high: 0, low: UInt64($0)) }
  private var acceptors = (0..<hostCount).map { _ in LayoutAcceptor(.init(), horizon: 0) }
  /// Which hosts have stored something on their own.
  private var holders: Set<Int> = []
  private lazy var holds = (0..<Self.hostCount).map { _ in FoundingHold(rules: rules) }
  private var boots = Array(repeating: 0, count: hostCount)
  private var counters = Array(repeating: UInt64(1), count: hostCount)
  private var proposers: [Proposer] = []
  private var bag: [(target: Int, message: Message)] = []
  private var decided: Layout?
  /// The hosts with their disks that have agreed to it.
  private var founders: [Int: DiskID] = [:]
  private var hasLostDisk = false
  private var problem: String?
  private(set) var counts = Counts()

  init(seed: UInt64, rules: LayoutRules) {
    random = Randomness(seed: seed)
    self.rules = rules
  }

  func run() -> String? {
    for _ in 0..<Self.stepCount where problem == nil {
      switch random.below(30) {
      case 0, 1: propose(at: random.below(Self.hostCount))
      case 2 where random.chance(0.3): restart(random.below(Self.hostCount))
      case 3 where !hasLostDisk && random.chance(0.2): loseDisk(of: random.below(Self.hostCount))
      case 4 where random.chance(0.3): store(at: random.below(Self.hostCount))
      case 5 where random.chance(0.3): revoke(random.below(Self.hostCount))
      default: deliver()
      }
    }
    return problem
  }

  private func restart(_ host: Int) {
    counts[.kills] += 1
    boots[host] += 1
    acceptors[host] = LayoutAcceptor(acceptors[host].record, horizon: counters[host])
    holds[host] = FoundingHold(rules: rules)
    if let layout = acceptors[host].record.layout {
      holds[host].accept(layout, at: disks[host], hasValues: holders.contains(host))
    }
  }

  /// A client stores a value at a host that serves on its own.
  private func store(at host: Int) {
    guard acceptors[host].record.known == nil, !holds[host].blocksWrites, holders.insert(host).inserted else { return }
    if let decided, founders[host] == disks[host] { check(decided) }
  }

  /// A host does not hold its clients up for long because of a promise.
  private func revoke(_ host: Int) {
    guard holds[host].isRevocable else { return }
    acceptors[host].revokePromise()
    holds[host].revoke()
  }

  /// A value must lie on the only host of the first layout, or there must be several hosts with values, which then take in
  /// what others answer for. Under a layout for hosts without values, no host would look for it.
  private func check(_ layout: Layout) {
    let disks = Set(founders.filter { holders.contains($0.key) && self.disks[$0.key] == $0.value }.values)
    let members = layout.members.map(\.disk)
    if disks.isEmpty || disks == Set(members) || layout.current.copies == 1 && disks.isSubset(of: members) { return }
    problem = "a value was stored that the first layout is not made for"
  }

  private func loseDisk(of host: Int) {
    counts[.lostDisks] += 1
    hasLostDisk = true
    boots[host] += 1
    counters[host] = 1
    disks[host] = DiskID(high: 1, low: UInt64(host))
    acceptors[host] = LayoutAcceptor(.init(), horizon: 0)
    holders.remove(host)
    holds[host] = FoundingHold(rules: rules)
  }

  /// Any two lists have two hosts in common, of which one keeps its disk.
  private func propose(at host: Int) {
    guard acceptors[host].record.known == nil else { return }
    var targets = [0, 1] + (2..<Self.hostCount).filter { _ in random.chance(0.5) }
    random.shuffle(&targets)
    counters[host] += UInt64(random.pick([1, 1, 5]))
    let number = UInt16(Int(disks[host].high) * Self.hostCount + host + 1)
    let ballot = Ballot(counter: counters[host], member: Member(number))
    let cluster = ClusterID(high: ballot.counter, low: UInt64(number))
    let layout = layout(of: targets, with: holders, cluster, ballot)
    let round = FoundingRound(at: ballot, for: layout, askedOf: targets.map { disks[$0] }, rules: rules)
    proposers.append(
      Proposer(
        ballot: ballot, host: host, boot: boots[host], targets: targets,
        disks: Dictionary(uniqueKeysWithValues: targets.map { ($0, disks[$0]) }), round: round, cluster: cluster))
    for target in targets { bag.append((target, .prepare(round: proposers.count - 1))) }
  }

  /// As `LayoutPlan` has it.
  private func layout(of targets: [Int], with holders: Set<Int>, _ cluster: ClusterID, _ ballot: Ballot) -> Layout {
    let holding = targets.filter(holders.contains)
    let list = MemberList(
      (holding.count == 1 ? holding : targets).enumerated().map { index, target in
        LayoutMember(member: Member(UInt16(index + 1)), name: String(target), disk: disks[target])
      }, copies: holding.isEmpty ? 3 : 1)
    return Layout(first: list, of: cluster, proposal: ballot)
  }

  private func deliver() {
    guard !bag.isEmpty else { return propose(at: random.below(Self.hostCount)) }
    let place = random.below(bag.count)
    let (target, message) = bag[place]
    if random.chance(0.9) { bag.remove(at: place) } else { counts[.doubledMessages] += 1 }
    if random.chance(0.05) { return counts[.lostMessages] += 1 }
    switch message {
    case .prepare(let round):
      counters[target] = max(counters[target], proposers[round].ballot.counter)
      let answer = acceptors[target].prepare(proposers[round].ballot)
      if case .promised = answer { holds[target].promise() }
      self.answer(answer, to: round, from: target)
    case .count(let round):
      bag.append((proposers[round].host, .counted(round: round, holders.contains(target), from: target)))
    case .counted(let round, let hasValues, let host):
      if boots[target] == proposers[round].boot { count(hasValues, at: host, round) }
    case .accept(let round, let layout):
      if let known = acceptors[target].record.known, known.cluster != layout.cluster { return }
      counters[target] = max(counters[target], proposers[round].ballot.counter)
      let answer = acceptors[target].accept(proposers[round].ballot, layout)
      if answer == .done { holds[target].accept(layout, at: disks[target], hasValues: holders.contains(target)) }
      self.answer(answer, to: round, from: target)
    case .answer(let round, let answer, let disk):
      if boots[target] == proposers[round].boot { take(.answer(answer, from: disk), round) }
    case .learn(let layout): _ = acceptors[target].learn(layout)
    }
  }

  private func answer(_ answer: LayoutResponse, to round: Int, from host: Int) {
    bag.append((proposers[round].host, .answer(round: round, answer, from: disks[host])))
  }

  private func count(_ hasValues: Bool, at host: Int, _ round: Int) {
    let proposer = proposers[round]
    proposers[round].counted[host] = hasValues
    guard proposers[round].counted.count == proposer.targets.count else { return }
    let holding = Set(proposers[round].counted.filter(\.value).keys)
    take(.counted(layout(of: proposer.targets, with: holding, proposer.cluster, proposer.ballot)), round)
  }

  private func take(_ event: LayoutRound.Event, _ round: Int) {
    for effect in proposers[round].round.step(event) {
      switch effect {
      case .count:
        for target in proposers[round].targets { bag.append((target, .count(round: round))) }
      case .accept(let layout):
        for target in proposers[round].targets { bag.append((target, .accept(round: round, layout))) }
      case .decided(let layout):
        if let decided, decided != layout { problem = "two first layouts are decided" }
        // What was carried through may come to hosts that have stored something since they let it go.
        if decided == nil, layout.proposal == proposers[round].ballot {
          founders = proposers[round].disks
          check(layout)
        }
        decided = layout
        counts[.foundings] += 1
        for host in 0..<Self.hostCount where random.chance(0.5) { bag.append((host, .learn(layout))) }
      case .failed(let above):
        counters[proposers[round].host] = max(counters[proposers[round].host], above.counter)
      }
    }
  }
}
