import KVCore
import KVLinux
import KVServer
import Logging
import SimulationSupport
import Synchronization

/// A cluster of nodes as they are shipped, with clients and faults.
final class NodeWorld: Sendable {
  private static let keyCount = 4
  private static let clientCount = 3
  private static let faultSeconds = 45.0
  /// How long after the last fault all must be at rest.
  private static let settlesWithin = 300.0

  private struct State {
    var history: [ClientOperation] = []
    var verdict: String??
    var events: [String] = []
  }

  private let driver: Driver
  private let network: SimulatedNetwork
  private let client: SimulatedClient
  private let hosts: [SimulatedHost]
  private let setting: Setting
  private let threads: IOExecutor
  private let state = Mutex(State())

  init(seed: UInt64, in directory: String, _ logger: @escaping @Sendable (Driver) -> Logger) throws {
    let driver = Driver(seed: seed)
    let threads = try IOExecutor(name: "world", threadCount: 0)
    let network = SimulatedNetwork(driver, on: threads)
    let closer = try FileCloser()
    let setting = driver.draw { Setting(seed: seed, &$0) }
    (self.driver, self.threads, self.network, self.setting) = (driver, threads, network, setting)
    client = SimulatedClient(network: network)
    hosts = (0..<setting.hostCount).map { index in
      var configuration = Configuration(nodeName: "node\(index + 1)")
      configuration.peers = (0..<setting.hostCount).map(SimulatedHost.peer)
      configuration.cluster.copies = setting.copies
      configuration.minimumFree = .bytes(0)
      configuration.moveBytesPerSecondMax = setting.moveBytesPerSecondMax
      if setting.splitsValues {
        (configuration.cluster.splitAboveBytes, configuration.cluster.partRetention) = (30_000, .seconds(10))
        configuration.s3.uploadExpiry = .seconds(60)
      }
      return SimulatedHost(index, configuration, in: directory, driver, network, closer, logger(driver))
    }
    for host in hosts { network.add(host) }
  }

  /// Nil if all went well, or what went wrong.
  func run() -> String? {
    _ = driver.add(Driver.Crew(executors: [threads], skewNanoseconds: 0))
    Task(executorPreference: threads) { await self.live() }
    let isOver = driver.run { state.withLock { $0.verdict != nil } }
    return isOver ? state.withLock { $0.verdict ?? nil } : "nothing would ever happen again"
  }

  /// What happened, for people.
  var story: [String] {
    state.withLock { state in
      state.events
        + state.history.map { "key \($0.key) \($0.kind) \($0.value): \($0.begun) to \($0.ended) \($0.result)" }
    }
  }

  private func note(_ event: String) {
    let time = driver.seconds
    state.withLock { $0.events.append("\(time): \(event)") }
  }

  private func live() async {
    do {
      for host in hosts { try host.start() }
      guard await isServing() else { return end("the cluster does not begin to serve") }
      note("serves, with \(setting.copies) copies on \(hosts.count) hosts")
      await withDiscardingTaskGroup { group in
        for _ in 0..<Self.clientCount { group.addTask(executorPreference: threads) { await self.act() } }
        group.addTask(executorPreference: threads) { await self.fail() }
        group.addTask(executorPreference: threads) { await self.rearrange() }
      }
      try calmDown()
      end(await problemAtRest())
    } catch {
      end("\(error)")
    }
  }

  private func end(_ problem: String?) {
    state.withLock { state in
      let wrong = (0..<Self.keyCount).first { key in
        !Checker(state.history.filter { $0.key == key }).isLinearizable
      }
      state.verdict = .some(wrong.map { "the history of key \($0) is not linearizable" } ?? problem)
    }
  }

  // MARK: Clients

  private func isServing() async -> Bool {
    while driver.seconds < 120 {
      var isServing = true
      for host in hosts where await read(0, at: host.index) != .found(nil) { isServing = false }
      if isServing { return true }
      await pause(0.5)
    }
    return false
  }

  private func read(_ key: Int, at host: Int) async -> ClientOperation.Result {
    await client.result(of: ClientOperation(key: key, kind: .get, value: 0, begun: driver.seconds), at: host)
  }

  private func act() async {
    while driver.seconds < Self.faultSeconds {
      await pause(driver.draw { $0.ticks(0.01...2) })
      let host = driver.draw { [hosts] in $0.pick(hosts).index }
      let key = driver.draw { $0.below(Self.keyCount) }
      await operate(kind(of: key), key, at: host)
    }
  }

  private func kind(of key: Int) -> ClientOperation.Kind {
    let values = state.withLock { $0.history.filter { $0.key == key && $0.result == .done }.suffix(3).map(\.value) }
    return driver.draw { random in
      switch random.below(9) {
      case 0...3: .get
      case 4...5: .put
      case 6: .delete
      case 7: .create
      default: .exchange(expected: values.isEmpty ? nil : random.pick(values))
      }
    }
  }

