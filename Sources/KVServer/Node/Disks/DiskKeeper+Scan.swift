import KVCluster
import KVCore
import KVLinux
import KVReplica
import KVStore

/// Scans the mounted file systems and opens their stores.
extension DiskKeeper {
  typealias Mount = MountTable.Mount

  /// The mounts that `Disks=` names.
  var configuredMounts: [Mount] {
    Array(mounts.disks(matching: configuration.diskPatterns).prefix(2 * MemberName.diskNumbers.count))
  }

  /// Returns the reason why a mount cannot be a disk regardless of its contents, or nil if it can be one.
  func conflict(of mount: Mount, among all: [Mount]) -> String? {
    if mount.device == mounts.mount(holding: configuration.dataDirectory)?.device { return "holds DataDirectory=" }
    return all.first { $0.device == mount.device }.flatMap {
      $0 == mount ? nil : "is the same file system as \(Self.printableExcerpt($0.path))"
    }
  }

  /// Like `scan`, but also reopens the file systems for which `intent` is not `.none`, even if they were skipped
  /// before.
  mutating func rescan(_ intent: (Mount) -> DiskTable.Intent) async {
    await reopen(configuredMounts.filter { intent($0) != .none }.map(\.device), intent)
  }

  /// Stops the failed stores on the given devices, and scans these devices again. A store must be reopened to accept
  /// changes again, or to become a source after its file system has turned read-only.
  mutating func reopen(_ devices: [String], _ intent: (Mount) -> DiskTable.Intent = { _ in .none }) async {
    let readOnly = runs.values.filter {
      devices.contains($0.device)
        && ($0.failedSync != nil || $0.node?.parts.health.verdict.error != nil && !$0.isHanging)
    }
    if !readOnly.isEmpty {
      for run in readOnly { run.stop() }
      publish()
      await DiskSet.wait { readOnly.allSatisfy(\.hasEnded) }
      updateOutages()
    }
    for device in devices { unusedFileSystems[device] = nil }
    await scan(intent)
  }

  /// Examines new file systems, and opens those that are or become this host's disks. Waits for all of them, so that
  /// the cluster learns of them together and moves values only once.
  mutating func scan(_ intent: (Mount) -> DiskTable.Intent) async {
    do { mounts = try system.mounts() } catch { return logError("the mounted file systems cannot be listed: \(error)") }
    let all = configuredMounts
    unusedFileSystems = unusedFileSystems.filter { device, idle in
      all.contains { $0.device == device } && idle.retryAt.map { Instant.now < $0 } ?? true
    }
    let new = all.filter { mount in
      unusedFileSystems[mount.device] == nil && !runs.values.contains { $0.device == mount.device }
        && conflict(of: mount, among: all) == nil
    }
    guard !new.isEmpty else { return }
    let sights = await examine(at: new)
    // A host without a table does not know the numbers of the disks that it cannot read.
    let mayTake = sights.count == new.count || !table.entries.isEmpty
    var claimed: [(number: Int, mount: Mount, id: String)] = []
    for sight in sights {
      let intent = intent(sight.mount) == .takeIfEmpty && !mayTake ? .none : intent(sight.mount)
      do {
        guard let (number, id) = try await claim(sight, intent, taken: claimed.map(\.number)) else { continue }
        addToTable(sight.mount, as: number, id: id, sight.serialNumber, isAdded: intent == .add)
        claimed.append((number, sight.mount, id))
      } catch {
        noteFailure(of: sight.mount, error)
      }
    }
    do throws(Failure) { try await save() } catch { logError(error.message) }
    let opening = claimed.filter { table.entries[$0.number]?.id == $0.id }.compactMap {
      open($0.mount, as: $0.number, id: $0.id)
    }
    await DiskSet.wait { !opening.contains(where: \.isOpening) }
  }

  /// The contents found on a file system.
  private struct ExaminedMount {
    let mount: Mount
    let content: DiskContent
    let serialNumber: String?
    /// The ID by which the cluster knows the store. `layout` is the last layout that the store followed.
    let disk: DiskID?
    let layout: Layout?

    var version: UInt64 { layout?.version ?? 0 }

    init(_ mount: Mount) throws {
      var content = try DiskFiles.content(of: mount.path)
      let found = try? LayoutFile.readWithDiskID(inDataDirectory: DiskFiles.storePath(on: mount.path))
      // The label keeps the host's original name, so the current name is taken from the layout.
      if case .store(let label) = content,
        let member = found?.contents.record.known?.lists.last?.members.first(where: { $0.disk == found?.disk })
      {
        content = .store(DiskLabel(name: member.name, id: label.id))
      }
      (self.mount, self.content, serialNumber) = (mount, content, mount.serialNumber)
      (disk, layout) = (found?.disk, found?.contents.record.known)
    }
  }

