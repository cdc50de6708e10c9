import KVCore
import SimulationSupport
import Synchronization

/// Edits `[Peers]` and `Replicas=` on all hosts, one host after another, and does not wait for values to have moved.
final class Administrator: Sendable {
  /// What the files are to say.
  private struct DesiredMembers: Sendable {
    /// The numbers of the listed hosts.
    var members: [Int]
    var copies: Int
  }

  private let driver: Driver
  private let hosts: [SimulatedHost]
  private let setting: Setting
  private let desired: Mutex<DesiredMembers>

  init(of hosts: [SimulatedHost], _ setting: Setting, _ driver: Driver) {
    (self.hosts, self.setting, self.driver) = (hosts, setting, driver)
    desired = Mutex(DesiredMembers(members: Array(0..<setting.memberCount), copies: setting.copies))
  }

  /// The hosts that are listed.
  var members: [SimulatedHost] { desired.withLock { $0.members }.map { hosts[$0] } }
  var copies: Int { desired.withLock { $0.copies } }

  /// Makes changes until that second.
  func run(until endSeconds: Double) async throws {
    while setting.has(.members) || setting.has(.reorders) {
      let seconds = driver.draw { $0.ticks(0.5...8) }
      guard driver.seconds + seconds < endSeconds else { return }
      await pause(seconds)
      if setting.has(.members) { try await changeMembers() } else { await reorder() }
    }
  }

  /// Gives all hosts the same list in another order.
  func reorder(within seconds: Double = 2) async {
    desired.withLock { desired in
      let members = desired.members
      let shift = driver.draw { 1 + $0.below(members.count - 1) }
      desired.members = Array(members[shift...] + members[..<shift])
    }
    await publish(within: seconds)
  }

  /// Has two hosts change places in the list. By ranges, each gets the keys of the other.
  func swap(_ first: SimulatedHost, _ second: SimulatedHost) async {
    let partners = [first.index: second.index, second.index: first.index]
    desired.withLock { $0.members = $0.members.map { partners[$0] ?? $0 } }
    await publish(within: 0)
  }

  func change(copies: Int) async {
    desired.withLock { $0.copies = copies }
    await publish(within: 0)
  }

  func remove(_ host: SimulatedHost) async {
    desired.withLock { $0.members.removeAll { $0 == host.index } }
    await publish(within: 0)
  }

  func replace(_ host: SimulatedHost, by other: SimulatedHost) async throws {
    desired.withLock { $0.members = $0.members.map { $0 == host.index ? other.index : $0 } }
    await publish(within: 2)
    try await other.start()
  }

  /// Replaces a host by one that is not listed, or else removes it.
  func dismiss(_ host: SimulatedHost) async throws {
    let listed = desired.withLock { $0.members }
    guard let other = hosts.first(where: { !listed.contains($0.index) }) else { return await remove(host) }
    try await replace(host, by: other)
  }

  func list(_ listed: some Sequence<SimulatedHost>) async {
    let members = listed.map(\.index)
    desired.withLock { $0.members = members }
    await publish(within: 0)
  }

  /// Adds, removes or replaces a host, or changes the number of copies. A host that was removed goes on running, and may be added again.
  private func changeMembers() async throws {
    let (change, outsider, place) = driver.draw { [hosts] random in
      let members = desired.withLock { $0.members }
      let outsiders = hosts.indices.filter { !members.contains($0) }
      return (random.below(4), outsiders.isEmpty ? nil : random.pick(outsiders), random.below(members.count))
    }
    desired.withLock { desired in
      switch (change, outsider) {
      case (0, _) where setting.mayChangeCopies: desired.copies = desired.copies == 1 ? 3 : 1
      case (1, let outsider?): desired.members[place] = outsider
      case (2, _) where desired.members.count > Setting.memberCountMin, (_, nil): desired.members.remove(at: place)
      case (_, let outsider?): desired.members.append(outsider)
      }
    }
    await publish(within: 2)
    for host in members where !host.isInstalled { try await host.start() }
  }

  private func publish(within seconds: Double) async {
    let said = desired.withLock { $0 }
    driver.note(
      "changes of the list", "list \(said.members.map { hosts[$0].name }.joined(separator: " ")), \(said.copies) copies"
    )
    for host in hosts {
      // Another change may have overtaken this one.
      let (peers, copies) = desired.withLock { ($0.members.map(SimulatedHost.peer), $0.copies) }
      host.take { ($0.peers, $0.cluster.copies) = (peers, copies) }
      await pause(driver.draw { $0.ticks(0...seconds / 8) })
    }
    await pause(driver.draw { $0.ticks(seconds / 2...seconds) })
  }
}

extension Randomness {
  mutating func shuffled<Element>(_ elements: [Element]) -> [Element] {
    var elements = elements
    shuffle(&elements)
    return elements
  }
}
