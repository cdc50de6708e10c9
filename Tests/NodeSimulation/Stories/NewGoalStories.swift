import KVCore
import KVLinux
import KVServer
import KVStore
import SimulationSupport

extension Story {
  /// A running change takes a new goal.
  static let ofNewGoals = [
    Story("replaced-amid-move", with: [.readme], memberCount: 4) { try await $0.replaceDiskAmidMove(goesBack: false) },
    Story("replaced-and-taken-back", with: [.disks], memberCount: 4) {
      try await $0.replaceDiskAmidMove(goesBack: true)
    },
    Story("added-to-blocked-drain", with: [.oneCopy, .disks]) { try await $0.addDiskToBlockedDrain() },
    Story("lost-amid-one-copy-move", with: [.oneCopy, .disks]) { try await $0.loseDiskOfGoal() },
    Story("lost-at-both-ends", with: [.oneCopy, .disks]) { try await $0.loseSourceAndTarget() },
  ]
}

extension NodeWorld {
  /// A host is being removed, slowly. Clients go on.
  fileprivate func replaceDiskAmidMove(goesBack: Bool) async throws {
    let keys = try await storeKeys(count: 64, value: 1)
    let (leaving, count) = (hosts[3], try hosts[3].storedFiles().count)
    limitMoves(bytesPerSecond: 1)
    await administrator.remove(leaving)
    try await reach("some values have moved", pauseSeconds: 0.1) { try leaving.storedFiles().count < count }
    let dead = hosts[1].bay.disks[0]
    _ = hosts[1].bay.pull(dead)
    let new = try hosts[1].bay.emptyDisk()
    try await reach("the disk is replaced") { await hosts[1].order(.replace(disk: dead.path, path: new.path)) }
    try await reach("it gets values", pauseSeconds: 0.1) { try hosts[1].storedFiles().contains(where: new.holds) }
    guard await client.status(of: 0)?.progress?.hasPrefix("moving to") == true else {
      throw Violation("a replacement waits for another change")
    }
    if goesBack { await administrator.list(hosts) }
    limitMoves(bytesPerSecond: 50_000)
    try await workload.run(until: driver.seconds + 10)
    try await followStatus()
    try await checkAndDelete(keys, value: 1)
  }

  /// The disk's only sibling fills up when some values have moved. These stay there.
  fileprivate func addDiskToBlockedDrain() async throws {
    let keys = try await storeKeys(count: 200, value: 1)
    let (host, disks) = (hosts[1], hosts[1].bay.disks)
    limitMoves(bytesPerSecond: 1)
    try reach("its removal is ordered", if: await host.order(.remove(disk: disks[0].path)))
    try await reach("some values have moved", pauseSeconds: 0.1) {
      await client.status(of: 0)?.progress?.contains(": 0 of") == false
    }
    for disk in disks { disk.defects.isAtReserve = true }
    limitMoves(bytesPerSecond: 1 << 20)
    try await reach("the move is blocked") { await reportsProblem(.moveBlocked) }
    let new = try await addDisk(to: host)
    guard try await comesTrue(withinSeconds: 120, { try host.storedFiles().contains(where: new.holds) }) else {
      throw Violation("a blocked change keeps its goal")
    }
    for disk in disks { disk.defects.isAtReserve = false }
    try await workload.run(until: driver.seconds + 5)
    try await followStatus()
    try await checkAndDelete(keys, value: 1)
  }

  /// A host is being removed, and a disk dies that is to get some of its values. No other disk comes.
  fileprivate func loseDiskOfGoal() async throws {
    let keys = try await storeKeys(count: 48, value: 1)
    let lost = try hosts[1].storedFiles().filter(hosts[1].bay.disks[0].holds)
    try await killDisks(with: lost.prefix(1))
    await administrator.remove(hosts[2])
    try await reach("the move waits for it") { await client.status(of: 0)?.progress?.contains("waiting for") == true }
    try await reach("it is given up") { await hosts[1].refusal(of: .layout(.force, lost: ["node2/1"])) == nil }
    try await eventually(pauseSeconds: 0.1) {
      if let progress = await client.status(of: 0)?.progress { throw Unsettled(progress) }
    }
    guard try hosts[2].storedFiles().isEmpty else { throw Violation("a change ends before its sweep") }
    try await followStatus()
    for key in Set(keys).subtracting(lost.map { "\($0.key)" }) { try await ask("GET", key) }
  }

  /// A dead target holds up a group, of which another target has got its values. Then their source dies too.
  fileprivate func loseSourceAndTarget() async throws {
    let keys = try await storeKeys(count: 200, value: 1)
    try await killDisks(with: hosts[1].storedFiles().filter(hosts[1].bay.disks[0].holds).prefix(1))
    await administrator.remove(hosts[2])
    await pause(30)
    let leaving = Set(try hosts[2].storedFiles().map(\.key))
    let arrived = try hosts[...1].flatMap { try $0.storedFiles() }.filter {
      leaving.contains($0.key) && keys.contains("\($0.key)")
    }
    try reach("values have arrived", if: !arrived.isEmpty)
    for disk in hosts[2].bay.disks { _ = hosts[2].bay.pull(disk) }
    try await reach("they are given up") {
      await hosts[0].refusal(of: .layout(.force, lost: ["node2/1", "node3/1", "node3/2"])) == nil
    }
    try await followAdvice(apartFrom: .notAdopted)
    guard await comesTrue(withinSeconds: 60, { await reportsProblem(.notAdopted) }) else {
      throw Violation("last copies are set aside unreported")
    }
    for file in arrived {
      let store = try required(hosts.flatMap(\.storePaths).first { file.path.hasPrefix("\($0)/") })
      // As after a power cut amid the refusal.
      try? File(path: file.path.replacing("/values/", with: "/refused/")).removeAttribute(StoreName.refusalAttribute)
      _ = try Adoption(dataDirectory: store).retry(file.key, as: file.key, replacing: false)
    }
    try await followStatus()
    guard try Set(memberFiles().map(\.key)).isSuperset(of: arrived.map(\.key)) else {
      throw Violation("an adopted value is not stored")
    }
    try await checkAndDelete(memberFiles().map { "\($0.key)" }.filter(keys.contains), value: 1)
  }
}
