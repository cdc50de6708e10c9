import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore
import SimulationSupport
import Synchronization

extension Story {
  /// Kept versions meet full disks, a wrong clock, rot and a busy writer.
  static let ofVersions = [
    Story("full-cluster", with: [.readme]) { try await $0.changeSettingsWhenFull() },
    Story("fast-clock", with: [.readme]) { try await $0.writeBesideFastClock() },
    Story("rot-under-two-names") { try await $0.repairFileWithTwoNames() },
    Story("repair-beside-rot") { try await $0.repairBesideRottenName() },
    Story("inherited-date", with: [.disks], memberCount: 2) { try await $0.writeAfterFastClock() },
    Story("listing-beside-writer") { try await $0.listWhileMarkersAreReplaced() },
    Story("listing-beside-deletion") { try await $0.listWhileValueWithoutIDIsDeleted() },
  ]
}

extension NodeWorld {
  private static let twinBytes = Values.bytes(of: 2)
  private static let yearSeconds: Int64 = 365 * 86_400

  private var soon: String { HTTPDate(secondsSince1970: HTTPDate.now.secondsSince1970 + 600).timestamp }

  /// Only the reserve of `MinFree=` is left on all disks.
  fileprivate func changeSettingsWhenFull() async throws {
    try await createOnAll("thief", .all, at: hosts[0])
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    for key in ["docs/a", "docs/a", "logs/a"] { try await ask("PUT", key, Values.bytes(of: 2)) }
    for host in hosts {
      host.kill()
      // A simulated disk always has as much free.
      host.take { $0.minimumFree = .bytes(2 << 30 + 4096) }
    }
    try await startAll()
    try await reach("the cluster is full") { await client.send("PUT", "new", [], [1], to: 0).status == 507 }
    try await ask("DELETE", "?tokens&name=thief")
    for host in hosts where await client.using("thief").send("GET", "docs/a", to: host.index).status != 401 {
      throw Violation("\(host.name) has not refused a revoked key")
    }
    try await ask("PUT", "?rules&prefix=logs/&expire=2s", at: 1)
    try await ask("DELETE", Self.keepRule, at: 2)
    try await ask("GET", "logs/a", on: [404])
    guard try await comesTrue(withinSeconds: Self.sweepSeconds, { try await oldVersions().isEmpty }) else {
      throw Violation("a full cluster keeps old versions after the removal of their rule")
    }
  }

  /// A follower recognizes a version by its S3 ETag, and would copy it again if a listing left that out.
  fileprivate func listWhileMarkersAreReplaced() async throws {
    try await setVersioning("Enabled")
    let (key, s3) = ("\(VersionedKey.bucket)/key", [SimulatedClient.s3])
    let end = driver.seconds + 1.5
    try await withThrowingDiscardingTaskGroup { group in
      group.addTask { [self] in
        while driver.seconds < end, !Task.isCancelled {
          for method in ["PUT", "DELETE"] { _ = await client.send(method, key, s3, to: 0) }
        }
      }
      for host in hosts {
        group.addTask { [self] in
          while driver.seconds < end, !Task.isCancelled {
            await pause(driver.draw { $0.ticks(0...0.01) })
            let shown = try await client.versions(of: key, at: host.index)?.first(where: \.isCurrent)
            guard let shown, !shown.isMarker else { continue }
            guard shown.s3Tag != nil else { throw Violation("a listing shows a version without its S3 ETag") }
          }
        }
      }
    }
    try await reach("values and markers alternate", if: importedVersions(of: key).count > 20)
  }

  /// A value from before versioning is deleted while the old versions are listed. One owner has listed them before the
  /// deletion, the second has only the delete marker, and the third is down.
  fileprivate func listWhileValueWithoutIDIsDeleted() async throws {
    let (folder, s3) = ("\(VersionedKey.bucket)/shelf/", [SimulatedClient.s3])
    try await insistOnS3(VersionedKey.bucket)
    let key = try await keyOfFirstTwoHosts(below: folder)
    try await ask("PUT", key, [1])
    try await setVersioning("Enabled")
    await calmNetwork()
    let pages = network.holdMessages { $0.head.contains("%00".utf8) && $0.head.contains("shelf".utf8) }
    async let listed = client.versions(of: folder, at: 0)
    try await reach("the old versions are being listed", pauseSeconds: 0.05) { pages.sender == 0 }
    await pause(0.1)
    let accept = holdFirstAcceptOfOldVersion()
    try reach("the value is deleted", if: await client.send("DELETE", key, s3, to: 0).outcome == .done)
    await pause(0.1)
    let holders = try hosts[1...].filter { try $0.storedFiles().contains { $0.key.isOldVersion } }
    try reach("one owner lacks the old version", if: holders.count == 1)
    holders[0].kill()
    pages.release()
    guard try required(await listed).contains(where: { !$0.isMarker }) else {
      throw Violation("a listing omits a value from before versioning")
    }
    accept.release()
    try await startAll()
  }

