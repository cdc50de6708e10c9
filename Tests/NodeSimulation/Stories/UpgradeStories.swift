import KVCore
import KVLinux
import KVStore
import SimulationSupport

extension Story {
  /// Hosts of different releases meet.
  static let ofUpgrades = [
    Story("rolling-upgrade", with: [.readme], relayCount: 1, level: .previous) { try await $0.upgradeHostByHost() },
    Story("upgrade-with-unwritable-format", level: .previous) { try await $0.upgradeBesideUnwritableFormat() },
    Story("upgrade-beside-outdated-host", level: .previous) { try await $0.upgradeBesideOutdatedHost() },
    Story("previous-release-returns") { try await $0.returnWithPreviousRelease() },
  ]
}

extension NodeWorld {
  /// Long enough for several rounds of heartbeats, and for a worker's retry.
  private static let agreementSeconds = 12.0

  fileprivate func upgradeHostByHost() async throws {
    for host in hosts {
      guard try hosts.allSatisfy({ try $0.recordedLevels().allSatisfy { $0 == LevelRecord() } }) else {
        throw Violation("a store records the level before all hosts are upgraded")
      }
      try await host.install(.current)
      await pause(Self.agreementSeconds)
      try await storeAtRest()
    }
    try await awaitLevel()
    for host in hosts { host.loseAllUnsynced() }
    try await hosts[0].start()
    guard await client.status(of: 0)?.clusterLevel == .current else {
      throw Violation("a host forgets the level in a power cut")
    }
    try await startAll()
    try await readAtRest()
  }

  /// Node3 can still go back to the previous release, because its store has not recorded the level.
  fileprivate func upgradeBesideUnwritableFormat() async throws {
    try await hosts[2].install(.current)
    hosts[2].dataDisk.fail(count: .max) { $0.kind == .rename && $0.inode == DiskImage.root }
    for host in hosts.prefix(2) { try await host.install(.current) }
    try await reach("node3 cannot record the level") { await reportsProblem(.levelUnrecorded) }
    await pause(Self.agreementSeconds)
    for host in hosts where await client.status(of: host.index)?.clusterLevel != .previous {
      throw Violation("the level is in force although a store has not recorded it")
    }
    hosts[2].kill()
    hosts[2].dataDisk.fail(count: 0) { _ in false }
    try await hosts[2].install(.previous)
    try await reach("node3 serves again") { await workload.write(.put, Self.storyKey, at: 2) == .done }
    try await hosts[2].install(.current)
    try await awaitLevel()
    try await judgeStatus()
  }

  /// Node1 and node2 are a quorum, but must not use it while node3 may be serving with an old release.
  fileprivate func upgradeBesideOutdatedHost() async throws {
    try await storeAtRest()
    try await hosts[2].install(ProtocolLevel(ProtocolLevel.previous.number - 1))
    for host in hosts.prefix(2) { try await host.install(.current) }
    await pause(Self.agreementSeconds)
    try await reach("node3 is named", if: namesOutdatedNode3())
    guard await workload.write(.put, Self.storyKey, at: 0) == .nothing else {
      throw Violation("a value is changed beside an outdated host")
    }
    hosts[2].kill()
    try await reach("a value is stored without node3") { await workload.write(.put, Self.storyKey, at: 0) == .done }
    try await hosts[2].install(.current)
    try await awaitLevel()
    try await readAtRest()
  }

  /// The cluster serves as if node3 were down.
  fileprivate func returnWithPreviousRelease() async throws {
    try await storeAtRest()
    try await awaitLevel()
    let file = hosts[2].dataDisk.image.storyFile
    try await hosts[2].install(.previous)
    await pause(Self.agreementSeconds)
    try await reach("node3 is named", if: namesOutdatedNode3())
    let uploads = network.holdMessages { $0.head.starts(with: "PUT ".utf8) && $0.head.contains("Host: 10.0.0.3:".utf8) }
    uploads.release()
    guard await workload.write(.put, Self.storyKey, at: 0, isLarge: true) == .done else {
      throw Violation("an outdated host stops a cluster that has the level")
    }
    await pause(Self.agreementSeconds)
    guard uploads.first == nil else { throw Violation("a value is sent to an outdated host") }
    guard hosts[2].dataDisk.image.storyFile == file else { throw Violation("an outdated host gets a copy") }
    guard await client.send("GET", "?list", to: 2).status == 503, await workload.write(.put, 0, at: 2) != .done else {
      throw Violation("an outdated host is served")
    }
    try await hosts[2].install(.current)
    try await readAtRest()
  }

  private func namesOutdatedNode3() async -> Bool {
    await client.status(of: 0)?.problems.contains { $0.code == .hostOutdated && $0.reason.hasPrefix("node3 ") } == true
  }

  private func awaitLevel() async throws {
    let inForce = LevelRecord(store: .current, cluster: .current)
    let isRecorded = try await comesTrue(withinSeconds: 60) {
      try hosts.allSatisfy { try $0.recordedLevels().allSatisfy { $0 == inForce } }
    }
    guard isRecorded else { throw Violation("not all stores record the level") }
  }
}

extension SimulatedHost {
  /// The levels in the file `format` of each store. A node must run.
  fileprivate func recordedLevels() throws -> [LevelRecord] {
    try storePaths.map { try StoreFormat(in: Directory(path: $0)).levels }
  }
}
