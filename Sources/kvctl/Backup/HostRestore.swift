import KVCore
import KVLinux
import KVStore

/// Performs the steps of a restore on this host. The steps can be repeated after an interrupted run.
struct HostRestore {
  /// Must match the user and group in kvnode.service.
  private static let owner = "kvnode:kvnode"

  private let directory: HostDirectory
  private let archive: BackupArchive
  private let name: BackupName
  private let manifest: BackupManifest
  /// Nil for a backup of 0.10.0.
  private let inventory: BackupInventory?
  private let acceptsLostAttributes: Bool
  private let oldAddresses: OldAddresses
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
    (inventory, acceptsLostAttributes) = (try archive.inventory(of: name), step.acceptsLostAttributes)
    let saved = try settings.configuration(of: step.host)
    let move = try HostMove(step.addresses, among: saved.peers)
    let configuration = move.moved.isEmpty ? saved : try settings.apply(move)
    oldAddresses = OldAddresses(
      peers: saved.peers.filter { !move.peers.contains($0) }, origins: manifest.origins,
      authorities: saved.tls.betweenNodes == .no ? nil : saved.tls.peerAuthoritiesFile.flatMap { settings[$0] },
      limits: saved.limits)
    for path in settings.missingFiles(for: configuration) where path.hasPrefix("/") && Process.resolvedPath(path) == nil
    {
      throw CommandError(.failure, "the configuration needs \(path), which is not in the backup; put it there first")
    }
    (self.settings, targets) = (settings, try RestoreTargets(manifest, configuration))
    try archive.place.check(isOutside: targets.directories)
  }

  /// Verifies that the backup is intact, and reports what a restore would do.
  func plan() throws(CommandError) {
    try oldAddresses.checkNoNodeResponds()
    var lines: [String] = []
    for (store, path) in targets.filled { lines += try plan(store, into: path) }
    report(.chosen(name))
    report(
      .text(
        "would restore the backup \(name), with \(Counted(manifest.settings.count, "file")) of \(directory.keysDirectory)*"
      ))
    for line in lines { report(.text(line)) }
    for path in targets.emptied { report(.text("would empty \(path), which is not in the backup")) }
  }

  private func plan(_ store: BackupManifest.Store, into path: String) throws(CommandError) -> [String] {
    let (place, recorded) = (archive.place[name][store.name], inventory?.stores[store.number])
    let census = try StoreCensus(of: place)
    try census.verify(against: store, recorded, in: place)
    let line =
      "would replace the store in \(path) with \(Quantity.values(census.liveCount)), \(Quantity.bytes(store.distinctBytes))"
    let bare =
      "\(census.withoutAttributesCount) of its \(Counted(census.tally.valueCount, "file")) in \(StoreName.values)/"
    guard census.hasLostAttributes(recorded: recorded) else {
      return [line]
        + (census.withoutAttributesCount > 0 && recorded == nil
          ? ["warning: \(place) has no attributes on \(bare)"] : [])
    }
    guard acceptsLostAttributes else {
      throw CommandError(
        .failure,
        "\(StoreCensus.lostAttributesMessage(in: place)); if this is the only copy, --without-attributes restores it onto empty disks"
      )
    }
    if let used = try targets.occupiedDirectories().first {
      throw CommandError(
        .failure,
        "--without-attributes needs empty disks, and \(used) has values; if you do not need them, run kvctl reset there"
      )
    }
    return [
      line,
      "warning: \(place) has lost attributes" + (census.withoutAttributesCount > 0 ? ", and has none on \(bare)" : ""),
    ]
  }

  /// Replaces the stores and the configuration with those of the backup. From the first change to the last, the node
  /// refuses to open the data directory, so it never runs on a mixture of old and restored data.
  func replace() throws(CommandError) {
    let lock = try directory.lock()
    let replacements = try targets.directories.map(HostStores.replacement)
    for (path, replacement) in zip(targets.directories, replacements) {
      try CommandError.wrappingFileError(path) { () throws(SystemError) in
        try replacement.begin()
        if targets.emptied.contains(path) { try replacement.erase() }
      }
    }
    let formats = try targets.filled.map { store, path throws(CommandError) in try fetch(store, into: path) }
    // A file system without extended attributes must not fail the restore.
    for (_, path) in targets.filled { try? LastRestore.record(in: try Directory(path: path)) }
    try settings.install()
    for path in targets.directories { try chownToNodeUser(path) }
    try directory.recordDeliberateStoreChange()
    for index in formats.indices.reversed() {
      try CommandError.wrappingFileError(targets.directories[index]) { () throws(SystemError) in
        try replacements[index].finish(format: formats[index])
      }
    }
    _ = consume lock
  }

  private func chownToNodeUser(_ path: String) throws(CommandError) {
    let owner = directory.isStandard ? Self.owner : "--reference=\(targets.filled[0].directory)"
    let names = try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try StoreReplacement.storeEntryNames(in: try Directory(path: path))
    }
    try ExternalProgram.run(["chown", owner, "--", path])
    guard !names.isEmpty else { return }
    try ExternalProgram.run(["chown", "--recursive", "--no-dereference", owner, "--"] + names.map { "\(path)/\($0)" })
  }

  /// Copies a store from the backup, except for the file that marks the directory as a store, and returns that file's
  /// contents.
  private func fetch(_ store: BackupManifest.Store, into path: String) throws(CommandError) -> [UInt8] {
    let last = StoreReplacement.formatFileName
    let format = try archive.contents(of: "\(store.name)/\(last)", in: name)
    // A file with the same size and time may be damaged, so every file is written again.
    let options =
      ["--ignore-times", "--delete-before", "--exclude=/\(last)"]
      + StoreReplacement.directoryNames.map { "--filter=risk /\($0)/" } + ["--filter=protect /*/"]
    _ = try Rsync.copyStore(options + ["\(archive.place[name][store.name])", "\(path)/"]) {
      report(manifest.progress($0, of: store))
    }
    let census = try StoreCensus(at: path)
    var found = census.tally
    found.byteCount += format.count - ((try? File.status(ofPath: "\(path)/\(last)"))?.byteCount ?? 0)
    try store.tally.verify(found, in: path)
    if !acceptsLostAttributes, census.hasLostAttributes(recorded: inventory?.stores[store.number]) {
      throw CommandError(.failure, "the extended attributes in \(path) differ from those of the backup")
    }
    report(.text("restored \(path): \(census.summary)"))
    return format
  }
}
