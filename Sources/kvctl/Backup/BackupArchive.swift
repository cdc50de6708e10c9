import KVCore
import KVLinux
import KVStore

/// One host's directory in the backup target, with a subdirectory for each backup. A complete backup is never modified.
struct BackupArchive {
  /// A reason to keep one backup regardless of the retention policy. It is recorded as the empty file `TIME.held` or
  /// `TIME.all-hosts` next to the backup.
  enum Mark: String, CaseIterable {
    /// The backup is the last one before a tenth of its values were deleted or overwritten.
    case held
    /// The backup belongs to the last run that included all hosts.
    case allHosts = "all-hosts"
  }

  let place: BackupPlace
  /// The complete backups, oldest first.
  private(set) var complete: [BackupName] = []
  private(set) var unfinished: [BackupName] = []
  private var marked: [Mark: Set<BackupName>] = [:]
  private var backupsWithInventory: Set<BackupName> = []
  private var isPrivate = false
  /// Whether the directory itself is a copy of a store.
  private var isStore = false

  /// Returns the archives in `target` by host name: all of them, or only that of `host`.
  static func all(in target: BackupPlace, host: String = "*") throws(CommandError) -> [String: BackupArchive] {
    var archives: [String: BackupArchive] = [:]
    let patterns =
      ["", StoreReplacement.formatFileName, "*Z/", "*Z/\(BackupManifest.name)", "*Z/\(BackupInventory.name)"]
      + Mark.allCases.map { "*Z.\($0.rawValue)" }
    let wanted = patterns.map { "--include=/\(host)/\($0)" }
    try Rsync.list(target, ["--exclude=/lost+found"] + wanted + ["--exclude=*"]) { entry in
      let names = entry.path.split(separator: "/").map(String.init)
      guard let host = names.first, host != ".", (try? NodeName.parse(host)) != nil else { return }
      archives[host, default: BackupArchive(place: target[host])].add(entry, names)
    }
    return archives
  }

  init(of host: String, in target: BackupPlace) throws(CommandError) {
    self = try Self.all(in: target, host: host)[host] ?? BackupArchive(place: target[host])
  }

  private init(place: BackupPlace) { self.place = place }

  private mutating func add(_ entry: Rsync.Entry, _ names: [String]) {
    guard names.count > 1 else { return isPrivate = !entry.mode.dropFirst(4).contains(where: "rwxst".contains) }
    if let mark = Mark.allCases.first(where: { names[1].hasSuffix(".\($0.rawValue)") }) {
      if let name = BackupName(String(names[1].dropLast(mark.rawValue.count + 1))) {
        marked[mark, default: []].insert(name)
      }
      return
    }
    guard let name = BackupName(names[1]) else { return isStore = isStore || entry.isFile }
    if names.last == BackupInventory.name { backupsWithInventory.insert(name) }
    if names.last == BackupManifest.name { complete = (complete + [name]).sorted() }
    unfinished = Set(unfinished + [name]).subtracting(complete).sorted()
  }

