import KVCluster
import KVCore
import KVLinux
import SimulationSupport

extension Story {
  /// Small values travel with their ACCEPTs, and queue at a slow owner. The times are those of the simulated clock.
  static let ofSlowOwners = [
    Story("small-values-beside-slow-host") { try await $0.writeSmallValuesBesideSlowHost() },
    Story("slow-decider", with: [.disks]) { try await $0.writeThroughSlowDecider() },
    Story("reads-beside-slow-link", relayCount: 1) { try await $0.readWhileLinkTurnsSlow() },
    Story("slow-link-with-disks", with: [.readme], diskCount: 4) { try await $0.slowLinkAfterWrites() },
    Story("large-values-on-one-disk", with: [.readme], diskCount: 4) { try await $0.writeLargeValuesToOneDisk() },
    Story("narrow-link-with-disks", with: [.readme]) { try await $0.writeOverNarrowLink() },
    Story("tiny-values-beside-slow-disk") { try await $0.writeTinyValuesBesideSlowDisk() },
    Story("slow-owner-catches-up") { try await $0.repairRestartedSlowOwner() },
    Story("move-to-slow-owner", memberCount: 4) { try await $0.moveToRestartedSlowOwner() },
    Story("move-below-floor", memberCount: 4) { try await $0.moveLargeValueToRestartedOwner() },
  ]
}

extension NodeWorld {
  private static let smallValue = [UInt8](repeating: 7, count: 4096)

  /// Gives node3 a slow link, and waits until the others avoid it.
  func slowDownLastHost() async throws {
    network.slowDown(2)
    try await reach("the host is found slow") {
      await isNamedSlow(2) == true
    }
  }

  /// Until it is avoided, the slow host decides the writes of one of host 0's disks.
  fileprivate func writeThroughSlowDecider() async throws {
    await calmNetwork()
    var keys: [String: String] = [:]
    for key in (0..<40).map({ "key\($0)" }) {
      let owners = try await ask("GET", "\(key)?owners").text
      let (disk, isDecider) = (owners.contains("\"node1/1\"") ? "first" : "other", owners.contains("[\"node3"))
      if isDecider == (disk == "first") { keys[disk] = key }
    }
    let (delayed, prompt) = (try required(keys["first"]), try required(keys["other"]))
    // The host's short answers stay fast, so they do not explain the delay.
    network.narrow(2)
    // A host that avoids its own disk relays the value to another host.
    let (value, end) = (Array(Values.bytes(of: 2).prefix(30_000)), driver.seconds + 6)
    let trap = network.hold { $0 == value }
    trap.release()
    while driver.seconds < end {
      for key in [delayed, prompt] { try await ask("PUT", key, value) }
    }
    network.disarm()
    network.narrow(nil)
    guard trap.sender == nil else { throw Violation("a healthy disk is blamed for a slow host") }
  }

  /// Until they avoid the slow host, the other owners wait for it, and so do the reads that are relayed to them.
  fileprivate func readWhileLinkTurnsSlow() async throws {
    await calmNetwork()
    // node2 reads together with node3, and node1 with node2.
    let keys = try await findKeys(count: 1, firstOwners: ["node2"]) + findKeys(count: 1, firstOwners: ["node1"])
    for key in keys { try await ask("PUT", key, [1]) }
    await pause(5)
    // A host tells each peer that it finds slow.
    let trap = network.holdMessages {
      guard case .slow? = try? PeerRequest($0.body) else { return false }
      return $0.sender == 3 && $0.head.firstRange(of: "Host: 10.0.0.2:".utf8) != nil
    }
    trap.release()
    network.slowDown(2)
    let end = driver.seconds + 6
    try await withThrowingDiscardingTaskGroup { group in
      for key in keys {
        group.addTask {
          while self.driver.seconds < end {
            try await self.ask("GET", key, at: 3)
            await pause(0.2)
          }
        }
      }
    }
    network.disarm()
    network.slowDown(nil)
    guard trap.sender == nil else { throw Violation("a healthy owner is blamed for a slow host") }
    for key in keys { try await ask("DELETE", key) }
  }

