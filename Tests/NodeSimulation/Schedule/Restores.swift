import KVCore
import SimulationSupport

/// Restores from backups, as far as docs/backup.md promises something about them.
extension NodeWorld {
  /// Puts one disk back to an earlier state while clients go on. The cluster must lose nothing.
  ///
  /// The other hosts notice a restore by the progress that the disk has reported since the backup, such as a start. So they get time to
  /// hear of that, and no other fault follows before they have acted.
  func restore(_ host: SimulatedHost, after seconds: Double) async throws {
    let disk = host.drawDisk()
    let backup = disk.image
    driver.tell("\(host.name) is backed up")
    host.kill()
    try await startAll()
    await pause(4 + seconds / 2)
    driver.note("disks restored", "\(disk.path) is restored")
    host.replaceDisk(disk, by: backup)
    host.bay.noteReturn(of: disk)
    try await startAll()
    await pause(4)
    // With `failsInTurn`, moves run at a few kilobytes a second, so a refill of a whole disk could miss the deadline.
    let paced = setting.has(.failsInTurn) ? hosts : []
    for host in paced { host.take { $0.moveRate = .unlimited } }
    try await eventually { try await settledStatuses() }
    for host in paced { host.take { [setting] in $0.moveRate = setting.configuration(ofHost: host.index).moveRate } }
  }

  /// Restores all hosts of a cluster at rest, which has these values, while clients stay away. Some backups may be older than the others.
  func restoreAll(from earlier: [Int?]) async throws {
    for host in formerMembers { host.kill() }
    let members = administrator.members
    var (backups, values) = (members.map(Self.backUp), earlier)
    let earlierHistories = versions.busyKeys.map(\.history)
    let olderCount = driver.draw { 1 + $0.below(members.count - 1) }
    // Values in parts need backups of one time.
    if administrator.copies == 3, !setting.has(.parts) {
      await changeKeys()
      for key in versions.busyKeys { try await versions.put(key, at: members[0].index) }
      for host in members { host.kill() }
      try await startAll()
      values = try await readAtRest()
      // A reload has each host write down how far the others have come, by which it recognizes their older backups.
      for host in members { host.take { _ in } }
      await pause(0.1)
      for place in driver.draw({ $0.shuffled(Array(members.indices)) }).dropFirst(olderCount) {
        backups[place] = Self.backUp(members[place])
      }
    }
    let histories = versions.busyKeys.map(\.history)
    if setting.has(.versions) { try await versions.run(until: driver.seconds + 3) }
    for (key, history) in zip(versions.busyKeys, histories) { key.history = history }
    await changeKeys()
    driver.note("clusters restored", "all hosts are restored")
    for (host, backup) in zip(members, backups) { for (disk, image) in backup { host.replaceDisk(disk, by: image) } }
    for key in Keys.all {
      // What most backups have must stay, but a value that was deleted after the earliest one may be back.
      let fallback = olderCount == 1 ? values[key] ?? earlier[key] : earlier[key]
      await workload.history.record(.loss(to: [values[key], fallback]), key) {
        ($0.result, $0.label) = (.done, Workload.tagCountMax)
      }
    }
    try await startAll()
    if olderCount > 1, setting.has(.versions) { try await allowFallback(to: earlierHistories) }
    try await readAtRest()
  }

  /// A key may lack a version that only a minority of the backups has. All else must then be as in the older backups.
  private func allowFallback(to histories: [VersionedKey.State]) async throws {
    _ = try await awaitRest()
    for (key, earlier) in zip(versions.busyKeys, histories) {
      let current = try copies(of: Key(key.name.utf8)).first?.content?.record?.number.description
      if current.map(earlier.values.keys.contains) ?? true { key.history = earlier }
    }
  }

  static func backUp(_ host: SimulatedHost) -> [(SimulatedDisk, DiskImage)] {
    ([host.dataDisk] + host.bay.disks).map { ($0, $0.image) }
  }

  private func changeKeys() async {
    for key in Keys.all {
      switch driver.draw({ $0.below(4) }) {
      case 0: await workload.delete(key)
      case 1: break
      default: await workload.write(.put, key, at: administrator.members[0].index)
      }
    }
  }
}
