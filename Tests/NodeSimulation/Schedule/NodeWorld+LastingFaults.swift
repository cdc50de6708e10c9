import KVCore
import SimulationSupport

/// Faults that do not end by themselves. Each begins and ends at rest, with whatever values the schedule's clients have left.
extension NodeWorld {
  func liveWithLastingFaults() async throws {
    if setting.has(.longPartition), administrator.members.count > 1 { try await liveWithLongPartition() }
    if setting.has(.badInodes) { try await liveWithBadInode() }
    if setting.has(.readOnlySystem) { try await refillBesideReadOnlySystem() }
    if setting.has(.deadDisks) { try await liveWithDeadDisks() }
  }

  func memberFiles() throws -> [StoredFile] {
    try administrator.members.filter(\.isUp).flatMap { try $0.storedFiles() }
  }

  func copies(of key: Key) throws -> [StoredFile] { try memberFiles().filter { $0.key == key } }

  /// The copies of a drawn key, those on disks of `Disks=` first.
  func drawCopies() throws -> [StoredFile] {
    let files = try memberFiles()
    let copies = try copies(of: driver.draw { $0.pick(files) }.key)
    return driver.draw { $0.shuffled(copies) }.sorted { $0.path.hasPrefix("disk") && !$1.path.hasPrefix("disk") }
  }

  /// Pulls the disks with these files for good, and waits until their hosts say so. A data directory is spared.
  func killDisks(with files: some Sequence<StoredFile>) async throws {
    let places = try files.map(place).filter { $0.disk !== $0.host.dataDisk }
    for (host, disk) in places {
      driver.note("disks dead", "\(disk.path) dies")
      _ = host.bay.pull(disk)
    }
    try await eventually {
      guard await failingProblems().count(where: { $0.code == .diskDown }) == places.count else {
        throw Unsettled("a dead disk is not reported")
      }
    }
  }

  /// Replaces the dead disks as the status says, and leaves its other problems as they are.
  func replaceDeadDisks() async throws {
    try await eventually {
      let dead = await failingProblems().filter { $0.code == .diskDown }
      for problem in dead { try await follow(problem) }
      guard dead.isEmpty else { throw Unsettled("a dead disk cannot be replaced") }
      try await followAll(.diskGivenUp, .moveBlocked)
      for host in administrator.members {
        guard let status = await client.asRoot.status(of: host.index) else {
          throw Unsettled("\(host.name) reports no status")
        }
        guard status.progress == nil,
          !status.disks.contains(where: { [.filling, .givenUp, .starting].contains($0.state) })
        else {
          throw Unsettled("a refill does not end: \(status.progress ?? "")")
        }
      }
    }
  }

  private func liveWithLongPartition() async throws {
    let host = driver.draw { $0.pick(administrator.members) }
    driver.note("long partitions", "\(host.name) is cut off")
    network.isolate(host.index, true)
    await pause(20)
    try await judgeStatus()
    network.isolate(host.index, false)
    try await followStatus()
    try await readAtRest()
  }

  /// One copy of a key has a bad inode, and the disk with another dies.
  private func liveWithBadInode() async throws {
    let copies = try drawCopies()
    try spoil(copies[2], wholly: true)
    try await killDisks(with: copies.prefix(1))
    try await replaceDeadDisks()
    guard try self.copies(of: copies[0].key).count(where: { $0.content == copies[0].content }) >= 3 else {
      throw Violation("a refill has left out a key with a bad inode")
    }
    try await checkFileSystems(of: place(of: copies[2]).host)
    try await followStatus()
    try await readAtRest()
  }

  func refillBesideReadOnlySystem(afterSeconds seconds: Double = 0) async throws {
    let first = try required(administrator.members.min { $0.index < $1.index })
    // With fewer, the host's own vote is needed.
    guard administrator.members.count > 2, !first.bay.disks.isEmpty,
      try !first.storedFiles().contains(where: first.dataDisk.holds)
    else { return }
    driver.note("disks read-only", "the system disk of \(first.name) is read-only")
    first.dataDisk.defects.isReadOnly = true
    await pause(seconds)
    let dying = try drawCopies().filter { try place(of: $0).host !== first }.prefix(1)
    async let clients: Void = workload.run(until: driver.seconds + 10)
    if administrator.copies > 1 {
      try await killDisks(with: dying)
    } else if let other = administrator.members.first(where: { $0 !== first && !$0.bay.disks.isEmpty }) {
      try await addDisk(to: other)
    }
    try await replaceDeadDisks()
    try await clients
    try await ask("GET", "?list", at: first.index)
    first.dataDisk.defects.isReadOnly = false
    try await followStatus()
    try await readAtRest()
  }

  /// Two disks with copies of one key die.
  private func liveWithDeadDisks() async throws {
    try await killDisks(with: drawCopies().prefix(2))
    // Not earlier: a write that only these two had would be lost with them.
    async let clients: Void = workload.run(until: driver.seconds + 15)
    try await replaceDeadDisks()
    try await clients
    try await followStatus()
    try await readAtRest()
  }
}
