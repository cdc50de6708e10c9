import KVCore
import KVLinux
import SimulationSupport
import Synchronization

/// What went wrong.
struct Violation: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }

  static func certified(_ key: String) -> Violation {
    Violation("\(key) has wrong bytes with a checksum that fits them")
  }
}

/// What is a violation only if it lasts.
struct Unsettled: Error {
  let description: String

  init(_ description: String) { self.description = description }
}

/// A cluster of nodes as they are shipped, with its clients, and the course of one schedule.
final class NodeWorld: Sendable {
  private static let faultSeconds = 15.0

  let driver: Driver
  let setting: Setting
  let network: SimulatedNetwork
  let client: SimulatedClient
  let hosts: [SimulatedHost]
  let workload: Workload
  let versions: VersionWorkload
  let administrator: Administrator
  let source = ModelSource()
  let firstSite = ModelSource()
  /// The values that a second site has called complete, by key.
  let promisedValues = Mutex<[String: Set<Int>]>([:])
  private let process: Int
  private let fuse = Fuse()
  private let outcome = Mutex<Result<Void, any Error>?>(nil)

  init(_ driver: Driver, _ setting: Setting) throws {
    process = driver.add([Driver.Lane(executor: try IOExecutor(name: "world", threadCount: 0), fuse: fuse)])
    let network = SimulatedNetwork(driver, in: process, lateShare: setting.story == nil ? 0.01 : 0)
    let closer = try FileCloser()
    (self.driver, self.network, self.setting) = (driver, network, setting)
    if setting.has(.readme) { try Credentials.issueCertificates(hostCount: setting.hostCount) }
    if setting.has(.interruptions) { PlaintextTap.install() }
    client = SimulatedClient(
      network: network, driver: driver, accessKey: setting.has(.readme) ? Credentials.admin : nil)
    hosts = (0..<setting.hostCount).map { SimulatedHost($0, setting, driver, network, closer) }
    workload = Workload(driver: driver, client: client, history: History(driver), setting: setting)
    versions = VersionWorkload(workload)
    administrator = Administrator(of: hosts, setting, driver)
    for host in hosts { network.add(host) }
  }

  var installed: [SimulatedHost] { hosts.filter(\.isInstalled) }
  var formerMembers: [SimulatedHost] { installed.filter { host in !administrator.members.contains { $0 === host } } }

  /// Runs the schedule, and throws what went wrong.
  func run() throws {
    driver.start(in: process) { [self] in
      await endingOnError(live)
      outcome.withLock { $0 = $0 ?? .success(()) }
    }
    guard driver.run(until: { outcome.withLock { $0 != nil } }) else {
      throw Violation("nothing would ever happen again")
    }
    try workload.history.check()
    try outcome.withLock { $0 }?.get()
  }

  private func endingOnError(_ work: () async throws -> Void) async {
    do { try await work() } catch { outcome.withLock { $0 = $0 ?? .failure(error) } }
  }

  private func live() async throws {
    if setting.has(.maintenance) { return try await Maintenance.run(driver, fuse) }
    try await found()
    if let story = setting.story { return try await story.script(self) }
    for key in Keys.cold { await workload.write(.put, key, at: 0) }
    if setting.has(.versions) { try await beginVersions() }
    let heldID = setting.has(.lifecycle) ? try await beginLifecycle() : nil
    if setting.has(.sizes) { try await beginSizes() }
    if setting.has(.imports) { try await beginImport() }
    if setting.has(.secondSites) { try await beginSecondSite() }
    let end = driver.seconds + Self.faultSeconds
    let clients =
      Array(repeating: workload.run, count: Workload.clientCount)
      + Array(repeating: versions.run, count: setting.has(.versions) ? Workload.clientCount : 0)
    await withDiscardingTaskGroup { group in
      for actor in clients + [causeFaults, tendDisks, administrator.run, changeKeys, storeAgingValues] + importActors
        + siteActors
      {
        group.addTask { await self.endingOnError { try await actor(end) } }
      }
    }
    driver.tell("calm")
    // A pace below the least that a configuration may ask for is one of the faults.
    if setting.has(.failsInTurn) { for host in hosts { host.take { $0.moveRate = .unlimited } } }
    if setting.has(.rot) {
      // Moves and repair must not wait for the weekly check.
      try await eventually { try await settledStatuses() }
      await check(rottingHost)
    }
    if let heldID { try await endLifecycle(heldID: heldID) }
    if setting.has(.imports) { try await endImport() }
    if setting.has(.secondSites) { try await endSecondSite() }
    let values = try await readAtRest()
    if setting.has(.disaster) { try await restoreAll(from: values) }
    // A disk that fails to write the key log, and also to remove it, may report a deleted key.
    if !setting.has(.errors) { try await checkNothingHasVanished() }
    if setting.has(.loneWriters) { try await judgeLoneWriters() }
    try await liveWithLastingFaults()
    if setting.has(.cache) { try await overwriteCachedValue() }
    if setting.has(.fullOwner) { try await liveWithFullOwners() }
    if setting.has(.sickHost) {
      try await liveWithSickHost()
      if !setting.has(.oneCopy) { try await liveWithSickLink() }
    }
    if setting.has(.lostDisks) { try await liveWithLostDisks() }
    if setting.has(.accessKeys) { try await liveWithMissedRevocations() }
    if setting.has(.expiry) { try await liveWithExpiry() }
    if setting.has(.expiry), setting.has(.versions) { try await liveWithExpiringVersions() }
    if setting.has(.interruptions) { try await InterruptedChanges.run(in: self) }
    if setting.has(.crowd) { try await crowdOneKey() }
    if setting.has(.slowTransfers) { try await judgeSlowTransfers() }
    try await judgeStatus()
    try await readWithoutSpareCopies()
    if setting.has(.oneCopy), Setting.losses.contains(where: setting.hasDrawn) { try await loseOnlyCopies() }
  }

