import SimulationSupport
import KVCluster
import KVCore

/// Has the hosts do about the layout what nodes do: they tell each other what their operators' files ask for, agree on the
/// first layout, and follow the plans that nodes make.
final class PlanDriver: Government {
  private unowned let world: World
  private let rules: LayoutRules
  /// What all files will ask for in the end.
  private var target: DesiredMembers
  /// A host has one round under way at a time.
  private var proposingUntil: [Double]
  private var highest: [Ballot]
  private var decisions = Decisions()
  private var lastCluster: UInt64 = 0
  private var disaster: Disaster?

  init(_ world: World, rules: LayoutRules) {
    self.world = world
    self.rules = rules
    proposingUntil = world.hosts.map { _ in 0 }
    highest = world.hosts.map { _ in .none }
    target =
      world.options.copies > 3
      ? DesiredMembers(names: world.hosts.map { String($0.index) }, copies: world.options.copies)
      : Self.firstWish(&world.network.random, world.options.copies)
    for host in world.hosts {
      // Operators begin with files that differ.
      let isOther = world.network.random.chance(world.options.differingFiles)
      host.planning = Planning(isOther ? Self.firstWish(&world.network.random, world.options.copies) : target)
    }
  }

  /// Any two lists have two hosts in common, of which one disk may be lost: two clusters with nothing in common would be
  /// what was asked for.
  private static func firstWish(_ random: inout Randomness, _ copies: Int) -> DesiredMembers {
    var hosts = [0, 1, 2 + random.below(3)]
    let others = (2..<5).filter { !hosts.contains($0) }
    if random.chance(0.3) { hosts.append(random.pick(others)) }
    if random.chance(0.5) { random.shuffle(&hosts) }
    return DesiredMembers(names: hosts.map(String.init), copies: copies)
  }

  func start() {
    for host in world.hosts { tick(host) }
    if let ticks = world.options.disasterTicks {
      let disaster = Disaster(world, listed: { [unowned self] in target.names }) { [unowned self] in
        carryOut($0, at: $1)
      }
      self.disaster = disaster
      world.after(world.network.random.ticks(ticks)) { disaster.strike() }
    }
    if let ticks = world.options.wishTicks { world.again(ticks) { [self] in wishSomething() } }
  }

  // MARK: What has come of it

  var copies: Int { target.copies }
  var contradiction: String? { decisions.contradiction }

  var mayBeStopped: Bool { disaster?.hasGivenUp != true || leadsToNobody }

  /// Whether a host has accepted a layout with a list whose hosts are all gone: then no host can be given up either.
  private var leadsToNobody: Bool {
    let disks = Set(world.disks(where: { !$0.isGone }))
    return world.hosts.contains { host in
      host.layoutAcceptor.record.layout?.lists.contains { disks.isDisjoint(with: $0.members.map(\.disk)) } ?? false
    }
  }

  var needsNamelessHost: Bool {
    guard disaster?.isOver == false, let known = world.newestLayout(where: { !$0.isGone }) else { return false }
    let left = Set(world.disks(where: { !$0.isGone }))
    let givenUp = Set(known.members.filter { !left.contains($0.disk) }.map(\.member))
    return world.hosts.contains { host in
      guard !host.isGone, let accepted = host.layoutAcceptor.record.layout else { return false }
      return accepted.version > known.version && !accepted.isQuorum(left, without: givenUp)
    }
  }

  var isAtRest: Bool { unrest == nil }

  var unrest: String? {
    if let contradiction { return contradiction }
    if disaster?.isOver == false { return "nobody has been given up yet" }
    guard let newest = world.newestLayout else { return "no layout" }
    let list = newest.current
    if newest.next != nil { return "\(words(of: newest)) is still changing: \(progress(of: newest))" }
    if list.members.map(\.name) != target.names || list.copies != min(target.copies, target.names.count) {
      return "\(target.names.joined(separator: " ")) is wished, \(words(of: newest)) is there"
    }
    if list.members.contains(where: { world.hosts[Int($0.name) ?? 0].disk.id != $0.disk }) {
      return "a disk is missing in \(words(of: newest))"
    }
    return world.hosts.allSatisfy { $0.known?.version == newest.version } ? nil : "a host has an old layout"
  }

  private func progress(of layout: Layout) -> String {
    let lists = layout.lists.map { list in
      list.members.map { "\($0.member.number)@\($0.name)" + (layout.lost.contains($0.member) ? " lost" : "") }
        .joined(separator: " ")
    }
    let groups = world.groupNumbers.map { group in
      let goal = SyncedGroup(group: UInt8(group), epoch: layout.groups[group].epoch)
      let synced = world.hosts.filter { $0.planning?.synced.contains(goal) == true }.map(\.index)
      return "group \(group) \(layout.groups[group].phase), synced at \(synced)"
    }
    return "from " + lists.joined(separator: " to ") + "; " + groups.joined(separator: "; ")
  }

