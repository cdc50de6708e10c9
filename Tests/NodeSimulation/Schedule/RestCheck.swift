import KVCluster
import KVCore
import SimulationSupport

/// What must come true by itself once faults and clients have stopped. No check reads a key, since that would repair it.
extension NodeWorld {
  /// Waits until the cluster is at rest, and returns the value that the files have for each key.
  func awaitRest() async throws -> [Int?] {
    try await eventually {
      let statuses = try await settledStatuses()
      for (host, status) in zip(administrator.members, statuses) {
        for disk in status.disks where disk.state == .removed { host.bay.discardIfReturned(disk.path) }
      }
      let files = try administrator.members.map { try $0.storedFiles() }
      var contents = try agreedContents(files.flatMap(\.self))
      for host in administrator.members where setting.has(.sizes) { try await compareUses(at: host, with: contents) }
      let oldParts = Self.partsOfOldVersions(in: contents)
      let (versions, values) = (try takeVersions(from: &contents), try values(in: contents))
      for key in Set(files.joined().map(\.key))
      where files.count(where: { $0.contains { $0.key == key } }) < min(administrator.copies, files.count) {
        throw Unsettled("copies share a host without need")
      }
      let removedDisks = statuses.flatMap(\.disks).filter { $0.state == .removed }.map(\.path)
      for host in installed {
        if let name = try host.stagedNames(removedDisks: removedDisks).first {
          throw Unsettled("staging/ of \(host.name) keeps \(name)")
        }
        // The administrator unmounts a removed disk, which writes it out. A later power cut brings no staged file back there.
        for disk in host.bay.disks where removedDisks.contains(disk.path) { disk.replace(by: disk.image) }
      }
      for (place, host) in administrator.members.enumerated() {
        try await compareReports(of: host, statuses[place], with: files[place], values, versions)
        try compareOldVersions(of: host, statuses[place], with: files[place], oldParts)
        try await compareVersions(at: host, with: versions)
      }
      return values
    }
  }

  /// The statuses of the listed hosts, if all have followed the list and report nothing left to do.
  @discardableResult
  func settledStatuses() async throws -> [NodeStatus] {
    var statuses: [NodeStatus] = []
    // With TLS, a host that has missed its removal may not ask the new owners, and so keeps its values.
    for host in administrator.members + (setting.has(.readme) ? [] : formerMembers) {
      guard let status = await client.status(of: host.index) else { throw Unsettled("\(host.name) reports no status") }
      if status.strandedValueCount > 0 { throw Unsettled("\(host.name) keeps values that have moved") }
      if statuses.count < administrator.members.count {
        if status.problems.contains(where: { $0.code == .expiryPaused }) {
          // The administrator follows the status. Without a restore, no pause may begin.
          if [.restore, .emptyDisk, .disaster].contains(where: setting.hasDrawn) {
            _ = await client.asRoot.send("PUT", "?rules&resume", to: host.index)
          }
          throw Unsettled("\(host.name) has paused expiry")
        }
        if let work = status.progress ?? status.repair {
          throw Unsettled("\(host.name) does not come to rest: \(work)")
        }
        if let disk = status.disks.first(where: { ![.ok, .slow, .removed, .givenUp].contains($0.state) }) {
          let problems = status.problems.map(\.reason).joined(separator: "; ")
          throw Unsettled("disk \(disk.number) of \(host.name) stays \(disk.state.words): \(problems)")
        }
        statuses.append(status)
      } else if try !host.storedFiles().isEmpty {
        throw Unsettled("\(host.name) keeps values that have moved")
      }
    }
    let layouts = Set(statuses.map(\.layout))
    guard layouts.count == 1, layouts != [0] else { throw Unsettled("the hosts have the layouts \(layouts.sorted())") }
    return statuses
  }

  func agreedContents(_ files: [StoredFile]) throws -> [Key: StoredFile.Content] {
    try Dictionary(grouping: files, by: \.key).mapValues { copies in
      if let damaged = copies.first(where: { $0.content == nil }) { throw Unsettled("\(damaged.path) stays damaged") }
      guard copies.count == administrator.copies else {
        throw Unsettled("\(copies[0].path) has \(copies.count) copies")
      }
      guard let content = copies[0].content,
        copies.allSatisfy({ $0.content == content && $0.content?.record == content.record })
      else {
        throw Unsettled("the copies of \(copies[0].path) differ")
      }
      return content
    }
  }

  /// The value of each key. Beside these and their parts, only the bucket and the settings may be stored.
  private func values(in contents: [Key: StoredFile.Content]) throws -> [Int?] {
    var others = contents.filter { $0.key != SettingsVersion.key }
    let values = try Keys.all.map { key -> Int? in
      guard let content = others.removeValue(forKey: try Key(Keys.name(key).utf8)) else { return nil }
      let joined = try content.parts?.flatMap { part in
        guard let found = others.removeValue(forKey: part.name.key) else {
          throw Unsettled("key \(key) has lost a part")
        }
        return found.bytes
      }
      guard let value = Values.value(of: joined ?? content.bytes) else { throw Violation.certified("key \(key)") }
      return value
    }
    guard others.removeValue(forKey: try Self.recordKey(ofBucket: Keys.bucket)) != nil else {
      throw Unsettled("the bucket is lost")
    }
    if let other = others.keys.first { throw Unsettled("an upload has left \(other)") }
    return values
  }

  static func recordKey(ofBucket name: String) throws -> Key { try Key(Key.reservedPrefix + "bucket/\(name)".utf8) }

  private func compareReports(
    of host: SimulatedHost, _ status: NodeStatus, with files: [StoredFile], _ values: [Int?],
    _ versions: [StoredVersion]
  )
    async throws
  {
    let files = files.filter { !$0.isCurrentMarker }
    let byteCount = files.reduce(0) { $0 + ($1.content?.bytes.count ?? 0) }
    guard status.values == files.count, status.bytes == byteCount else {
      throw Unsettled(
        "\(host.name) counts \(status.values) values of \(status.bytes) bytes, and has \(files.count) of \(byteCount)")
    }
    if let difference = await host.indexDifference() { throw Unsettled("at \(host.name) \(difference)") }
    guard status.acceptsValues else { throw Unsettled("\(host.name) stays unhealthy: \(status.health)") }
    var tags: [String: String] = [:]
    for key in Keys.all { tags[Keys.name(key)] = values[key].map(Values.tag) }
    for version in versions where version.isCurrent { tags[version.key] = version.entityTag }
    let own = tags.filter { name, _ in files.contains { $0.key.bytes.elementsEqual(name.utf8) } }
    guard await client.list(scope: "node", at: host.index) == own, await client.list(at: host.index) == tags else {
      throw Unsettled("a listing at \(host.name) does not agree with the files")
    }
  }
}