  private func found() async throws {
    for host in administrator.members { try await host.start() }
    try await eventually(pauseSeconds: 0.3) {
      try await settledStatuses()
      guard await client.asRoot.send("PUT", Keys.bucket, [SimulatedClient.s3], to: 0).status == 200 else {
        throw Unsettled("the bucket cannot be created")
      }
    }
    if setting.has(.readme) { try await createOnAll(Credentials.admin, .all, at: hosts[0]) }
  }

  /// Repeats a check until nothing is unsettled. The longest period of a node's background work passes at least twice meanwhile.
  @discardableResult
  func eventually<Found>(pauseSeconds: Double = 3, _ check: () async throws -> Found) async throws -> Found {
    let deadline = driver.seconds + 300 + Geometry.period(seconds: 1200).inSeconds
    var counts: [String: Int] = [:]
    while true {
      do { return try await check() } catch let unsettled as Unsettled {
        counts[unsettled.description, default: 0] += 1
        // The last finding may be a passing one, such as a periodic comparison.
        if driver.seconds >= deadline, let lasting = counts.max(by: { $0.value < $1.value }) {
          throw Violation(lasting.value > 10 ? lasting.key : unsettled.description)
        }
        driver.tell("not yet: \(unsettled.description)")
      }
      await pause(pauseSeconds)
    }
  }

  /// Clients must get the values that the files have at rest. Returns these.
  @discardableResult
  func readAtRest() async throws -> [Int?] {
    let values = try await awaitRest()
    driver.tell("at rest")
    guard try await readAll(at: administrator.members) == values else {
      throw Violation("reads do not agree with the files")
    }
    try await judgeVersions(at: administrator.members[0])
    return values
  }

  /// Each of these hosts must be able to read every key.
  @discardableResult
  private func readAll(at hosts: [SimulatedHost]) async throws -> [Int?] {
    var values = [Int?](repeating: nil, count: Keys.all.count)
    for key in Keys.all {
      for host in hosts {
        values[key] = try await eventually(pauseSeconds: 1) {
          if case .found(let value) = try await workload.read(key, at: host.index).result { return value }
          throw Unsettled("key \(key) cannot be read at \(host.name)")
        }
      }
    }
    return values
  }

  /// Leaves an outdated value in every cache, and reads through each host.
  private func overwriteCachedValue() async throws {
    let (key, members) = (Keys.cold.lowerBound, administrator.members.map(\.index))
    for readCount in [3, 1] {
      await workload.write(.put, key, at: members[0], isLarge: true)
      for host in members { for _ in 0..<readCount { try await workload.read(key, at: host) } }
    }
  }

  /// A cluster that is at rest needs no host that has left, and with three copies it can spare any one more.
  private func readWithoutSpareCopies() async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    let spareCount = administrator.copies == 3 && members.count >= 3 ? 1 : 0
    for host in formerMembers + members.prefix(spareCount) { host.kill() }
    try await readAll(at: Array(members.dropFirst(spareCount)))
    try await judgeVersions(at: members[spareCount])
  }

  /// Has 32 clients write one key, while a host stands still for most of the time. The counts show how many stay in doubt.
  private func crowdOneKey() async throws {
    let members = driver.draw { $0.shuffled(administrator.members) }
    let stalls = driver.start(in: process) { [driver] in
      repeat { await members[0].stall(for: driver.draw { $0.ticks(0.5...1.5) }) } while await pause(0.1)
    }
    let outcomes = await Array(0..<32).concurrentMap(on: .current) { [self] number in
      await pause(driver.draw { $0.ticks(0...2) })
      return await client.send("PUT", "crowded", [], [UInt8(number)], to: members[1 + number % 2].index).outcome
    }
    for outcome in outcomes { driver.note("crowded writes \(outcome)", "a crowded write: \(outcome)") }
    let reply = await client.send("GET", "crowded", to: members[1].index)
    if reply.status == 404 && outcomes.contains(.done)
      || reply.status == 200 && outcomes[Int(reply.body[0])] == .nothing
    {
      throw Violation("the crowded key has not what its writers were told")
    }
    stalls.cancel()
    try await insist("DELETE", "crowded", at: members[1], on: [204, 404])
  }
}