  private func words(of layout: Layout) -> String {
    let members = layout.current.members.map { "\($0.name) with disk \($0.disk.low)" }.joined(separator: ", ")
    return "version \(layout.version) of \(members), \(layout.current.copies) copies, where disks are "
      + world.disks.map { String($0.low) }.joined(separator: " ")
  }

  /// A host has accepted a first layout with a disk that is gone, and no host knows whether it was decided.
  var isHopeless: Bool {
    world.newestLayout == nil && hasAcceptedLostDisk
  }

  /// Whether a layout with a disk that is gone may still be decided. That disk counts as lost as one of a decided layout
  /// does.
  private var hasAcceptedLostDisk: Bool {
    let disks = world.disks
    return world.hosts.contains { host in
      host.layoutAcceptor.record.layout?.members.contains { !disks.contains($0.disk) } ?? false
    }
  }

  // MARK: Operators

  private func wishSomething() {
    let newest = world.newestLayout
    if let newest, world.isFull(newest), !hasAcceptedLostDisk { world.isWhole = true }
    // A list with none of the surviving hosts would be another cluster.
    if disaster?.isUnderWay == true { return }
    if world.network.random.chance(world.options.losses) { return loseDisk(newest) }
    world.count(.wishes)
    if let newest, newest.next == nil, world.hosts.allSatisfy({ $0.known != nil }) {
      target = following(newest)
    }
    for host in world.hosts where world.network.random.chance(0.8) {
      world.after(world.network.random.ticks(0...40)) { [self] in host.planning?.wish = target }
    }
  }

  private func following(_ layout: Layout) -> DesiredMembers {
    var names = target.names
    let spare = world.hosts.map { String($0.index) }.filter { !names.contains($0) }
    if let other = spare.first, world.network.random.chance(0.7) {
      names[world.network.random.below(names.count)] = other
    } else if names.count > 3 {
      names.remove(at: world.network.random.below(names.count))
    } else {
      names += spare.prefix(1)
    }
    return DesiredMembers(names: names, copies: target.copies)
  }

  private func loseDisk(_ newest: Layout?) {
    let lists = newest?.lists ?? []
    guard world.isWhole, target.copies >= 3, lists.allSatisfy({ $0.copies >= 3 }), newest != nil || !world.options.isOld
    else { return }
    let host = world.network.random.pick(world.hosts)
    guard world.outlivesDisk(of: host) else { return }
    world.isWhole = false
    world.loseDisk(of: host)
  }

  // MARK: Hosts

  private func tick(_ host: Host) {
    world.after(world.network.random.ticks(6...16)) { [self] in
      // What was called off is not wished any more.
      if let refused = host.known?.layout.refused, refused == target, let known = host.known?.layout {
        target = known.current.desired
      }
      if world.isCalm { host.planning?.wish = target }
      if host.isUp {
        for target in others(host) { exchange(host, target) }
        propose(host)
        syncGroups(host)
      }
      tick(host)
    }
  }

  /// Those that its file or its layout names.
  private func others(_ host: Host) -> [Int] {
    let names = (host.planning?.wish.names ?? []) + (host.known?.layout.members.map(\.name) ?? [])
    return Set(names.compactMap { Int($0) }).subtracting([host.index]).sorted()
  }

  private func exchange(_ host: Host, _ target: Int) {
    let (world, hello) = (world, hello(host))
    world.send(from: host, to: target) { [self] other in
      other.planning?.hear(hello, at: world.now)
      let own = self.hello(other)
      let isBehind = hello.version < own.version && (hello.cluster == nil || hello.cluster == own.cluster)
      let known = isBehind ? other.known : nil
      world.send(from: other, to: host.index) { host in
        host.planning?.hear(own, at: world.now)
        if let known { host.adopt(known) }
      }
    }
  }

  private func hello(_ host: Host) -> Hello {
    let hello = freshHello(host)
    host.planning?.lastHello = hello
    return hello
  }

  private func freshHello(_ host: Host) -> Hello {
    let (known, name) = (host.known?.layout, String(host.index))
    let wish = host.planning?.wish ?? target
    let placement = Placement(nodeCount: wish.names.count)
    let held = world.slots.indices.filter { host.disk.seen.files[$0] != nil }
    let stranded = held.count { wish.names[placement.owner(of: world.slots[$0])] != name }
    return Hello(
      name: name, disk: host.disk.id, process: UInt64(host.boot), cluster: known?.cluster, version: known?.version ?? 0,
      desired: wish, valueCount: UInt64(held.count), misplacedValueCount: UInt64(stranded),
      synced: (host.planning?.synced ?? []).filter { known?.groups[Int($0.group)].epoch == $0.epoch }
        .sorted { $0.group < $1.group })
  }

