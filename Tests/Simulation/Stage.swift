import KVCluster
import KVCore
import SimulationSupport

/// The steps of a story: a world with one key, in which only the script causes faults.
final class Stage {
  /// Longer than any request or round takes.
  private static let restTicks = 200.0

  let world: World
  /// The first case that the story has not reached.
  private(set) var missedCase: String?
  private var isHeld: (Agenda.Event) -> Bool = { _ in false }
  private var held: [Agenda.Event] = []

  init(_ world: World) { self.world = world }

  var hosts: [Host] { world.hosts }
  var heldCount: Int { held.count }

  /// What a host's disk has accepted for the key.
  func kind(at host: Int) -> RegisterValue.Kind? { hosts[host].disk.seen.files[0]?.registerValue.kind }

  func reach(_ situation: String, if isReached: Bool) {
    if isReached { return world.count(.casesReached) }
    missedCase = missedCase ?? "the story has not reached its case: \(situation)"
  }

  func run(forTicks ticks: Double = restTicks) {
    var isOver = false
    world.after(ticks) { isOver = true }
    while !isOver, let event = world.network.next() {
      if isHeld(event) { held.append(event) } else { world.handle(event) }
    }
  }

  /// Has a client ask through a host, and waits for all that follows.
  @discardableResult
  func operate(_ kind: ClientOperation.Kind, at host: Int, repeating earlier: ClientOperation? = nil) -> ClientOperation
  {
    let place = world.history.count
    SimulatedClient(world).operate(kind, 0, at: hosts[host], repeating: earlier) { _, _ in }
    run()
    return world.history[place]
  }

  // MARK: Messages

  /// Keeps the chosen events from happening, from now on. What was held before stays held.
  func hold(_ isChosen: @escaping (Agenda.Event) -> Bool) { isHeld = isChosen }

  func holdMessages(_ isChosen: @escaping (Parcel) -> Bool) {
    hold { if case .parcel(let parcel) = $0 { isChosen(parcel) } else { false } }
  }

  func disarm() { hold { _ in false } }

  /// Lets the held messages arrive. Held timeouts are dropped, as if they were longer.
  func release() {
    disarm()
    for case .parcel(let parcel) in held { world.handle(.parcel(parcel)) }
    held = []
    run()
  }

  /// Cuts hosts off from all others during a step.
  func without<Result>(_ absent: Int..., step: () -> Result) -> Result {
    var ways: UInt64 = 0
    for host in absent {
      for other in hosts.indices { ways |= world.network.way(host, other) | world.network.way(other, host) }
    }
    world.network.cut(ways)
    defer { world.network.mend(ways) }
    return step()
  }

  // MARK: Layouts

  /// Changes the list and moves the key. The first three hosts own it then.
  func move(to order: [Int]) {
    let wish = LayoutDriver.DesiredMembers(hosts: order, copies: 3)
    decide { $0.changing(to: LayoutDriver.list(wish, world.disks, $0), proposal: .none) }
    decide { $0.moving(Array($0.groups.indices), proposal: .none) }
    for host in hosts {
      guard let known = host.known, let member = host.member else { continue }
      GroupSync(host, known, member, world.groupNumbers[0]) {}.start()
      run()
    }
    decide { $0.switching(Array($0.groups.indices), proposal: .none) }
    decide { $0.finished(proposal: .none) }
  }

  /// Has hosts vanish, and the others go on without them.
  func giveUp(_ lost: Int...) {
    let members = Set(lost.compactMap { hosts[$0].member })
    for host in lost { hosts[host].vanish() }
    decide { $0.givingUp(members, proposal: .none, rules: world.layoutRules) }
  }

  private func decide(_ successor: (Layout) -> Layout) {
    guard let known = world.newestLayout.map({ world.decided(successor($0)) }) else { return }
    for host in hosts where host.isUp { host.adopt(known) }
  }
}
