import SimulationSupport
import KVCluster
import KVCore

/// Most copies of some values are gone at once, with their hosts. An administrator has those that are left go on without
/// them, and then the hosts come back with empty disks.
///
/// What only the lost had is lost. So of a key that had lost most of its owners, one thing more may happen at one moment: its
/// value becomes what one of those that are left had. Of all others nothing may be lost.
final class Disaster {
  private unowned let world: World
  /// Carries an order about the layout out at a host.
  private let carryOut: (AdministratorCommand, Host) -> Void
  /// The hosts that will be listed.
  private let listed: () -> [String]
  private var victims: [Int] = []
  /// Where in the history the loss of a key stands.
  private var losses: [(key: Int, place: Int)] = []
  private(set) var isOver = false
  /// Whether an order to give up hosts was issued, because too few were left.
  private(set) var hasGivenUp = false
  /// Whether the hosts are gone, and not all is whole again.
  var isUnderWay: Bool { !victims.isEmpty && !world.isWhole }

  init(_ world: World, listed: @escaping () -> [String], carryOut: @escaping (AdministratorCommand, Host) -> Void) {
    self.world = world
    self.listed = listed
    self.carryOut = carryOut
  }

  /// Happens as soon as there is enough that can be lost. Each list that a host wishes keeps at least one host:
  /// otherwise the others would be a new cluster.
  func strike() {
    guard let newest = world.newestLayout, world.hosts.allSatisfy({ $0.known != nil }), !world.isCalm else {
      if world.isCalm { isOver = true } else { world.after(20) { [self] in strike() } }
      return
    }
    var doomed = newest.lists.flatMap(\.members).compactMap { Int($0.name) }
    doomed = Array(Set(doomed)).sorted()
    world.network.random.shuffle(&doomed)
    let least = (newest.current.copies + 1) / 2
    doomed = Array(doomed.prefix(least + world.network.random.below(2)))
    let lists = newest.lists.map { $0.members.map(\.name) } + world.hosts.compactMap { $0.planning?.wish.names }
    let areLeft = (lists + [listed()]).allSatisfy { names in names.contains { !doomed.contains(Int($0) ?? 0) } }
    guard areLeft else { return world.after(20) { [self] in strike() } }
    lose(doomed)
  }

  private func lose(_ doomed: [Int]) {
    world.isWhole = false
    victims = doomed
    for key in world.keys.indices where isLost(key) {
      losses.append((key, world.history.count))
      var loss = ClientOperation(key: key, kind: .loss(to: []), value: 0, begun: world.now)
      loss.result = .done
      world.history.append(loss)
    }
    for victim in victims {
      world.count(.lostDisks)
      world.hosts[victim].vanish()
    }
    world.onAdoption = { [unowned self] in noteLeft($0, $1) }
    world.after(world.network.random.ticks(10...80)) { [self] in giveUp() }
  }

  /// Whether a layout that a host uses, or has accepted, has most of the key's owners among the victims.
  private func isLost(_ key: Int) -> Bool {
    let lost = Set(victims.map { world.hosts[$0].disk.id })
    let records = world.hosts.map(\.layoutAcceptor.record)
    return records.flatMap { [$0.known, $0.layout] }.compactMap(\.self).contains { layout in
      let members = Set(layout.members.filter { lost.contains($0.disk) }.map(\.member))
      return layout.lists.contains { list in
        let owners = list.owners(of: world.slots[key])
        return 2 * owners.count { members.contains($0) } >= owners.count
      }
    }
  }

  /// What a host that is left has when it first goes by a layout without the victims may be a key's value from then on.
  private func noteLeft(_ host: Host, _ newer: DecidedLayout) {
    guard !newer.layout.lost.isEmpty, let member = newer.layout.member(of: host.disk.id) else { return }
    for (key, place) in losses where newer.views[key].hasVoter(member) {
      guard case .loss(var left) = world.history[place].kind else { continue }
      let held = host.disk.seen.files[key]
      // Who stands in for others begins with nothing.
      let isOwner = newer.layout.lists.contains { $0.owners(of: world.slots[key]).contains(member) }
      let value = isOwner && held?.registerValue.kind == .value ? held?.registerValue.valueBytes : nil
      if !left.contains(value) { left.append(value) }
      world.history[place].kind = .loss(to: left)
      world.history[place].ended = world.now
    }
  }

  /// The administrator goes to a host that is left and knows as much as any, until it is done.
  private func giveUp() {
    let left = world.hosts.filter { $0.isUp && $0.member != nil }
    guard let host = left.max(by: { $0.known?.version ?? 0 < $1.known?.version ?? 0 }),
      let known = host.known?.layout, let hello = host.planning?.lastHello
    else { return world.after(20) { [self] in giveUp() } }
    let names = victims.filter { victim in
      known.member(of: world.hosts[victim].disk.id).map { !known.lost.contains($0) } ?? false
    }.map(String.init)
    guard !names.isEmpty else { return comeBack() }
    do throws(AdministratorCommand.Refusal) {
      let heard = host.planning?.hellos(at: world.now) ?? []
      carryOut(try .givingUp(names, of: known, heard: heard, own: hello), host)
      hasGivenUp = true
    } catch {
      // Enough may be left by now, where a change has come to its end without them.
      if error.isUnnecessary { return comeBack() }
    }
    world.after(world.network.random.ticks(40...80)) { [self] in giveUp() }
  }

  private func comeBack() {
    for victim in victims {
      world.after(world.network.random.ticks(0...60)) { [self] in
        world.hosts[victim].comeBack(with: world.newDisk())
      }
    }
    isOver = true
    goBack()
  }

  /// Where a change leads to too many of the lost, the administrator calls it off.
  private func goBack() {
    let host = world.hosts.filter { $0.isUp }.max { $0.known?.version ?? 0 < $1.known?.version ?? 0 }
    if let host, let known = host.known?.layout, let hello = host.planning?.lastHello {
      let plan = LayoutPlan(known: known, ownHeartbeat: hello, heartbeats: [], digest: { $0 })
      if plan.isChangeImpossible(known), let order = try? AdministratorCommand.cancellingChange(known) {
        carryOut(order, host)
      }
    }
    world.after(world.network.random.ticks(60...120)) { [self] in goBack() }
  }
}
