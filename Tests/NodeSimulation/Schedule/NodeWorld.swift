import KVCore
import KVLinux
import KVServer
import Logging
import SimulationSupport
import Synchronization

/// A cluster of nodes as they are shipped, with clients and faults, and what must be true of it in the end.
final class NodeWorld: Sendable {
  /// What went wrong.
  struct Violation: Error, CustomStringConvertible {
    let description: String
  }

  private static let faultSeconds = 45.0
  private static let startSeconds = 120.0
  /// How long each thing that must come true may take once no fault is left.
  private static let patienceSeconds = 300.0

  private let driver: Driver
  private let network: SimulatedNetwork
  private let client: SimulatedClient
  private let hosts: [SimulatedHost]
  private let setting: Setting
  private let workload: Workload
  private let administrator: Administrator
  private let threads: IOExecutor
  private let outcome = Mutex<Result<Void, any Error>?>(nil)

  init(seed: UInt64, in directory: String, _ logger: @escaping @Sendable (Driver) -> Logger) throws {
    let driver = Driver(seed: seed)
    let threads = try IOExecutor(name: "world", threadCount: 0)
    let network = SimulatedNetwork(driver, on: threads)
    let closer = try FileCloser()
    let setting = driver.draw { Setting(seed: seed, &$0) }
    (self.driver, self.threads, self.network, self.setting) = (driver, threads, network, setting)
    client = SimulatedClient(network: network, resumesUploads: setting.splitsValues)
    hosts = (0..<setting.hostCount).map { index in
      SimulatedHost(index, setting.configuration(ofHost: index), in: directory, driver, network, closer, logger(driver))
    }
    workload = Workload(driver, client)
    administrator = Administrator(of: hosts, setting, driver)
    for host in hosts { network.add(host) }
  }

  /// Nil if all went well, or what went wrong.
  func run() -> String? {
    _ = driver.add(Driver.Crew(executors: [threads], skewNanoseconds: 0))
    Task(executorPreference: threads) { [self] in
      do {
        try await live()
        outcome.withLock { $0 = .success(()) }
      } catch {
        outcome.withLock { $0 = .failure(error) }
      }
    }
    guard driver.run(until: { outcome.withLock { $0 != nil } }) else { return "nothing would ever happen again" }
    if let key = workload.wrongKey { return "the history of key \(key) is not linearizable" }
    return outcome.withLock { if case .failure(let error) = $0 { "\(error)" } else { nil } }
  }

  /// What happened, for people.
  var story: [String] { driver.notes + workload.lines }

  private func live() async throws {
    for host in administrator.members { try host.start() }
    try await readAll(at: administrator.members, within: Self.startSeconds)
    driver.note("serves, with \(setting.copies) copies on \(setting.memberCount) hosts")
    let faults = Faults(
      driver: driver, network: network, hosts: hosts, administrator: administrator, workload: workload, setting: setting
    )
    try await withThrowingDiscardingTaskGroup { group in
      for _ in 0..<Workload.clientCount {
        group.addTask { await self.workload.run(at: self.hosts, until: Self.faultSeconds) }
      }
      group.addTask { try await faults.run(until: Self.faultSeconds) }
      group.addTask { try await self.administrator.run(until: Self.faultSeconds) }
    }
    driver.note("calm")
    // A pace below the least that a configuration may ask for is one of the faults.
    if setting.failsInTurn { for host in hosts { host.take { $0.moveBytesPerSecondMax = nil } } }
    try await readAll(at: administrator.members)
    try await eventually { await self.unsettled() }
    driver.note("settled")
    await overwriteCachedValue()
    if setting.splitsValues { try await eventually { try await self.problemWithParts() } }
    try await readWithoutSpareCopies()
  }

  /// Waits until nothing is wrong any more.
  private func eventually(by deadline: Double? = nil, _ problem: () async throws -> String?) async throws {
    let deadline = deadline ?? driver.seconds + Self.patienceSeconds
    while let problem = try await problem() {
      guard driver.seconds < deadline else { throw Violation(description: problem) }
      await pause(2)
    }
  }

  /// Each of these hosts must be able to read every key.
  private func readAll(at hosts: [SimulatedHost], within seconds: Double = patienceSeconds) async throws {
    let deadline = driver.seconds + seconds
    for key in 0..<Workload.keyCount {
      for host in hosts {
        try await eventually(by: deadline) {
          if case .found = await workload.operate(.get, key, at: host.index) { return nil }
          return "key \(key) cannot be read at \(host.name)"
        }
      }
    }
  }

  /// What the cluster has still to do: follow its list and make its copies.
  private func unsettled() async -> String? {
    var layouts: Set<Int> = []
    for host in hosts where host.isInstalled {
      guard let status = await client.status(of: host.index) else { return "\(host.name) tells no status" }
      if status.stranded > 0 { return "\(host.name) has stranded values" }
      guard administrator.members.contains(where: { $0 === host }) else {
        if status.values > 0 { return "\(host.name) has left, and still has values" }
        continue
      }
      if let work = status.progress ?? status.repair { return "\(host.name) does not come to rest: \(work)" }
      layouts.insert(status.layout)
    }
    return layouts.count == 1 ? nil : "the hosts have the layouts \(layouts.sorted())"
  }

  /// Leaves an outdated value in every cache, and reads through each host.
  private func overwriteCachedValue() async {
    let (key, members) = (Workload.coldKeys.lowerBound, administrator.members.map(\.index))
    await workload.operate(.put, key, at: members[0], isLarge: true)
    for host in members { for _ in 0..<3 { await workload.operate(.get, key, at: host) } }
    await workload.operate(.put, key, at: members[0], isLarge: true)
    for host in members { await workload.operate(.get, key, at: host) }
  }

  /// The parts of the values in force must stay, and all others go.
  private func problemWithParts() async throws -> String? {
    var splitCount = 0
    for key in 0..<Workload.keyCount {
      guard case .found(let value) = await workload.operate(.get, key, at: administrator.members[0].index) else {
        throw Violation(description: "key \(key) has lost a part")
      }
      if value.map(SimulatedClient.isLarge) == true { splitCount += 1 }
    }
    let (found, wanted) = (Set(hosts.flatMap(\.partFiles)).count, 3 * splitCount)
    return found == wanted ? nil : "\(found) parts are left for values that have \(wanted)"
  }

  /// A cluster that says it is at rest needs no host that has left, and with three copies it can spare any one more.
  private func readWithoutSpareCopies() async throws {
    let needed = Array(driver.draw { $0.shuffled(administrator.members) }.dropFirst(administrator.copies == 3 ? 1 : 0))
    for host in hosts where !needed.contains(where: { $0 === host }) { try host.kill() }
    try await readAll(at: needed)
  }
}
