import KVCluster
import KVCore
import SimulationSupport

/// A cluster with three copies, most or all of whose hosts are restored from backups of different times. One other host may
/// come back with an empty disk, or not at all. Then hosts hear of each other in any order, restart, and lose messages.
///
/// In the end every host must vote, every key must have a quorum that finds what most of its backups had or something later,
/// and it must be possible to decide the next layout.
final class RecoveryWorld {
  private enum Message {
    case ask(VoteRecoveryRequest)
    case answer(Ballot, LayoutResponse, from: DiskID, isRestored: Bool)
  }

  private static let slots = [0x1000, 0x5000, 0x9000, 0xd000].map { Slot(number: $0) }
  private static let stepCount = 150
  /// How often each host asks after the faults are over.
  private static let calmRoundsMax = 4

  private var random: Randomness
  private let rules: LayoutRules
  private let first: Layout
  private var hosts: [RecoveringHost]
  private var backups: [Int: RecoveringHost.Disk] = [:]
  private var bag: [(source: Int, target: Int, message: Message)] = []
  /// Gives ballots, processes, disks and writes their numbers. No clock is so far behind that a ballot is used twice.
  private var clock: UInt64 = 100
  private(set) var counts = Counts()

  init(seed: UInt64, rules: LayoutRules) {
    random = Randomness(seed: seed)
    self.rules = rules
    let members = (0..<random.pick([3, 3, 4, 5])).map {
      LayoutMember(member: Member(UInt16($0 + 1)), name: String($0), disk: DiskID(high: 0, low: UInt64($0)))
    }
    first = Layout(first: MemberList(members, copies: 3), proposal: .none)
    hosts = members.map { RecoveringHost($0.name, .init(id: $0.disk, values: Self.slots.map { _ in 0 }), rules: rules) }
  }

  /// Nil, or what went wrong.
  func run() -> String? {
    for host in hosts.indices {
      hosts[host].start(as: tick())
      _ = hosts[host].vote { $0.learn(first) }
    }
    for _ in 0..<3 {
      serve()
      for host in hosts.indices where backups[host] == nil || random.chance(0.4) { backups[host] = hosts[host].disk }
    }
    if random.chance(0.7) { serve() }
    strike()
    let promised = Self.slots.indices.map(valueOfMostBackups)
    for _ in 0..<Self.stepCount { disturb() }
    calmDown()
    return problem(keeping: promised)
  }

  private func tick() -> UInt64 {
    clock += 1
    return clock
  }

  private var present: [Int] { hosts.indices.filter { !hosts[$0].isGone } }

  private func owners(of key: Int) -> [Int] { first.view(of: Self.slots[key]).owners.map { Int($0.number) - 1 } }

  // MARK: Before the disaster

  /// Writes and a new layout, each of which one host may miss.
  private func serve() {
    for key in Self.slots.indices where random.chance(0.5) {
      let (value, absent) = (Int(tick()), random.below(hosts.count + 1))
      for owner in owners(of: key) where owner != absent { hosts[owner].disk.values[key] = value }
    }
    let absent = random.below(hosts.count + 1)
    if random.chance(0.6) { _ = decide(among: hosts.indices.filter { $0 != absent }) }
    for host in hosts.indices { hosts[host].disk.bootCount += 1 }
    greetAll()
  }

  /// Runs a round about the next layout without faults. Returns whether that is decided.
  private func decide(among voters: [Int]) -> Bool {
    guard let known = hosts[voters[0]].disk.record.known else { return false }
    let ballot = Ballot(counter: tick(), member: Member(1))
    var round = LayoutRound(at: ballot, from: known, rules: rules) { $0.clearingRefused(proposal: $1) }
    var effects = round.start()
    while let effect = effects.popLast() {
      for voter in voters {
        let answer: LayoutResponse
        switch effect {
        case .prepare: answer = hosts[voter].vote(at: ballot) { $0.prepare(ballot) }
        case .accept(let layout, _): answer = hosts[voter].vote(at: ballot) { $0.accept(ballot, layout) }
        case .decided(let layout): return hosts[voter].vote { $0.learn(layout) }
        case .settled, .failed: return false
        }
        effects += round.step(.answer(answer, from: hosts[voter].disk.id))
      }
    }
    return false
  }

  private func strike() {
    var order = Array(hosts.indices)
    random.shuffle(&order)
    let least = hosts.count / 2 + 1
    let restoredCount = least + random.below(hosts.count - least + 1)
    for host in order.prefix(restoredCount) {
      counts[.restoredDisks] += 1
      if let backup = backups[host] { hosts[host].disk = backup }
    }
    if let host = order.dropFirst(restoredCount).first, random.chance(0.6) {
      counts[.lostDisks] += 1
      hosts[host].disk = .init(id: DiskID(high: 1, low: tick()), values: Self.slots.map { _ in 0 })
      hosts[host].isGone = random.chance(0.5)
    }
    for host in hosts.indices { hosts[host].start(as: tick()) }
  }

