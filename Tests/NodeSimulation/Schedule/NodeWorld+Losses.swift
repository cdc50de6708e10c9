import KVCore
import SimulationSupport

/// Faults that destroy only copies. The status must report each, and it may cost only the values whose files it has struck.
///
/// They end a schedule, since the judges of histories expect no loss.
extension NodeWorld {
  /// A current value or an old version.
  private struct Readable {
    let bytes: [UInt8]
    /// The keys of the files that a GET needs.
    let keys: Set<Key>
  }

  func loseOnlyCopies() async throws {
    try await startAll()
    if administrator.copies > 1 {
      try await awaitChange(at: administrator.members[0]) { await administrator.change(copies: 1) }
    }
    _ = try await awaitRest()
    for fault in Setting.losses where setting.hasDrawn(fault) {
      try await storeNewValues(of: Keys.hot)
      let (earlier, backups) = (try readables(), administrator.members.flatMap(Self.backUp))
      if fault == .restore { try await storeNewValues(of: Keys.all) }
      let values = try readables()
      let struck = Set(try await strike(fault, backups: backups).map(\.key))
      driver.note("only copies lost", "\(fault) has struck \(struck.count) files")
      // These two end by the uploads below.
      try await followAdvice(apartFrom: .partsMissing, .unreadableFiles)
      var isMended = true
      for (target, value) in values.sorted(by: { $0.key < $1.key }) {
        let isStruck = !value.keys.isDisjoint(with: struck)
        let bytes = try await read(target, mayBeLost: isStruck)
        if bytes == value.bytes { continue }
        guard isStruck, bytes == nil || bytes == earlier[target]?.bytes else {
          throw Violation("\(target) has changed by a loss")
        }
        isMended = try await replaceLost(target, by: value.bytes) && isMended
      }
      guard isMended else { return }
      try await followStatus()
    }
  }

  private func storeNewValues(of keys: Range<Int>) async throws {
    for key in keys {
      try await insist(
        "PUT", Keys.name(key), Values.bytes(of: workload.history.newValue()), at: administrator.members[0])
    }
    await pause(2 * Setting.partRetention.inSeconds)
  }

  /// By the targets of their requests.
  private func readables() throws -> [String: Readable] {
    let contents = Dictionary(try memberFiles().map { ($0.key, $0.content) }) { $1 }.compactMapValues(\.self)
    let names = Keys.all.map(Keys.name) + versions.keys.map(\.name)
    var found: [String: Readable] = [:]
    for (stored, content) in contents where content.record?.isMarker != true {
      let key = stored.clientKeyAndVersion?.key ?? stored
      guard let name = names.first(where: { $0.utf8.elementsEqual(key.bytes) }) else { continue }
      let parts = content.parts?.map(\.name.key)
      found[name + (stored.clientKeyAndVersion?.number.map { "?version=\($0)" } ?? "")] = Readable(
        bytes: try parts?.flatMap { try required(contents[$0]).bytes } ?? content.bytes,
        keys: Set([key, stored] + (parts ?? [])))
    }
    return found
  }

  /// Returns the files that are lost, once the status has reported that. The administrator knows of a restore.
  private func strike(_ fault: Feature, backups: [(SimulatedDisk, DiskImage)]) async throws -> [StoredFile] {
    let files = try memberFiles()
    let file = driver.draw { $0.pick(files.filter { $0.content?.bytes.isEmpty == false }) }
    let (host, disk) = try place(of: file)
    // The key shares its inode with the version that it keeps.
    let twins = files.filter { disk.holds($0) && $0.content?.version == file.content?.version }
    switch fault {
    case .rot:
      if setting.has(.badSectors) { try spoil(file, wholly: false) } else { try flipBit(in: file.path) }
      await check(host)
      try await awaitReport(of: .quarantined, .unreadableFiles)
      return twins
    case .badInodes:
      try spoil(file, wholly: true)
      try await checkFileSystems(of: host)
      try await awaitReport(of: .valuesVanished)
      return twins
    case .restore:
      host.replaceDisk(disk, by: try required(backups.first { $0.0 === disk }).1)
      try await host.start()
      let left = try host.storedFiles()
      return files.filter { file in
        disk.holds(file) && !left.contains { $0.key == file.key && $0.content == file.content }
      }
    case .emptyDisk where administrator.members.count >= 3:
      let lost = try host.storedFiles()
      for disk in [host.dataDisk] + host.bay.disks { host.replaceDisk(disk, by: DiskImage()) }
      try await host.start()
      try await awaitReport(of: .changeBlocked)
      return lost
    default:
      let storing = administrator.members.flatMap(\.bay.disks).filter { files.contains(where: $0.holds) }
      let dying = driver.draw { $0.shuffled(storing) }.dropLast().prefix(fault == .deadDisks ? 2 : 1)
      try await killDisks(with: dying.compactMap { files.first(where: $0.holds) })
      return dying.flatMap { files.filter($0.holds) }
    }
  }

  private func awaitReport(of codes: Problem.Code...) async throws {
    try await eventually {
      for code in codes where await reportsProblem(code) { return }
      throw Unsettled("an only copy is lost unreported")
    }
  }

  /// Nil if the value is lost.
  private func read(_ target: String, mayBeLost: Bool) async throws -> [UInt8]? {
    let host = driver.draw { $0.pick(administrator.members) }
    let reply = mayBeLost ? await client.send("GET", target, to: host.index) : try await insist("GET", target, at: host)
    return reply.status == 200 ? reply.body : nil
  }

  /// Uploads a value again, or deletes an old version. False if a version that is incomplete may be left.
  private func replaceLost(_ target: String, by bytes: [UInt8]) async throws -> Bool {
    let host = administrator.members[0]
    if target.contains("?") { return try await insist("DELETE", target, at: host, on: [204, 403, 404]).status != 403 }
    return try await insist("PUT", target, bytes, at: host).fields[VersionRecord.numberField] == nil
  }
}
