import KVCore
import KVLinux
import KVServer
import SimulationSupport

extension Story {
  /// A second fault meets the recovery from a first.
  static let ofRefills = [
    Story("last-copies-first", with: [.readme]) { try await $0.refillLastCopiesFirst() },
    Story("dead-amid-fill", with: [.disks]) { try await $0.replaceDiskThatIsBeingFilled() },
    Story("failed-before-change", with: [.readme]) { try await $0.changeBesideFailedDisk() },
    Story("refused-amid-refill", with: [.disks], diskCount: 1) { try await $0.writeBesideReplacedAndRefusingDisk() },
    Story("read-only-copies", with: [.readme]) { try await $0.refillFromReadOnlyDisks() },
    Story("read-only-beside-replaced", with: [.disks]) { try await $0.keepReadOnlySourceDuringRefill() },
    Story("read-only-amid-drain", with: [.oneCopy, .disks]) { try await $0.turnReadOnlyAmidDrain() },
    Story("read-only-backup", with: [.disks]) { try await $0.mountBackupReadOnly() },
    Story("read-only-host", with: [.disks], memberCount: 2) { try await $0.replaceAllDisksOfReadOnlyHost() },
    Story("removal-without-room", with: [.disks], memberCount: 4) { try await $0.removeHostBesideFullDisks() },
    Story("votes-without-inodes") { try await $0.readBesideOwnerWithoutInodes() },
  ]
}

extension NodeWorld {
  func storeKeys(count: Int, value: Int) async throws -> [String] {
    let keys = (0..<count).map { "refill\($0)" }
    for key in keys { try await ask("PUT", key, Values.bytes(of: value)) }
    await pause(2)
    return keys
  }

  func checkAndDelete(_ keys: [String], value: Int) async throws {
    for key in keys {
      guard try await ask("GET", key).body == Values.bytes(of: value) else { throw Violation("\(key) has changed") }
      try await ask("DELETE", key)
    }
    try await readAtRest()
  }

  private func copyCounts(of keys: [String]) throws -> [Int] {
    let stored = try hosts.flatMap { try $0.storedFiles() }.map { "\($0.key)" }
    return keys.map { key in stored.count { $0 == key } }
  }

  func limitMoves(bytesPerSecond: Int) {
    for host in hosts { host.take { $0.moveRate = .limited(bytesPerSecond: bytesPerSecond) } }
  }

  /// The disk is still in service, and cannot follow the layout. The times are those of the simulated clock.
  fileprivate func changeBesideFailedDisk() async throws {
    let keys = try await storeKeys(count: 24, value: 1)
    network.steady()
    let (failed, version) = (hosts[1].bay.disks[0], await client.status(of: 0)?.layout)
    failed.defects.errorShare = 1
    _ = try await addDisk(to: hosts[0])
    try await reach("a change begins", pauseSeconds: 0.1) { await client.status(of: 0)?.layout != version }
    for key in keys {
      let start = driver.seconds
      try await ask("PUT", key, Values.bytes(of: 1), at: 1)
      guard driver.seconds - start < 2 else { throw Violation("a write waits for a failed disk") }
    }
    _ = hosts[1].bay.pull(failed)
    try await followStatus()
    try await checkAndDelete(keys, value: 1)
  }

  fileprivate func refillLastCopiesFirst() async throws {
    let keys = try await storeKeys(count: 48, value: 1)
    limitMoves(bytesPerSecond: 8)
    try await killDisks(with: copies(of: Key(keys[0].utf8)).prefix(2))
    let (before, names) = (try copyCounts(of: keys), await failingProblems().compactMap(\.subject))
    try await reach("both are given up") { await hosts[0].refusal(of: .layout(.force, lost: names)) == nil }
    try await reach("half of the values with two copies have a third") {
      try 2 * zip(before, copyCounts(of: keys)).count { $0 == 2 && $1 > 2 } >= before.count { $0 == 2 }
    }
    guard try !copyCounts(of: keys).contains(1) else { throw Violation("a last copy waits for other values") }
    limitMoves(bytesPerSecond: 1 << 20)
    try await checkAndDelete(keys, value: 1)
  }