  private func valueOfMostBackups(_ key: Int) -> Int {
    let values = owners(of: key).map { hosts[$0].disk.values[key] }
    return values.first { value in values.count { $0 == value } > values.count / 2 } ?? 0
  }

  // MARK: After it

  private func disturb() {
    let host = random.pick(present)
    switch random.below(20) {
    case 0 where random.chance(0.3):
      counts[.kills] += 1
      hosts[host].start(as: tick())
    case 1...3: greet(random.pick(present), from: host)
    case 4...6: renew(host)
    case 7 where random.chance(0.3): giveUpTheGone(at: host)
    default:
      guard !bag.isEmpty else { return }
      let (source, target, message) = bag.remove(at: random.below(bag.count))
      if random.chance(0.1) { counts[.lostMessages] += 1 } else { handle(message, from: source, at: target) }
    }
  }

  /// The administrator gives one order, on any host that waits.
  private func calmDown() {
    bag = []
    greetAll()
    let waiting = present.filter { hosts[$0].isRestored }
    if !waiting.isEmpty { giveUpTheGone(at: random.pick(waiting)) }
    for _ in 0..<Self.calmRoundsMax {
      for host in present {
        renew(host)
        while let (source, target, message) = bag.popLast() { handle(message, from: source, at: target) }
      }
      greetAll()
    }
  }

  private func giveUpTheGone(at host: Int) {
    guard hosts[host].isRestored else { return }
    let gone = Set(hosts.indices.filter { hosts[$0].isGone }.map { first.members[$0].disk })
    hosts[host].lostVotes.giveUp(gone)
  }

  private func greetAll() { for host in present { for other in present { greet(other, from: host) } } }

  private func greet(_ other: Int, from host: Int) {
    guard host != other else { return }
    let remembered = hosts[other].take(hosts[host].hello)
    _ = hosts[host].take(hosts[other].hello)
    if let known = hosts[other].disk.record.known { _ = hosts[host].vote { $0.learn(known) } }
    if let remembered { hosts[host].noteRestored(remembered) }
  }

  private func renew(_ host: Int) {
    guard hosts[host].isRestored, let known = hosts[host].disk.record.known else { return }
    let ballot = Ballot(counter: tick(), member: Member(UInt16(host + 1)))
    perform(hosts[host].beginRenewal(at: ballot, from: known), ballot, at: host)
  }

  private func perform(_ effects: [VoteRecoveryRound.Effect], _ ballot: Ballot, at host: Int) {
    for effect in effects {
      switch effect {
      case .prepare(let members):
        let question = VoteRecoveryRequest(
          ballot: ballot, disk: hosts[host].disk.id, givenUp: hosts[host].lostVotes.givenUp)
        for other in members.compactMap({ Int($0.name) }) where !hosts[other].isGone {
          greet(other, from: host)
          bag.append((host, other, .ask(question)))
        }
      case .renewed(let accepted, let layout):
        hosts[host].endRenewal(at: ballot, accepted: accepted, layout, newID: DiskID(high: 1, low: tick()))
      case .failed: break
      }
    }
  }

  private func handle(_ message: Message, from source: Int, at host: Int) {
    switch message {
    case .ask(let question):
      let (ballot, isRestored) = (question.ballot, hosts[host].isRestored)
      guard !isRestored || hosts[host].lostVotes.record(question) else { return }
      let answer = hosts[host].vote(at: ballot) { $0.prepare(ballot) }
      bag.append((host, source, .answer(ballot, answer, from: hosts[host].disk.id, isRestored: isRestored)))
    case .answer(let ballot, let answer, let disk, let isRestored):
      guard hosts[host].round?.ballot == ballot, isRestored || !hosts[host].olderDisks.contains(disk) else { return }
      if isRestored { hosts[host].lostVotes.noteRestored(disk) }
      perform(hosts[host].round?.renewal.step(.answer(answer, from: disk)) ?? [], ballot, at: host)
    }
  }

  // MARK: The end

  private func problem(keeping promised: [Int]) -> String? {
    if let host = present.first(where: { hosts[$0].isRestored }) { return "host \(host) never votes again" }
    let voters = present.filter { first.member(of: hosts[$0].disk.id) != nil }
    for key in Self.slots.indices {
      let values = owners(of: key).filter(voters.contains).map { hosts[$0].disk.values[key] }.sorted()
      guard values.count >= 2 else { return "key \(key) has no quorum left" }
      // The quorum that knows least.
      if values[1] < promised[key] { return "key \(key) has lost what most of its backups had" }
    }
    return decide(among: voters) ? nil : "no layout can be decided any more"
  }
}
