import KVCluster
import KVCore
import KVLinux
import KVReplica

/// `kvctl disk add`, `remove` and `replace`. They change what the host reports; the cluster then moves the values.
extension DiskKeeper {
  private static let waitHint = "kvctl status --wait waits for that"

  mutating func execute(_ order: AdminDiskCommand) async throws(Failure) -> String {
    switch order {
    case .add(let path):
      if let number = await failedDisk(replacedAt: path) { return try await replace(number, by: path) }
      return
        "\(Self.printableExcerpt(path)) is \(name(try await add(path))), and gets its share of the values; \(Self.waitHint)"
    case .remove(let disk): return try await remove(try number(of: disk))
    case .replace(let disk, let path): return try await replace(try number(of: disk), by: path)
    }
  }

  /// Returns the number of the disk that used to be at `path`, if an empty file system is mounted there now. A layout
  /// change that only added the new disk would wait forever for the old one.
  private mutating func failedDisk(replacedAt path: String) async -> Int? {
    guard path != host.dataPath, !table.numbers(at: path).isEmpty else { return nil }
    await scan { _ in .none }
    updateOutages()
    return configuredMounts.contains { $0.path == path && unusedFileSystems[$0.device]?.isEmpty == true }
      ? table.numbers(at: path).first : nil
  }

  private mutating func add(_ path: String) async throws(Failure) -> Int {
    guard path != host.dataPath || !configuration.storesOnDisksOnly else {
      throw Self.refusal("the data directory is to store no values: set DisksOnly=no in [Node], and reload")
    }
    let number = path == host.dataPath && table.entries[0] != nil ? 0 : try await open(path, .add)
    table.entries[number]?.role = .storing
    table.entries[number]?.isGivenUp = false
    try await save()
    return number
  }

  private mutating func remove(_ number: Int) async throws(Failure) -> String {
    if table.entries[number]?.role == .storing {
      try checkEnoughDisksRemain(without: number)
      _ = await openAsSource(number)
      if number > 0, reportedDisks[number] == nil { try checkCopies(of: number) }
      table.entries[number]?.role = .leaving
    }
    table.entries[number]?.isGivenUp = false
    try await save()
    let subject = number == 0 ? "the data directory, as a disk," : name(number)
    guard table.entries[number]?.role == .leaving else { return "\(subject) is removed" }
    return "\(subject) is removed once other disks have its values; \(Self.waitHint)"
  }

  private mutating func replace(_ number: Int, by path: String) async throws(Failure) -> String {
    let isSource = await openAsSource(number)
    guard number > 0, outages[number] != nil || table.entries[number]?.role == .removed else {
      throw Self.refusal("\(name(number)) works: add the new disk, then remove this one")
    }
    guard !isSource else {
      throw Self.refusal(
        "\(name(number)) can still be read, and its values are needed: add the new disk, then remove this one")
    }
    try checkCopies(of: number)
    let found = try await open(path, .replace(number))
    guard found == number else { throw Self.refusal("\(Self.printableExcerpt(path)) is \(name(found)) already") }
    return
      "\(Self.printableExcerpt(path)) is the new \(name(number)), and gets its share of the values; \(Self.waitHint)"
  }

  /// Reopens a failed disk if its values are needed. Returns true if the disk is open read-only.
  private mutating func openAsSource(_ number: Int) async -> Bool {
    guard let entry = table.entries[number], entry.role != .removed,
      host.replica.layouts.status.dependsOnDisk(named: name(number))
    else { return false }
    if runs[number]?.node?.parts.store.isOpenedReadOnly != true {
      await reopen(configuredMounts.filter { $0.path == entry.path && $0.source == entry.device }.map(\.device))
      updateOutages()
    }
    return runs[number]?.node?.parts.store.isOpenedReadOnly == true
  }

  /// Returns the number of the disk at `path`, opening the disk if necessary.
  private mutating func open(_ path: String, _ intent: DiskTable.Intent) async throws(Failure) -> Int {
    guard MountTable.matches(path, configuration.diskPatterns) else {
      throw Self.refusal(
        "Disks= in [Node] does not name \(Self.printableExcerpt(path)): add it there, then run systemctl reload kvnode")
    }
    await rescan { $0.path == path ? intent : .none }
    updateOutages()
    guard let mount = configuredMounts.first(where: { $0.path == path }) else {
      throw Self.refusal(Self.nothingMounted(at: path))
    }
    if let complaint = problemDescription(about: mount, among: configuredMounts) { throw Self.refusal(complaint) }
    if let number = runs.first(where: { $1.device == mount.device && outages[$0] == nil })?.key { return number }
    let reason = table.number(of: path, host: "").flatMap { outages[$0]?.reason }
    throw Self.refusal("\(Self.printableExcerpt(path)) cannot be used: \(reason ?? "kvctl disk list shows its state")")
  }

  private func number(of disk: String) throws(Failure) -> Int {
    let names = table.numbers(at: disk).map(name)
    guard names.count <= 1 else {
      throw Self.refusal(
        "\(Self.printableExcerpt(disk)) stands for \(names.listed): give the disk's name instead, as kvctl disk list shows it"
      )
    }
    guard let number = table.number(of: disk, host: configuration.nodeName) else {
      throw Self.refusal(
        "\(configuration.nodeName) has no disk \(Self.printableExcerpt(disk)): run this on the disk's host, which kvctl disk list shows"
      )
    }
    return number
  }

  func checkEnoughDisksRemain(without number: Int) throws(Failure) {
    let ownCount = table.entries.count { $0.key != number && $0.value.role == .storing }
    guard ownCount > 0 else {
      throw Self.refusal("\(name(number)) is the last disk of its host: add another, or take the host out of [Peers]")
    }
    guard let list = members.newestLayout?.lists.last,
      ownCount + list.members.count(where: { $0.storesValues && $0.host != configuration.nodeName }) < list.copies
    else { return }
    throw Self.refusal("Replicas=\(list.copies) needs as many disks: add another before \(name(number)) goes")
  }

  /// Throws if removing an unreadable disk would lose values.
  private func checkCopies(of number: Int) throws(Failure) {
    guard let layout = members.newestLayout else { return }
    let silent = host.replica.layouts.status.absentMembers(of: layout)
    let isNeeded = layout.members.contains { member in
      member.name == name(number) && !layout.lost.contains(member.member)
        && !layout.keepsQuorumWithout(member.member, along: silent)
    }
    guard isNeeded else { return }
    // With one copy, the loss of each disk is independent, so no other disks are named.
    let others = layout.members.filter {
      layout.isReplicated && silent.contains($0.member) && !layout.lost.contains($0.member)
    }
    throw Self.refusal(
      "too few other disks that answer have the values of \(name(number)): bring disks back, even read-only (a reload tries them again), or give up what was on them "
        + "(\(Layout.forceCommand(givingUp: [name(number)] + others.map(\.name))))")
  }

  private static func refusal(_ text: String) -> Failure { Failure(.badRequest, "DISK: \(text)") }
}
