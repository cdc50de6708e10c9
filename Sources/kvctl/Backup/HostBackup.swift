import KVCluster
import KVCore
import KVLinux
import KVStore

/// Performs the steps of a backup on this host.
struct HostBackup {
  /// The manifest's name until all hosts have copied their stores.
  private static let pendingName = "\(BackupManifest.name).new"
  /// The number of interrupted backups to keep, so that the next run need not send their files again.
  private static let unfinishedMax = 3

  private let step: BackupStep
  private let name: BackupName
  private let directory: HostDirectory
  private let configuration: Configuration
  private let report: (BackupStep.Report) -> Void

  init(_ step: BackupStep, _ directory: HostDirectory, _ report: @escaping (BackupStep.Report) -> Void)
    throws(CommandError)
  {
    guard let name = step.name else { throw CommandError(.usage, "the backup has no name") }
    (self.step, self.name, self.directory, self.report) = (step, name, directory, report)
    configuration = try ConfigurationOption.read(directory.isStandard ? nil : directory.mainFilePath)
    guard configuration.nodeName == step.host else {
      throw CommandError(.failure, "this host is \(configuration.nodeName)")
    }
  }

  func begin() throws(CommandError) {
    let stores = try stores()
    try step.place.check(isOutside: stores.map(\.directory) + [directory.keysDirectory, directory.dropIns])
    let archive = try BackupArchive.prepare(for: step.host, in: step.place)
    if let last = archive.complete.last {
      guard last < name else {
        throw CommandError(.failure, "\(archive.place[last]) is dated after now; correct the clock, or move it away")
      }
      // A reinstalled host must not cause the backups that it needs to be pruned.
      guard try !archive.manifest(of: last).origins.isDisjoint(with: origins()) else {
        throw CommandError(
          .failure,
          "\(archive.place) has the backups of another cluster or store; restore them, or name another directory")
      }
    }
    if let held = archive[.held] { report(.held(held)) }
    if let neighbour = try archive.place.firstOnSameFileSystem(among: stores.map(\.directory)) {
      report(.uncounted)
      report(.text("warning: \(step.place) is on the same file system as \(neighbour), and would be lost with it"))
    }
    for store in stores {
      try withSnapshot(of: store.directory) { snapshot throws(Snapshot.Failure) in
        try snapshot.discardBackups()
        _ = try snapshot.begin()
      }
    }
  }

  func finish() throws(CommandError) {
    for store in try stores() {
      try withSnapshot(of: store.directory) { snapshot throws(Snapshot.Failure) in
        _ = try snapshot.finish(partRetention: configuration.cluster.partRetention)
      }
    }
  }

  func copy() throws(CommandError) {
    defer { try? discard() }
    let archive = try BackupArchive(of: step.host, in: step.place)
    try archive.remove(archive.unfinished.dropLast(Self.unfinishedMax))
    let settings = try SavedSettings(directory, dataPath: configuration.dataDirectory)
    var manifest = BackupManifest(
      origins: try origins(), peers: configuration.peers, settings: settings.manifestEntries)
    var snapshots: [StoreCensus] = []
    // Copy the disks that the host had when the snapshot was taken.
    for var store in try stores(listedIn: try snapshotPath(in: configuration.dataDirectory)) {
      let census = try StoreCensus(at: try snapshotPath(in: store.directory))
      (store.tally, store.distinctBytes) = (census.tally, census.distinctBytes)
      manifest.stores.append(store)
      snapshots.append(census)
    }
    try settings.send(to: archive.place[name])
    _ = try SavedSettings(directory, from: archive.place[name], manifest.settings)
    for path in settings.missingFiles(for: configuration) {
      report(.text("warning: \(path) is not in the backup; keep a copy of it"))
    }
    var (inventory, depletion) = (BackupInventory(), try MassDeletionCheck(of: archive, except: step.backupToRelease))
    for (store, snapshot) in zip(manifest.stores, snapshots) {
      try copy(store, to: archive) { report(manifest.progress($0, of: store)) }
      let digests = try verify(archive.place[name][store.name], against: snapshot) {
        inventory.sample.add($0)
        depletion.markPresent($0)
      }
      inventory.stores[store.number] = digests
      report(.text("copied \(store.path): \(snapshot.summary)"))
    }
    if let depleted = depletion.lastBackupBeforeMassDeletion { report(.depleted(depleted)) }
    try archive.write(inventory, in: name)
    try archive.write(manifest, as: Self.pendingName, in: name)
  }

  private func copy(_ store: BackupManifest.Store, to archive: BackupArchive, onProgress: (Int) -> Void)
    throws(CommandError)
  {
    let target = archive.place[name][store.name]
    let ends = [
      Rsync.nanosecondTimesOption(at: target), "--fsync", "\(try snapshotPath(in: store.directory))/", "\(target)",
    ]
    let earlier = archive.complete.suffix(1) + archive.unfinished.suffix(Self.unfinishedMax)
    func copy(linkingBelow base: String) throws(CommandError) -> Set<String> {
      try Rsync.copyStore(earlier.map { "--link-dest=\(base)\($0)/\(store.name)" } + ends, onProgress: onProgress)
    }
    let guessed: Set<String>
    do throws(CommandError) { guessed = try copy(linkingBelow: "../../") } catch {
      guard error.cause == .parentPathRefused, let path = archive.place.remote?.path else { throw error }
      // rrsync interprets an absolute path as relative to its restricted directory.
      guessed = try copy(linkingBelow: path.hasPrefix("/") ? path : "/\(path)")
    }
    // Send the reused files whose attributes differ again: two values may have the same size and time, and differ only
    // in the checksums in their attributes.
    guard !guessed.isEmpty else { return }
    try Rsync.run(
      Rsync.storeOptions + ["--ignore-times", "--files-from=-"] + ends, input: [UInt8](lines: guessed.sorted()))
  }