  // MARK: Rounds

  private func propose(_ host: Host) {
    guard proposingUntil[host.index] <= world.now else { return }
    let plan = plan(host)
    if let known = host.known?.layout {
      guard plan.isProposer, plan.nextLayout(known, .none) != nil else { return }
      begin(host) { [self] ballot in
        let round = LayoutRound(at: ballot, from: known, rules: rules) { plan.nextLayout($0, $1) }
        LayoutRun(host, round, ballot) { [self] in end(host, $0, $1) }.start()
      }
    } else if let list = plan.foundingMemberList() {
      let founders = plan.foundingHosts
      lastCluster += 1
      let cluster = ClusterID(high: 1, low: lastCluster)
      begin(host) { [self] ballot in
        let layout = Layout(first: list, of: cluster, proposal: ballot)
        let round = FoundingRound(at: ballot, for: layout, askedOf: founders.map(\.disk), rules: rules)
        let targets = founders.compactMap { Int($0.name) }
        FoundingRun(
          host, round, ballot, askedOf: targets, count: { [self] in count(host, targets, layout, $0) },
          ended: { [self] in end(host, $0, $1) }
        ).start()
      }
    }
  }

  private func plan(_ host: Host) -> LayoutPlan {
    LayoutPlan(
      known: host.known?.layout, ownHeartbeat: hello(host), heartbeats: host.planning?.hellos(at: world.now) ?? [],
      movingMax: Slot.groupCount, digest: { $0 })
  }

  /// Asks the founders again what they hold, and says what layout follows from that.
  private func count(_ host: Host, _ targets: [Int], _ layout: Layout, _ take: @escaping (Layout?) -> Void) {
    let (world, boot) = (world, host.boot)
    var missing = Set(targets).subtracting([host.index])
    let end = { [self] in
      guard missing.isEmpty else { return }
      take(plan(host).foundingMemberList().map { Layout(first: $0, of: layout.cluster, proposal: layout.proposal) })
    }
    for target in missing {
      world.send(from: host, to: target) { [self] other in
        let told = hello(other)
        world.send(from: other, to: host.index) { asker in
          guard asker.isUp(since: boot), missing.remove(target) != nil else { return }
          asker.planning?.hear(told, at: world.now)
          end()
        }
      }
    }
    end()
  }

  /// Has those who are left decide what an administrator orders, whether or not it is the host's turn.
  private func carryOut(_ order: AdministratorCommand, at host: Host) {
    guard let known = host.known?.layout else { return }
    begin(host) { [self] ballot in
      let rules = rules
      let round = LayoutRound(at: ballot, from: known, without: order.lost, rules: rules) { layout, ballot in
        order.nextLayout(layout, ballot, rules: rules)
      }
      LayoutRun(host, round, ballot) { [self] in end(host, $0, $1) }.start()
    }
  }

  private func begin(_ host: Host, _ body: @escaping (Ballot) -> Void) {
    proposingUntil[host.index] = world.now + 40
    host.ballot(above: highest[host.index], then: body)
  }

  private func end(_ host: Host, _ layout: Layout?, _ above: Ballot) {
    proposingUntil[host.index] = 0
    highest[host.index] = max(highest[host.index], above)
    guard let layout else { return }
    decisions.add(layout)
    world.count(.layouts)
    if layout.version == 1 { world.count(.foundings) }
    let known = world.decided(layout)
    host.adopt(known)
    for target in others(host) { world.send(from: host, to: target) { $0.adopt(known) } }
  }

  // MARK: Moving groups

  private func syncGroups(_ host: Host) {
    guard let known = host.known, let member = host.member, known.layout.next != nil else { return }
    for group in known.layout.groups.indices where known.layout.groups[group].phase == .moving {
      let goal = SyncedGroup(group: UInt8(group), epoch: known.layout.groups[group].epoch)
      if host.planning?.synced.contains(goal) ?? true { continue }
      guard world.groupNumbers.contains(group) else {
        host.planning?.sync(goal)
        continue
      }
      guard host.planning?.begins(goal, at: world.now) == true else { continue }
      let boot = host.boot
      GroupSync(host, known, member, group) { [self] in
        guard host.isUp(since: boot) else { return }
        host.planning?.sync(goal)
        world.count(.syncedGroups)
      }.start()
    }
  }
}

extension DesiredMembers {
  /// Of hosts in order, by ranges.
  fileprivate init(names: [String], copies: Int) {
    self.init(hosts: names.map { DesiredHost(name: $0) }, copies: copies, rule: .ranges)
  }
}
