import KVCore
import KVLinux
import KVStore

/// This host's steps of a restore. After a run that broke off, they can be repeated.
struct HostRestore {
  /// As kvnode.service has it.
  private static let owner = "kvnode:kvnode"

  private let directory: HostDirectory
  private let archive: BackupArchive
  private let name: BackupName
  private let manifest: BackupManifest
  private let settings: SavedSettings
  private let targets: RestoreTargets
  private let report: (BackupStep.Report) -> Void

  init(_ step: BackupStep, _ directory: HostDirectory, _ report: @escaping (BackupStep.Report) -> Void)
    throws(CommandError)
  {
    (self.directory, self.report) = (directory, report)
    if let current = try? directory.configuration(), current.nodeName != step.host,
      current.peers.contains(where: { $0.name == current.nodeName })
    {
      throw CommandError(.failure, "this host is \(current.nodeName) in a cluster, not \(step.host)")
    }
    archive = try BackupArchive(of: step.host, in: step.place)
    name = try archive.choose(step.name)
    manifest = try archive.manifest(of: name)
    var settings = try SavedSettings(directory, from: archive.place[name], manifest.settings)
    let configuration = try settings.configuration(of: step.host)
    for path in settings.lacking(for: configuration) where path.hasPrefix("/") && Process.resolvedPath(path) == nil {
      throw CommandError(.failure, "the configuration needs \(path), which is not in the backup; put it there first")
    }
    (self.settings, targets) = (settings, try RestoreTargets(manifest, configuration))
    try archive.place.check(isOutside: targets.directories)
  }

  /// Verifies that the backup is whole, and says what would be done.
  func plan() throws(CommandError) {
    for store in manifest.stores { try store.tally.verify(archive.place[name][store.name]) }
    report(.chosen(name))
    report(
      .text("would restore the backup \(name), with \(Counted(manifest.settings.count, "file")) of \(directory.keys)*"))
    for (store, path) in targets.filled { report(.text("would replace the store in \(path) with \(store.summary)")) }
    for path in targets.emptied { report(.text("would empty \(path), which is not in the backup")) }
  }

  /// The node refuses the data directory from the first change to the last, so it never runs on a mixture.
  func replace() throws(CommandError) {
    let lock = try directory.lock()
    let replacements = try targets.directories.map(HostStores.replacement)
    for (path, replacement) in zip(targets.directories, replacements) {
      try CommandError.naming(path) { () throws(SystemError) in
        try replacement.begin()
        if targets.emptied.contains(path) { try replacement.empty() }
      }
    }
    let formats = try targets.filled.map { store, path throws(CommandError) in try fetch(store, into: path) }
    try settings.install()
    for path in targets.directories { try giveToNode(path) }
    try directory.forgetStores()
    for index in formats.indices.reversed() {
      try CommandError.naming(targets.directories[index]) { () throws(SystemError) in
        try replacements[index].finish(format: formats[index])
      }
    }
    _ = consume lock
  }

  private func giveToNode(_ path: String) throws(CommandError) {
    let owner = directory.isStandard ? Self.owner : "--reference=\(targets.filled[0].directory)"
    let names = try CommandError.naming(path) { () throws(SystemError) in
      try StoreReplacement.ownNames(in: try Directory(path: path))
    }
    try Program.run(["chown", owner, "--", path])
    guard !names.isEmpty else { return }
    try Program.run(["chown", "--recursive", "--no-dereference", owner, "--"] + names.map { "\(path)/\($0)" })
  }

  /// Copies all but the file that makes the directory a store, and returns that.
  private func fetch(_ store: BackupManifest.Store, into path: String) throws(CommandError) -> [UInt8] {
    let last = StoreReplacement.lastName
    let format = try archive.contents(of: "\(store.name)/\(last)", in: name)
    // A file of the same size and time may be damaged, so each is written again.
    let options =
      ["--ignore-times", "--delete-before", "--exclude=/\(last)"]
      + StoreReplacement.directoryNames.map { "--filter=risk /\($0)/" } + ["--filter=protect /*/"]
    _ = try Rsync.copyStore(options + ["\(archive.place[name][store.name])", "\(path)/"]) {
      report(manifest.progress($0, of: store))
    }
    var found = try StoreTally.count(at: path).tally
    found.byteCount += format.count - ((try? File.status(ofPath: "\(path)/\(last)"))?.byteCount ?? 0)
    try store.tally.verify(found, in: path)
    report(.text("restored \(path): \(store.summary)"))
    return format
  }
}

extension BackupArchive {
  /// That backup, or the latest. Fails unless it is complete.
  func choose(_ wanted: BackupName?) throws(CommandError) -> BackupName {
    if let name = wanted ?? complete.last, complete.contains(name) { return name }
    let others = complete.isEmpty ? "" : " of that name; the latest are \(complete.suffix(5).map(\.description).listed)"
    throw CommandError(.failure, "\(place) has no complete backup\(others)")
  }
}