  /// A host has timed the disks of the others. Then its link turns slow, and it only greets their hosts.
  fileprivate func slowLinkAfterWrites() async throws {
    await calmNetwork()
    for number in 0..<60 { try await ask("PUT", "key\(number % 30)", Values.bytes(of: 1), at: 2) }
    network.slowDown(2)
    await pause(20)
    for host in hosts.prefix(3) {
      let isNamed = try await !speedProblems(of: host.index).isEmpty
      guard isNamed == (host.index == 2) else { throw Violation("the wrong host is blamed for a slow link") }
    }
    network.slowDown(nil)
  }

  /// One disk of each host gets large values, which take long to sync. The others get only small ones.
  fileprivate func writeLargeValuesToOneDisk() async throws {
    await calmNetwork()
    let (keys, end) = ((0..<8).map { "key\($0)" }, driver.seconds + 16)
    while driver.seconds < end {
      for host in hosts { host.slowSeconds = 0.3 }
      try await ask("PUT", "large", Values.bytes(of: 2))
      for host in hosts { host.slowSeconds = 0 }
      for key in keys { try await ask("PUT", key, Values.bytes(of: 1)) }
    }
    for host in hosts.prefix(3) {
      guard try await speedProblems(of: host.index).isEmpty else {
        throw Violation("a disk is blamed for large values")
      }
    }
    for key in keys + ["large"] { try await ask("DELETE", key) }
  }

  /// The others find each disk of the host slow, but not the host itself.
  fileprivate func writeOverNarrowLink() async throws {
    await calmNetwork()
    let keys = (0..<8).map { "key\($0)" }
    network.narrow(2)
    try await reach("the narrow link is named") {
      for key in keys { try await ask("PUT", key, Array(Values.bytes(of: 2).prefix(30_000))) }
      let codes = try await speedProblems(of: 2)
      guard !codes.contains(.slowDisk) else { throw Violation("a disk is blamed for a narrow link") }
      return codes == [.slowLink]
    }
    network.narrow(nil)
    for key in keys { try await ask("DELETE", key) }
  }

  /// Nil if the host does not answer.
  func isNamedSlow(_ host: Int) async -> Bool? { try? await !speedProblems(of: host).isEmpty }

  private func speedProblems(of host: Int) async throws -> [Problem.Code] {
    try required(await client.status(of: host)).problems.filter(\.isAboutSpeed).map(\.code)
  }

  fileprivate func writeSmallValuesBesideSlowHost() async throws {
    await calmNetwork()
    // The comparison of each minute would also find what the slow owner lacks.
    await pause(30)
    let (value, keys) = (Self.smallValue, (0..<120).map { "small\($0)" })
    try await slowDownLastHost()
    // The simulated link has only a delay, so the disk has to build the queue.
    hosts[2].syncSecondsMin = 2
    network.clearTraffic()
    // Only so many messages are in flight to a host, but each takes the values of many writers.
    try await withThrowingDiscardingTaskGroup { group in
      for writer in 0..<40 {
        group.addTask {
          for index in stride(from: writer, to: keys.count, by: 40) { try await self.ask("PUT", keys[index], value) }
        }
      }
    }
    await pause(0.3)
    guard network.traffic(of: 2).receivedBytes < keys.count * value.count * 3 / 4 else {
      throw Violation("a slow host is sent every small value")
    }
    try await writeWhileSlowOwnerIsNeeded()
    network.slowDown(nil)
    let isRepaired = try await comesTrue(withinSeconds: 10) {
      try hosts[2].storedFiles().count { $0.content?.bytes == value } == keys.count
    }
    guard isRepaired else { throw Violation("a slow owner lacks what it was spared") }
    for key in keys { try await ask("DELETE", key) }
  }

  /// The slow disk recovers while it still has a queue, and the disk of the other healthy owner hangs.
  private func writeWhileSlowOwnerIsNeeded() async throws {
    let key = try await keyOfFirstTwoHosts()
    for _ in 0..<20 { try await ask("PUT", key, Self.smallValue) }
    (hosts[1].syncSecondsMin, hosts[2].syncSecondsMin) = (10, 0)
    let began = driver.seconds
    let written = await client.send("PUT", key, [], Values.bytes(of: 1), to: 0)
    hosts[1].syncSecondsMin = 0
    guard written.outcome == .done, driver.seconds < began + 10 else {
      throw Violation("a slow owner is spared although its vote is needed")
    }
    try await ask("DELETE", key)
  }