  /// Creates the host's directory if it is missing, and returns its archive. Fails unless the directory is private
  /// enough to hold secrets.
  static func prepare(for host: String, in target: BackupPlace) throws(CommandError) -> BackupArchive {
    guard !host.allSatisfy({ $0 == "." }) else { throw CommandError(.failure, "Name=\(host) cannot name a directory") }
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try ExternalProgram.run(["mkdir", "\(path)/\(host)"])
      // An existing entry is left unchanged, even if it is a symbolic link.
      try Rsync.run(["--recursive", "--chmod=D700", "--ignore-existing", "\(path)/\(host)", "\(target)"])
    }
    let archive = try BackupArchive(of: host, in: target)
    guard !archive.isStore else {
      throw CommandError(.failure, "\(archive.place) holds a copy that was made by hand; name another directory")
    }
    guard archive.isPrivate, archive.place.localPath.map({ (try? File.status(ofPath: $0))?.isOwn == true }) ?? true
    else {
      throw CommandError(
        .failure, "\(archive.place) would hold the cluster's secrets: it must be a directory of your own, with mode 700"
      )
    }
    return archive
  }

  /// Fetches the contents of a small file from a backup.
  func contents(of file: String, in name: BackupName) throws(CommandError) -> [UInt8] {
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try Rsync.run(["--max-size=\(BackupManifest.bytesMax)", "\(place[name])\(file)", "\(path)/file"])
      return try CommandError.wrappingFileError("\(place[name])\(file)") { () throws(SystemError) in
        try File(path: "\(path)/file").contents(bytesMax: BackupManifest.bytesMax)
      }
    }
  }

  func manifest(of name: BackupName, file: String = BackupManifest.name) throws(CommandError) -> BackupManifest {
    guard let manifest = BackupManifest(parsing: try contents(of: file, in: name)) else {
      throw CommandError(
        .failure, "\(place[name])\(file) is damaged or of a later release; move that backup away, or upgrade kvctl")
    }
    return manifest
  }

  /// Fetches a backup's inventory. Returns nil for a backup made by 0.10.0, which has none.
  func inventory(of name: BackupName) throws(CommandError) -> BackupInventory? {
    guard backupsWithInventory.contains(name) else { return nil }
    guard let inventory = BackupInventory(parsing: try contents(of: BackupInventory.name, in: name)) else {
      throw CommandError(
        .failure,
        "\(place[name])\(BackupInventory.name) is damaged or of a later release; remove that file, or upgrade kvctl")
    }
    return inventory
  }

  func write(_ inventory: BackupInventory, in name: BackupName) throws(CommandError) {
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(inventory.bytes, as: BackupInventory.name, in: path, for: .root)
      try Rsync.run(Rsync.privateCopyOptions + ["--fsync", "\(path)/", "\(place[name])"])
    }
  }

  /// The complete backup that has `mark`. If a run was interrupted while moving the mark, this is the later of the two
  /// marked backups.
  subscript(mark: Mark) -> BackupName? { marked[mark]?.intersection(complete).max() }

  /// Sets `mark` on the backup `name`, if any, and then removes it from all others.
  mutating func set(_ mark: Mark, on name: BackupName?) throws(CommandError) {
    let names = Set([name].compactMap(\.self))
    guard marked[mark] ?? [] != names else { return }
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      if let name { try HostDirectory.write([], as: "\(name).\(mark.rawValue)", in: path, for: .root) }
      let others = ["--delete-after", "--include=/*Z.\(mark.rawValue)", "--exclude=*"]
      try Rsync.run(["--recursive", "--fsync"] + others + ["\(path)/", "\(place)"])
    }
    try sync()
    marked[mark] = names
  }

  /// Returns `wanted`, or the latest backup if it is nil. Fails unless that backup is complete.
  func choose(_ wanted: BackupName?) throws(CommandError) -> BackupName {
    if let name = wanted ?? complete.last, complete.contains(name) { return name }
    let others = complete.isEmpty ? "" : " of that name; the latest are \(complete.suffix(5).map(\.description).listed)"
    throw CommandError(.failure, "\(place) has no complete backup\(others)")
  }

  /// Writes the manifest durably, after syncing everything that was written before it.
  func write(_ manifest: BackupManifest, as file: String, in name: BackupName) throws(CommandError) {
    try sync()
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(manifest.bytes, as: file, in: path, for: .root)
      let others = ["--delete", "--include=/\(BackupManifest.name)*", "--exclude=*"]
      try Rsync.run(Rsync.privateCopyOptions + others + ["--fsync", "\(path)/", "\(place[name])"])
    }
    try sync()
  }

  /// Removes backups. Each manifest is removed first, so that a half-removed backup does not count as complete.
  func remove(_ names: [BackupName]) throws(CommandError) {
    guard !names.isEmpty else { return }
    try ExternalProgram.withTemporaryDirectory { empty throws(CommandError) in
      let deleting = { (pattern: String) in
        ["--recursive", "--delete", "--include=/\(pattern)", "--exclude=*", "\(empty)/"]
      }
      for name in names {
        try Rsync.run(deleting(BackupManifest.name) + ["\(place[name])"])
        try Rsync.run(deleting("\(name)/***") + ["\(place)"])
      }
    }
  }

  /// Syncs the file system of a local target, because rsync syncs files but not directories.
  private func sync() throws(CommandError) {
    guard let path = place.localPath else { return }
    try CommandError.wrappingFileError(path) { () throws(SystemError) in try Directory(path: path).syncFileSystem() }
  }
}
