import KVCluster
import KVCore
import KVLinux
import KVStore

/// This host's steps of a backup.
struct HostBackup {
  /// The manifest's name until all hosts have copied their stores.
  private static let pendingName = "\(BackupManifest.name).new"
  /// So many runs that broke off are kept, so that the next one need not send their files again.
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
    configuration = try ConfigurationOption.read(directory.isStandard ? nil : directory.main)
    guard configuration.nodeName == step.host else {
      throw CommandError(.failure, "this host is \(configuration.nodeName)")
    }
  }

  func begin() throws(CommandError) {
    let stores = try stores()
    try step.place.check(isOutside: stores.map(\.directory) + [directory.keys, directory.dropIns])
    let archive = try BackupArchive.prepare(for: step.host, in: step.place)
    if let last = archive.complete.last {
      guard last < name else {
        throw CommandError(.failure, "\(archive.place[last]) is dated after now; correct the clock, or move it away")
      }
      // A reinstalled host must not push out the backups that it needs.
      guard try !archive.manifest(of: last).origins.isDisjoint(with: origins()) else {
        throw CommandError(
          .failure,
          "\(archive.place) has the backups of another cluster or store; restore them, or name another directory")
      }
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
    var manifest = BackupManifest(origins: try origins(), peers: configuration.peers, settings: settings.listed)
    // The disks that the host had at the snapshot.
    for var store in try stores(listedIn: try snapshotPath(in: configuration.dataDirectory)) {
      (store.tally, store.distinctBytes) = try StoreTally.count(at: try snapshotPath(in: store.directory))
      manifest.stores.append(store)
    }
    try settings.send(to: archive.place[name])
    _ = try SavedSettings(directory, from: archive.place[name], manifest.settings)
    for path in settings.lacking(for: configuration) {
      report(.text("warning: \(path) is not in the backup; keep a copy of it"))
    }
    for store in manifest.stores {
      try copy(store, to: archive) { report(manifest.progress($0, of: store)) }
      report(.text("copied \(store.path): \(store.summary)"))
    }
    try archive.write(manifest, as: Self.pendingName, in: name)
  }

  private func copy(_ store: BackupManifest.Store, to archive: BackupArchive, onProgress: (Int) -> Void)
    throws(CommandError)
  {
    let target = archive.place[name][store.name]
    let ends = ["--fsync", "\(try snapshotPath(in: store.directory))/", "\(target)"]
    let earlier = archive.complete.suffix(1) + archive.unfinished.suffix(Self.unfinishedMax)
    let guessed = try Rsync.copyStore(
      earlier.map { "--link-dest=../../\($0)/\(store.name)" } + ends, onProgress: onProgress)
    // Two values may have the same size and time, and then only the checksums in their attributes differ.
    if !guessed.isEmpty {
      try Rsync.run(
        Rsync.ofStores + ["--ignore-times", "--files-from=-"] + ends, input: [UInt8](lines: guessed.sorted()))
    }
    try store.tally.verify(target)
  }

  func commit() throws(CommandError) {
    let archive = try BackupArchive(of: step.host, in: step.place)
    try archive.write(try archive.manifest(of: name, file: Self.pendingName), as: BackupManifest.name, in: name)
    _ = try archive.manifest(of: name)
  }

  /// Removes older backups, and records this one for the status.
  func prune() throws(CommandError) {
    let archive = try BackupArchive(of: step.host, in: step.place)
    try archive.remove((archive.complete.dropLast(step.keptCount) + archive.unfinished).filter { $0 < name })
    try CommandError.naming(configuration.dataDirectory) { () throws(SystemError) in
      try BackupTraces.record(
        backupAtSeconds: step.beganAtSeconds, in: try Directory(path: configuration.dataDirectory))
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

  /// The data directory and all disks. Fails if one of them is not there.
  private func stores(listedIn snapshot: String? = nil) throws(CommandError) -> [BackupManifest.Store] {
    let path = snapshot ?? configuration.dataDirectory
    let table = try CommandError.naming(path) { () throws(SystemError) in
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
      throw CommandError(.failure, "\(error)")
    }
  }
}