  /// They have too few bytes to be left to repair, so only their ACCEPTs show that the disk falls behind.
  fileprivate func writeTinyValuesBesideSlowDisk() async throws {
    await calmNetwork()
    var keys: [String] = []
    hosts[2].syncSecondsMin = 4
    let isSlowed = try await comesTrue(withinSeconds: 55, pauseSeconds: 0.2) {
      keys.append("tiny\(keys.count)")
      try await ask("PUT", keys[keys.count - 1], Values.bytes(of: 1))
      return await client.status(of: 0)?.problems.contains { $0.code == .writesSlowed } == true
    }
    guard isSlowed else { throw Violation("a slow disk falls behind without limit") }
    hosts[2].syncSecondsMin = 0
    for key in keys { try await ask("DELETE", key) }
  }

  /// Raises the host's floors above the ballots of all earlier writes, by letting it vote and then restarting it.
  private func raiseFloors(of host: SimulatedHost) async throws {
    for key in Keys.all where key != Self.storyKey { await workload.write(.put, key, at: host.index) }
    host.kill()
    try await host.start()
  }

  /// An owner misses a write whose ballot is below its floor. Because it is slow, its own rounds ask it last.
  fileprivate func repairRestartedSlowOwner() async throws {
    await calmNetwork()
    let key = "missed-by-slow-owner"
    hosts[2].kill()
    try await ask("PUT", key, Self.smallValue)
    let repairs = network.hold { $0.firstRange(of: Array(key.utf8)) != nil }
    try await hosts[2].start()
    try await raiseFloors(of: hosts[2])
    hosts[2].syncSecondsMin = 0.3
    // Only writes show that the disk is slow.
    func whileWriting(_ isReached: () async throws -> Bool) async throws -> Bool {
      try await comesTrue(withinSeconds: 90, pauseSeconds: 0.2) {
        try await ask("PUT", "other", Self.smallValue)
        return try await isReached()
      }
    }
    try await reach("the disk is found slow", if: whileWriting { await isNamedSlow(2) == true })
    try reach("the slow owner lacks the value", if: copies(of: Key(key.utf8)).count == 2)
    network.disarm()
    repairs.release()
    guard try await whileWriting({ try copies(of: Key(key.utf8)).count == 3 }) else {
      throw Violation("a slow owner never gets a value below its floor")
    }
  }

  /// A key moves to a restarted host whose disk promises later than the two owners that stay.
  fileprivate func moveToRestartedSlowOwner() async throws {
    await calmNetwork()
    let owners = try await storeAtRest()
    let new = try required(hosts.first { $0.dataDisk.image.storyFile == nil })
    try await raiseFloors(of: new)
    _ = try await awaitRest()
    new.slowSeconds = 2
    await administrator.swap(owners[0], new)
    guard await comesTrue(withinSeconds: 60, { new.dataDisk.image.storyFile != nil }) else {
      throw Violation("a slow owner never gets a value below its floor")
    }
    new.slowSeconds = 0
    try await readAtRest()
  }

  /// A restarted host accepts a moving value only after a round, and must keep the fetched bytes until then.
  fileprivate func moveLargeValueToRestartedOwner() async throws {
    await calmNetwork()
    let key = try await findKeys(count: 1, firstOwners: ["node1", "node2", "node3"])[0]
    let value = [UInt8](repeating: 7, count: 4 << 20)
    try await ask("PUT", key, value)
    try await raiseFloors(of: hosts[3])
    try await eventually { try await settledStatuses() }
    network.clearTraffic()
    await administrator.swap(hosts[2], hosts[3])
    let path = DiskImage.path(of: try Key(key.utf8))
    try await reach("the value moves") { hosts[3].dataDisk.image.inode(at: path) != nil }
    try await eventually { try await settledStatuses() }
    guard network.traffic(of: 3).receivedBytes < value.count * 3 / 2 else {
      throw Violation("a moving value is fetched twice")
    }
    try await ask("DELETE", key)
  }
}