  @discardableResult
  private func operate(_ kind: ClientOperation.Kind, _ key: Int, at host: Int) async -> ClientOperation.Result {
    let begun = driver.seconds
    let place = state.withLock { state in
      state.history.append(ClientOperation(key: key, kind: kind, value: state.history.count + 1, begun: begun))
      return state.history.count - 1
    }
    let result = await client.result(of: state.withLock { $0.history[place] }, at: host)
    let ended = driver.seconds
    state.withLock { state in
      if result != .unknown { state.history[place].ended = ended }
      state.history[place].result = result
    }
    return result
  }

  // MARK: Faults

  private func fail() async {
    while driver.seconds < Self.faultSeconds {
      await pause(driver.draw { $0.ticks(1...12) })
      do {
        switch setting.failsInTurn ? 0 : driver.draw({ $0.below(3) }) {
        case 0: try await killInTurn()
        case 1: try await kill(someHost, for: driver.draw { $0.ticks(0.1...15) })
        default: await isolate(someHost, for: driver.draw { $0.ticks(0.1...15) })
        }
      } catch {
        return end("\(error)")
      }
    }
  }

  private var someHost: SimulatedHost { driver.draw { [hosts] in $0.pick(hosts) } }

  private func kill(_ host: SimulatedHost, for seconds: Double, meanwhile: () async -> Void = {}) async throws {
    note("kill \(host.name)")
    try host.kill()
    await meanwhile()
    await pause(seconds)
    try host.start()
    note("\(host.name) is back")
  }

  private func isolate(_ host: SimulatedHost, for seconds: Double) async {
    note("isolate \(host.name)")
    network.isolate(host.index, true)
    await pause(seconds)
    network.isolate(host.index, false)
    note("\(host.name) is reached again")
  }

  /// Kills one host after another: the next one when the last is back, and still lacks what it has missed. The list changes twice
  /// while the second is down.
  private func killInTurn() async throws {
    for (place, host) in driver.draw({ [hosts] in Self.shuffled(hosts, &$0) }).enumerated() {
      let (seconds, rest) = driver.draw { ($0.ticks(2...9), $0.ticks(0...0.5)) }
      try await kill(host, for: seconds) {
        if place == 1 { for _ in 0..<2 { await reorderLists(within: 5) } }
      }
      await pause(rest)
    }
  }

  private static func shuffled<Element>(_ elements: [Element], _ random: inout Randomness) -> [Element] {
    var elements = elements
    random.shuffle(&elements)
    return elements
  }

  private func rearrange() async {
    while driver.seconds < Self.faultSeconds {
      await pause(driver.draw { $0.ticks(5...30) })
      await reorderLists()
    }
  }

  /// Gives all hosts the same list in another order.
  private func reorderLists(within seconds: Double = 2) async {
    let peers = driver.draw { [hosts] in Self.shuffled(Array(hosts.indices), &$0) }.map(SimulatedHost.peer)
    note("list \(peers.map(\.name).joined(separator: " "))")
    for host in hosts {
      host.take { $0.peers = peers }
      await pause(driver.draw { $0.ticks(0...seconds / 8) })
    }
    await pause(driver.draw { $0.ticks(seconds / 2...seconds) })
  }

  // MARK: The end

  private func calmDown() throws {
    note("calm")
    for host in hosts {
      network.isolate(host.index, false)
      if !host.isUp { try host.start() }
    }
  }

  /// Every host must be able to read every key once no fault is left.
  private func problemAtRest() async -> String? {
    let deadline = driver.seconds + Self.settlesWithin
    for key in 0..<Self.keyCount {
      for host in hosts {
        while true {
          if case .found = await operate(.get, key, at: host.index) { break }
          guard driver.seconds < deadline else { return "key \(key) cannot be read at \(host.name) in the end" }
          await pause(2)
        }
      }
    }
    note("all can be read")
    return setting.splitsValues ? await problemWithParts() : nil
  }

  /// The parts of the values in force must stay, and all others go.
  private func problemWithParts() async -> String? {
    let deadline = driver.seconds + Self.settlesWithin
    while true {
      var splitCount = 0
      for key in 0..<Self.keyCount {
        guard case .found(let value) = await read(key, at: 0) else { return "key \(key) has lost a part" }
        if value.map(SimulatedClient.isLarge) == true { splitCount += 1 }
      }
      let (found, wanted) = (Set(hosts.flatMap(\.partFiles)).count, 3 * splitCount)
      if found == wanted { return nil }
      guard driver.seconds < deadline else { return "\(found) parts are left for values that have \(wanted)" }
      await pause(5)
    }
  }
}