  /// Reads the copy back, compares it with the snapshot, and returns the copy's digests. The snapshot's digests cannot
  /// be used, because the snapshot shares its files with the node, which keeps changing their attributes.
  private func verify(_ copy: BackupPlace, against snapshot: StoreCensus, onValue: (UInt64) -> Void)
    throws(CommandError)
    -> BackupInventory.Digests
  {
    let found = try StoreCensus(of: copy, onValue: onValue)
    try snapshot.tally.verify(found.tally, in: "\(copy)")
    guard found.withoutAttributesCount <= snapshot.withoutAttributesCount else {
      throw CommandError(.failure, "\(copy) has not kept the extended attributes; choose a target that does")
    }
    guard found.digests.ownFiles == snapshot.digests.ownFiles else {
      throw CommandError(
        .failure, "the files at the top of \(copy) differ from the snapshot's; check the target's disk")
    }
    return found.digests
  }

  /// Marks the backup as complete. The hold is set first, because once the new backup is complete, the next run no
  /// longer compares with the earlier ones.
  func commit() throws(CommandError) {
    var archive = try BackupArchive(of: step.host, in: step.place)
    let candidates = [archive[.held], step.backupToHold].compactMap(\.self)
    let held = candidates.first { $0 != step.backupToRelease && archive.complete.contains($0) }
    try archive.set(.held, on: held)
    if let held { report(.held(held)) }
    try archive.write(try archive.manifest(of: name, file: Self.pendingName), as: BackupManifest.name, in: name)
    _ = try archive.manifest(of: name)
  }

  /// Removes older backups, and records this one for the status.
  func prune() throws(CommandError) {
    var archive = try BackupArchive(of: step.host, in: step.place)
    let whole = step.hasAllHosts ? name : archive[.allHosts] ?? latestBackupOfAllHosts()
    let extra = [archive[.held], step.retention.keepsOnlyLastCount ? nil : whole].compactMap(\.self)
    let kept = step.retention.backupsToKeep(of: archive.complete).union(extra)
    if let whole, !kept.contains(whole) {
      report(.text("warning: --keep removes \(whole), the last backup with all hosts"))
    }
    // On a standalone host every run includes all hosts, so no mark is needed.
    if configuration.peers.count > 1 { try archive.set(.allHosts, on: whole.flatMap { kept.contains($0) ? $0 : nil }) }
    try archive.remove((archive.complete + archive.unfinished).filter { $0 < name && !kept.contains($0) })
    guard try archive.place.firstOnSameFileSystem(among: try stores().map(\.directory)) == nil else { return }
    try CommandError.wrappingFileError(configuration.dataDirectory) { () throws(SystemError) in
      try BackupEvidence.record(
        backupAtSeconds: step.beganAtSeconds, to: "\(step.place)", in: try Directory(path: configuration.dataDirectory))
    }
  }

  /// Returns the latest backup that the target has for all hosts. It substitutes for the `allHosts` mark, which 0.10.0
  /// did not set.
  private func latestBackupOfAllHosts() -> BackupName? {
    let archives = (try? BackupArchive.all(in: step.place)) ?? [:]
    return archives[step.host]?.complete.last { name in
      configuration.peers.allSatisfy { archives[$0.name]?.complete.contains(name) == true }
    }
  }

  func discard() throws(CommandError) {
    try HostStores(named: nil, configuration).forEach { path throws(CommandError) in
      try withSnapshot(of: path) { snapshot throws(Snapshot.Failure) in try snapshot.discard() }
    }
  }

  private func origins() throws(CommandError) -> Set<String> {
    try BackupManifest.origins(ofStore: configuration.dataDirectory)
  }

  /// Returns the data directory and all disks, as listed now or in `snapshot`. Fails if a disk is missing.
  private func stores(listedIn snapshot: String? = nil) throws(CommandError) -> [BackupManifest.Store] {
    let path = snapshot ?? configuration.dataDirectory
    let table = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try DiskFiles.table(in: try Directory(path: path))
    }
    var stores = [BackupManifest.Store(number: 0, label: "-", path: configuration.dataDirectory)]
    for (number, entry) in table.entries.sorted(by: { $0.key < $1.key }) where number > 0 && entry.role != .removed {
      guard (try? DiskFiles.content(of: entry.path))?.label?.id == entry.id else {
        throw CommandError(
          .failure, "disk \(number) is missing or unreadable, so a backup would lack its values; see kvctl disk list")
      }
      stores.append(BackupManifest.Store(number: number, label: entry.id, path: entry.path))
    }
    return stores
  }

  private func snapshotPath(in store: String) throws(CommandError) -> String {
    try withSnapshot(of: store) { $0.finishedPath }
  }

  private func withSnapshot<Outcome>(of path: String, _ work: (borrowing Snapshot) throws(Snapshot.Failure) -> Outcome)
    throws(CommandError) -> Outcome
  {
    do { return try work(try Snapshot(dataDirectory: path, backup: name)) } catch {
      throw CommandError(inStore: error)
    }
  }
}