  private func holdFirstAcceptOfOldVersion() -> MessageTrap {
    let hasHeld = Mutex(false)
    return network.hold { message in
      guard let request = try? PeerRequest(message),
        request.registerQuestions.contains(where: { $0.key.isOldVersion && request.proposedBallot(for: $0.key) != nil })
      else { return false }
      return hasHeld.withLock { !exchange(&$0, with: true) }
    }
  }

  /// Each host's clock in turn is a year ahead while a key is written, so also that of the host which dates its versions.
  fileprivate func writeBesideFastClock() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    for host in hosts {
      host.clockErrorSeconds = Self.yearSeconds
      // Before and after the host has compared clocks, with a small and a large value.
      for value in 1...4 {
        try await ask("PUT", "docs/a", Values.bytes(of: value), at: host.index)
        if value == 2 { await pause(3) }
      }
      host.clockErrorSeconds = 0
      await pause(3)
    }
    try await ask("DELETE", "docs/a")
    let versions = try await oldVersions()
    try reach("each host has made versions with a wrong clock", if: versions.count >= 4 * hosts.count)
    if versions.contains(where: { max($0.time, $0.replacedTime ?? "") > soon }) {
      throw Violation("one clock has dated a version in the future")
    }
  }

  /// Two hosts cannot tell which clock is wrong, so one version gets a date in the future.
  fileprivate func writeAfterFastClock() async throws {
    try await ask("PUT", "\(Self.keepRule)&keep=7d")
    for errorSeconds in [Self.yearSeconds, 0, 0] {
      hosts[0].clockErrorSeconds = errorSeconds
      await pause(3)
      try await ask("PUT", "docs/a")
    }
    let times = try await oldVersions().map(\.time)
    try reach("a version is dated in the future", if: times.count == 2 && times[1] > soon)
    if times[0] > soon { throw Violation("a version has inherited a date in the future") }
  }

  /// A version that is current again is one file with two names. A slow check would find its rot under the second name much later.
  fileprivate func repairFileWithTwoNames() async throws {
    let host = hosts[0]
    try await rotUnderTwoNames()
    async let check: Void = check(host, bytesPerSecondMax: Self.twinBytes.count / 20)
    try await reach("the check has found the rot", pauseSeconds: 0.05) { driver.counts["findings of checks"] != nil }
    await pause(0.1)
    let isInService = try !rottenFiles().isEmpty
    await check
    try await awaitRepair()
    if isInService { throw Violation("a damaged file has stayed in service under its other name") }
  }

  /// One of the two names is lost, before a check has seen the rot.
  fileprivate func repairBesideRottenName() async throws {
    try await rotUnderTwoNames()
    hosts[0].kill()
    let path = try DiskImage.path(of: Key("docs/a".utf8))
    try reach("the current name is lost", if: hosts[0].dataDisk.remove(path))
    try await hosts[0].start()
    try await reach("the name is back") { hosts[0].dataDisk.image.inode(at: path) != nil }
    try await awaitRepair()
  }

  private func rotUnderTwoNames() async throws {
    try await insistOnS3("docs")
    try await insistOnS3("docs?versioning", Self.versioning)
    try await ask("PUT", "docs/a", Self.twinBytes)
    await pause(1)
    let marker = try required(await ask("DELETE", "docs/a").fields[VersionRecord.numberField])
    try await ask("DELETE", "docs/a?version=\(marker)")
    await pause(1)
    try flipBit(in: required(hosts[0].storedFiles().first { $0.content?.bytes == Self.twinBytes }).path)
    try reach("one bit has rotted under two names", if: rottenFiles().count == 2)
  }

  /// Unlike a mark, these have bytes.
  private func rottenFiles() throws -> [StoredFile] {
    try hosts[0].storedFiles().filter { try $0.content == nil && File(path: $0.path).status().byteCount > 0 }
  }

  private func awaitRepair() async throws {
    let isRepaired = try await comesTrue(withinSeconds: 100) {
      try hosts[0].storedFiles().allSatisfy { $0.content != nil }
    }
    guard isRepaired, try await ask("GET", "docs/a").body == Self.twinBytes else {
      throw Violation("rot has outlasted its repair")
    }
  }
}
