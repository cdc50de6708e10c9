import KVCore
import KVLinux
import KVStore
import SimulationSupport

extension Story {
  /// Most or all hosts are restored from backups.
  static let ofRestores = [
    Story("restore-beside-relay", with: [.readme], relayCount: 1) {
      try await $0.restoreBesideRelay(withSystem: false)
    },
    Story("rollback-beside-relay", with: [.readme], relayCount: 1) {
      try await $0.restoreBesideRelay(withSystem: true)
    },
    Story("restore-of-expired", with: [.readme]) { try await $0.restoreExpiredValues() },
    Story("restore-of-voters", with: [.disks], diskCount: 1) { try await $0.restoreTwoDataDirectories() },
    Story("restore-to-full-disk") { try await $0.restoreToFullDisk() },
  ]
}

extension NodeWorld {
  typealias Backup = [(host: SimulatedHost, disk: SimulatedDisk, image: DiskImage)]

  /// A host with weight 0 is not restored, and returns with the rule because of which the others were.
  fileprivate func restoreBesideRelay(withSystem: Bool) async throws {
    try await createOnAll("app", at: hosts[0])
    try await ask("PUT", "logs/a", Values.bytes(of: 1))
    let (backup, relay) = (await backUp(withSystem: withSystem), hosts[3])
    for span in ["9d", "8d", "7d", "2s"] { try await ask("PUT", "?rules&prefix=logs/&expire=\(span)") }
    try await ask("GET", "logs/a", on: [404])
    try await reach("the relay has the mistaken rule", if: ask("GET", "?rules", at: relay.index).text.contains("logs/"))
    relay.kill()
    try await restore(backup)
    try await ask("GET", "logs/a")
    try await ask("DELETE", "?tokens&name=app", on: [200, 404])
    try await relay.start()
    await pause(15)
    for host in hosts {
      let status = await client.using("app").send("GET", "logs/a", to: host.index).status
      guard status == 401, try await !ask("GET", "?rules", at: host.index).text.contains("logs/") else {
        throw Violation("\(host.name) uses the settings that the restore has abandoned")
      }
    }
    try await ask("GET", "logs/a")
  }

  /// All in the backup is due when it is restored.
  fileprivate func restoreExpiredValues() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=20s")
    try await ask("PUT", "?rules&prefix=logs/&expire=20s")
    for key in ["docs/a", "docs/a", "logs/a"] { try await ask("PUT", key, Values.bytes(of: 1)) }
    let backup = await backUp(withSystem: false)
    try await reach("all in the backup has expired", pauseSeconds: 3) { try await expiringCount() == 0 }
    try await restore(backup)
    for _ in 0..<2 {
      await pause(Self.sweepSeconds)
      guard try await expiringCount() == 2 else { throw Violation("a restored backup has expired unasked") }
      for host in hosts { host.loseAllUnsynced() }
      try await startAll()
    }
    guard await reportsProblem(.expiryPaused) else { throw Violation("no status reports that expiry is paused") }
    try await ask("PUT", "?rules&resume")
    guard try await comesTrue(withinSeconds: 2 * Self.sweepSeconds, pauseSeconds: 3, { try await expiringCount() == 0 })
    else {
      throw Violation("expiry does not resume")
    }
  }

  /// The disk has no block for a new directory, and the backup lacks `aside/`, as one of 0.4.0 does.
  fileprivate func restoreToFullDisk() async throws {
    let host = try await storeAtRest()[2]
    var image = host.dataDisk.image
    image.apply(.names([(DiskImage.Entry(StoreName.aside, in: DiskImage.root), nil)]))
    host.kill()
    try await startAll()
    try await storeAtRest()
    host.replaceDisk(by: image)
    try await host.start()
    host.dataDisk.fail(count: .max) { $0.kind == .createDirectory }
    try reach("the outdated value is in place", if: host.dataDisk.image.storyFile == image.storyFile)
    guard await comesTrue(withinSeconds: 60, { host.dataDisk.image.storyFile != image.storyFile }) else {
      throw Violation("a full disk cannot set outdated values aside")
    }
    host.dataDisk.fail(count: 0) { _ in false }
    try await readAtRest()
  }

  /// They have no values. But beside a single disk, each decides its host's vote about the layout.
  fileprivate func restoreTwoDataDirectories() async throws {
    try await storeAtRest()
    let backups = hosts.dropFirst().map { (host: $0, image: $0.dataDisk.image) }
    for (host, _) in backups { host.kill() }
    try await startAll()
    await pause(5)
    for (host, image) in backups { host.replaceDisk(by: image) }
    try await startAll()
    await pause(20)
    try await ask("PUT", "?rules&resume")
    try await readAtRest()
    try await awaitChange(at: hosts[0]) {
      try reach("a disk is added", if: await hosts[0].order(.add(path: hosts[0].bay.emptyDisk().path)))
    }
  }

  private func expiringCount() async throws -> Int {
    try await oldVersions().count + (ask("GET", "logs/a", on: [200, 404]).status == 200 ? 1 : 0)
  }

  /// A host that gets its system disk back too cannot tell that it was restored.
  func backUp(withSystem: Bool) async -> Backup {
    await pause(1)
    return hosts.prefix(3).flatMap { host in
      ([host.dataDisk] + host.bay.disks + (withSystem ? [host.systemDisk] : [])).map { (host, $0, $0.image) }
    }
  }

  func restore(_ backup: Backup) async throws {
    for (host, _, _) in backup { host.replaceDisk(by: DiskImage()) }
    for (_, disk, image) in backup { disk.replace(by: image) }
    for (host, _, _) in backup { try await host.start() }
  }
}