  /// With two copies, no further group can arrive without it.
  fileprivate func replaceDiskThatIsBeingFilled() async throws {
    try await awaitChange(at: hosts[0]) { await administrator.change(copies: 2) }
    let keys = try await storeKeys(count: 32, value: 1)
    limitMoves(bytesPerSecond: 2)
    let (host, disk) = (hosts[2], try hosts[2].bay.emptyDisk())
    await host.order(.add(path: disk.path))
    try await reach("it has some values") { try host.storedFiles().count(where: disk.holds) > 1 }
    try await killDisks(with: host.storedFiles().filter(disk.holds).prefix(1))
    limitMoves(bytesPerSecond: 1 << 20)
    // Its host hears of the loss, and gets the replacement, before it can ask for the way back.
    try await reach("it is given up") { await host.refusal(of: .layout(.force, lost: ["\(host.name)/3"])) == nil }
    network.isolate(host.index, true)
    try reach("it is replaced", if: await host.order(.replace(disk: disk.path, path: host.bay.emptyDisk().path)))
    network.isolate(host.index, false)
    try await followStatus()
    try await checkAndDelete(keys, value: 1)
  }

  /// The round has no quorum, and must end at once, although the dead disk's question is answered by its replacement.
  fileprivate func writeBesideReplacedAndRefusingDisk() async throws {
    let keys = try await storeKeys(count: 32, value: 2)
    limitMoves(bytesPerSecond: 1000)
    let dead = hosts[2].bay.disks[0]
    try await killDisks(with: hosts[2].storedFiles().prefix(1))
    let new = try hosts[2].bay.emptyDisk()
    try await reach("the disk is replaced") { await hosts[2].order(.replace(disk: dead.path, path: new.path)) }
    await pause(20)
    try reach("it is being filled", if: await client.status(of: 0)?.progress?.hasPrefix("filling") == true)
    hosts[1].bay.disks[0].fail(count: .max) { $0.kind == .rename }
    for key in keys.prefix(4) where await client.send("PUT", key, [], Values.bytes(of: 1), to: 0).status == nil {
      throw Violation("a round waits for a disk that was replaced")
    }
  }

  /// Of a key's three disks, one turns read-only before the last write, one after it, and the third dies.
  fileprivate func refillFromReadOnlyDisks() async throws {
    try await storeAtRest()
    let (keys, copies) = (try await storeKeys(count: 8, value: 1), try storyCopies())
    let disks = try copies.map { try place(of: $0).disk }
    disks[0].defects.isReadOnly = true
    try await reach("it misses a write") { await workload.write(.put, Self.storyKey, at: 0, isLarge: true) == .done }
    disks[1].defects.isReadOnly = true
    _ = hosts[2].bay.pull(disks[2])
    await pause(30)
    try await followStatus()
    for (host, disk) in zip(hosts, disks.prefix(2)) { _ = host.bay.pull(disk) }
    try await checkAndDelete(keys, value: 1)
  }

  /// The new disk answers under the name of the dead one, but is no source.
  fileprivate func keepReadOnlySourceDuringRefill() async throws {
    let keys = try await storeKeys(count: 32, value: 1)
    let disks = try copies(of: Key(keys[0].utf8)).map { try place(of: $0).disk }
    limitMoves(bytesPerSecond: 2)
    disks[1].defects.isReadOnly = true
    _ = hosts[2].bay.pull(disks[2])
    await pause(30)
    let path = try hosts[2].bay.emptyDisk().path
    try await awaitChange(at: hosts[0]) {
      try reach("the dead disk is replaced", if: await hosts[2].order(.replace(disk: disks[2].path, path: path)))
    }
    limitMoves(bytesPerSecond: 1 << 20)
    _ = hosts[1].bay.pull(disks[1])
    try await followStatus()
    try await checkAndDelete(keys, value: 1)
  }