  /// Examines the mounts and returns the readable ones. Those with the newest layout come first, so that neither an
  /// empty disk nor a replaced one takes their numbers.
  private mutating func examine(at mounts: [Mount]) async -> [ExaminedMount] {
    let results = await mounts.concurrentMap(on: host.executors.network) { [threads] mount in
      await threads.perform(on: mount.device) { try ExaminedMount(mount) }
    }
    var sights: [ExaminedMount] = []
    for (mount, result) in zip(mounts, results) {
      do { sights.append(try result.get()) } catch { noteFailure(of: mount, error) }
    }
    return sights.sorted { $0.version > $1.version }
  }

  /// Returns the number and ID of the disk that a file system holds, or nil if it is not to be used. An empty file
  /// system is labelled here.
  private mutating func claim(_ sight: ExaminedMount, _ intent: DiskTable.Intent, taken: [Int]) async throws -> (
    Int, id: String
  )? {
    let (mount, content) = (sight.mount, sight.content)
    let isMember = members.newestLayout?.members.contains { $0.disk == sight.disk } ?? false
    let hasOnlyCopies =
      sight.layout.map { $0.cluster == members.newestLayout?.cluster && $0.current.copies == 1 } ?? false
    let claim = { [table, host = configuration.nodeName] (intent: DiskTable.Intent) in
      table.claim(content, intent, host: host, isMember: isMember, hasOnlyCopies: hasOnlyCopies)
    }
    switch claim(intent) {
    case .known(let number):
      let isInUse =
        table.entries[number]?.id == content.label?.id && runs[number].map { mounts.has(device: $0.device) } == true
      guard isInUse || taken.contains(number) else { return content.label.map { (number, $0.id) } }
      unusedFileSystems[mount.device] = UnusedFileSystem(
        complaint: "is a copy of \(name(number))", retryAt: .after(Self.retryPause))
    case .new(let number):
      let label = try await threads.perform(on: mount.device) { [name = name(number)] in
        try DiskFiles.label(mount.path, as: name)
      }.get()
      host.logger.notice("\(Self.printableExcerpt(mount.path)) is \(label.name) from now on")
      (table.entries[number], outages[number], outageCounts[number]) = (nil, nil, nil)
      return (number, label.id)
    case .removed(let number):
      unusedFileSystems[mount.device] = UnusedFileSystem()
      table.entries[number]?.path = mount.path
      table.entries[number]?.device = mount.source
    case .unused(let reason):
      let canBeAdded = if case .unused = claim(.add) { false } else { true }
      unusedFileSystems[mount.device] = UnusedFileSystem(
        complaint: reason, isEmpty: content.isEmpty, canBeAdded: canBeAdded)
    }
    return nil
  }

  private mutating func addToTable(_ mount: Mount, as number: Int, id: String, _ serialNumber: String?, isAdded: Bool) {
    if table.entries[0] == nil { table.entries[0] = DiskTable.Entry(hasOwnValues ? .storing : .removed) }
    let (own, path) = (mounts.mount(holding: configuration.dataDirectory), host.dataPath)
    table.entries[0]?.place(at: path, own?.source ?? "", own?.serialNumber)
    var entry = isAdded ? DiskTable.Entry() : table.entries[number] ?? DiskTable.Entry()
    entry.id = id
    entry.place(at: mount.path, mount.source, serialNumber)
    table.entries[number] = entry
  }

  /// Whether the data directory has values.
  var hasOwnValues: Bool {
    let usage = host.store.usage
    return usage.total.count.values > 0 || !usage.isCounted && !host.replica.layouts.wasEmptyAtStartup
  }

  private mutating func open(_ mount: Mount, as number: Int, id: String) -> DiskRun? {
    do {
      let loan = try threads.lend(to: mount.device)
      let configuration = configuration.forDisk(number, in: DiskFiles.storePath(on: mount.path))
      let run = DiskRun(device: mount.device, loan) { [host, info] in
        // The file system may have been unmounted since it was examined.
        guard try DiskFiles.content(of: mount.path).label?.id == id else { throw SystemError.absent(call: "open") }
        return try DiskNode(configuration, id: id, of: host, info, loan.executors)
      }
      runs.updateValue(run, forKey: number)?.stop()
      return run
    } catch {
      noteFailure(of: mount, error)
      return nil
    }
  }

  /// Records that a file system cannot be used. The failure is attributed to the disk that was last mounted there.
  private mutating func noteFailure(of mount: Mount, _ error: any Error) {
    let found = table.entries.first { $1.path == mount.path && $1.device == mount.source && runs[$0] == nil }
    unusedFileSystems[mount.device] = UnusedFileSystem(
      complaint: found == nil ? "cannot be used: \(error)" : nil, retryAt: .after(Self.retryPause))
    guard let (number, entry) = found, entry.role != .removed else { return }
    note(Outage(state: error is DiskThreads.DiskTimeoutError ? .hanging : .failed, reason: "\(error)"), of: number)
  }
}

extension DiskTable.Entry {
  fileprivate mutating func place(at path: String, _ device: String, _ serialNumber: String?) {
    (self.path, self.device, self.serialNumber) = (path, device, serialNumber ?? "")
  }
}