  /// With an owner that has missed the last write, the backup would make a majority for the value before.
  fileprivate func mountBackupReadOnly() async throws {
    try await storeAtRest()
    let disk = try place(of: storyCopies()[0]).disk
    let backup = disk.image
    hosts[1].kill()
    try await reach("an owner misses a write") { await workload.write(.put, Self.storyKey, at: 0) == .done }
    hosts[2].kill()
    hosts[0].replaceDisk(disk, by: backup)
    disk.defects.isReadOnly = true
    try await startAll(but: hosts[2])
    await pause(30)
    try reach("the disk is reported", if: await reportsProblem(.diskDown))
    try await workload.read(Self.storyKey, at: 1)
  }

  /// Its host has no vote about the layout without them.
  fileprivate func replaceAllDisksOfReadOnlyHost() async throws {
    let (keys, disks) = (try await storeKeys(count: 8, value: 1), hosts[1].bay.disks)
    for disk in disks { disk.defects.isReadOnly = true }
    await pause(30)
    try await addDisk(to: hosts[1])
    try await followStatus()
    for disk in disks { _ = hosts[1].bay.pull(disk) }
    try await checkAndDelete(keys, value: 1)
  }

  fileprivate func removeHostBesideFullDisks() async throws {
    let keys = try await storeKeys(count: 8, value: 1)
    hosts[0].setFull(true)
    await pause(8)
    let version = await client.status(of: 0)?.layout
    await administrator.remove(hosts[3])
    try await reach("the status reports the lack of room") { await reportsProblem(.moveBlocked) }
    guard await client.status(of: 0)?.layout == version else { throw Violation("a move begins that cannot fit") }
    try await addDisk(to: hosts[1])
    await pause(10)
    guard await client.status(of: 0)?.layout != version else { throw Violation("a refused change holds up a disk") }
    try await awaitChange(at: hosts[0]) { hosts[0].setFull(false) }
    try await checkAndDelete(keys, value: 1)
  }

  /// It votes twice for each key, and then loses power.
  fileprivate func readBesideOwnerWithoutInodes() async throws {
    let (full, away) = (hosts[2], hosts[1])
    full.dataDisk.defects.lacksInodes = true
    var keys: [String] = []
    for value in [1, 3] {
      try await startAll()
      keys = try await storeKeys(count: 20, value: value)
      away.kill()
      for key in keys where await client.send("GET", key, to: 0).body != Values.bytes(of: value) {
        throw Violation("a full owner hides a value")
      }
    }
    full.loseAllUnsynced()
    try await startAll(but: away)
    let marks = try full.storedFiles().filter(\.lacksRoom)
    try reach("each key has a mark", if: marks.count == keys.count)
    guard try Set(marks.map { try File(path: $0.path).status().inode }).count <= 4 else {
      throw Violation("each vote takes an inode")
    }
    // No round can succeed now, so only the recorded votes make a quorum.
    full.dataDisk.fail(count: .max) { $0.kind == .rename }
    for key in keys { try await ask("GET", key) }
    full.dataDisk.fail(count: 0) { _ in false }
    full.dataDisk.defects.lacksInodes = false
    try await startAll()
    try await checkAndDelete(keys, value: 3)
  }

  /// No command and no restart follows the fault. Clients read and write while the values move.
  fileprivate func turnReadOnlyAmidDrain() async throws {
    try await storeAtRest()
    let keys = try await storeKeys(count: 60, value: 2)
    let (host, disk) = try place(of: storyCopies()[0])
    limitMoves(bytesPerSecond: 2000)
    try reach("its removal is ordered", if: await host.order(.remove(disk: disk.path)))
    await pause(3)
    disk.defects.isReadOnly = true
    await pause(35)
    guard await failingProblems().contains(where: { $0.code == .diskDown && $0.figures["readable"] != nil }) else {
      throw Violation("a read-only disk does not become a source")
    }
    for (number, key) in keys.enumerated()
    where await client.send("GET", key, to: number % hosts.count).body != Values.bytes(of: 2) {
      throw Violation("a value that moves off a read-only disk cannot be read")
    }
    try reach("values still move", if: await client.status(of: host.index)?.progress != nil)
    async let clients: Void = workload.run(until: driver.seconds + 10)
    await pause(5)
    limitMoves(bytesPerSecond: 1 << 20)
    try await clients
    try await eventually { try await settledStatuses() }
    _ = host.bay.pull(disk)
    try await checkAndDelete(keys, value: 2)
  }
}
