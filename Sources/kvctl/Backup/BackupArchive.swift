import KVCore
import KVLinux
import KVStore

/// One host's directory in the target, with a directory for each backup. No backup is changed once it is complete.
struct BackupArchive {
  /// A reason to keep one backup beyond the usual ones. The empty file `TIME.held` or `TIME.all-hosts` beside the backup records it.
  enum Mark: String, CaseIterable {
    /// It is the last backup before a tenth of its values were deleted or overwritten.
    case held
    /// It belongs to the last run that has all hosts.
    case allHosts = "all-hosts"
  }

  let place: BackupPlace
  /// The oldest come first.
  private(set) var complete: [BackupName] = []
  private(set) var unfinished: [BackupName] = []
  private var marked: [Mark: Set<BackupName>] = [:]
  private var inventoried: Set<BackupName> = []
  private var isPrivate = false
  /// Whether the directory itself is a copy of a store.
  private var isStore = false

  /// Those of all hosts in the target, or only that of one.
  static func all(in target: BackupPlace, host: String = "*") throws(CommandError) -> [String: BackupArchive] {
    var archives: [String: BackupArchive] = [:]
    let patterns =
      ["", StoreReplacement.lastName, "*Z/", "*Z/\(BackupManifest.name)", "*Z/\(BackupInventory.name)"]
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
    if names.last == BackupInventory.name { inventoried.insert(name) }
    if names.last == BackupManifest.name { complete = (complete + [name]).sorted() }
    unfinished = Set(unfinished + [name]).subtracting(complete).sorted()
  }

  /// Makes the directory if it is missing. Fails unless secrets are safe in it.
  static func prepare(for host: String, in target: BackupPlace) throws(CommandError) -> BackupArchive {
    guard !host.allSatisfy({ $0 == "." }) else { throw CommandError(.failure, "Name=\(host) cannot name a directory") }
    try Program.withTemporaryDirectory { path throws(CommandError) in
      try Program.run(["mkdir", "\(path)/\(host)"])
      // What is there stays as it is, also a symbolic link.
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

  /// The bytes of a small file of a backup.
  func contents(of file: String, in name: BackupName) throws(CommandError) -> [UInt8] {
    try Program.withTemporaryDirectory { path throws(CommandError) in
      try Rsync.run(["--max-size=\(BackupManifest.bytesMax)", "\(place[name])\(file)", "\(path)/file"])
      return try CommandError.naming("\(place[name])\(file)") { () throws(SystemError) in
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

  /// Nil for a backup of 0.10.0, which has none.
  func inventory(of name: BackupName) throws(CommandError) -> BackupInventory? {
    guard inventoried.contains(name) else { return nil }
    guard let inventory = BackupInventory(parsing: try contents(of: BackupInventory.name, in: name)) else {
      throw CommandError(
        .failure,
        "\(place[name])\(BackupInventory.name) is damaged or of a later release; remove that file, or upgrade kvctl")
    }
    return inventory
  }

  func write(_ inventory: BackupInventory, in name: BackupName) throws(CommandError) {
    try Program.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(inventory.bytes, as: BackupInventory.name, in: path, for: .root)
      try Rsync.run(Rsync.privately + ["--fsync", "\(path)/", "\(place[name])"])
    }
  }

  /// The complete backup with that mark. If a run broke off while it moved the mark, this is the later of the two.
  subscript(mark: Mark) -> BackupName? { marked[mark]?.intersection(complete).max() }

  /// Gives the mark to that backup, and then takes it from all others.
  mutating func set(_ mark: Mark, on name: BackupName?) throws(CommandError) {
    let names = Set([name].compactMap(\.self))
    guard marked[mark] ?? [] != names else { return }
    try Program.withTemporaryDirectory { path throws(CommandError) in
      if let name { try HostDirectory.write([], as: "\(name).\(mark.rawValue)", in: path, for: .root) }
      let others = ["--delete-after", "--include=/*Z.\(mark.rawValue)", "--exclude=*"]
      try Rsync.run(["--recursive", "--fsync"] + others + ["\(path)/", "\(place)"])
    }
    try sync()
    marked[mark] = names
  }

  /// That backup, or the latest. Fails unless it is complete.
  func choose(_ wanted: BackupName?) throws(CommandError) -> BackupName {
    if let name = wanted ?? complete.last, complete.contains(name) { return name }
    let others = complete.isEmpty ? "" : " of that name; the latest are \(complete.suffix(5).map(\.description).listed)"
    throw CommandError(.failure, "\(place) has no complete backup\(others)")
  }

  /// Writes the manifest, after all that was written before it.
  func write(_ manifest: BackupManifest, as file: String, in name: BackupName) throws(CommandError) {
    try sync()
    try Program.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(manifest.bytes, as: file, in: path, for: .root)
      let others = ["--delete", "--include=/\(BackupManifest.name)*", "--exclude=*"]
      try Rsync.run(Rsync.privately + others + ["--fsync", "\(path)/", "\(place[name])"])
    }
    try sync()
  }

  /// The manifests go first, so that a backup that is half removed does not count.
  func remove(_ names: [BackupName]) throws(CommandError) {
    guard !names.isEmpty else { return }
    try Program.withTemporaryDirectory { empty throws(CommandError) in
      let deleting = { (pattern: String) in
        ["--recursive", "--delete", "--include=/\(pattern)", "--exclude=*", "\(empty)/"]
      }
      for name in names {
        try Rsync.run(deleting(BackupManifest.name) + ["\(place[name])"])
        try Rsync.run(deleting("\(name)/***") + ["\(place)"])
      }
    }
  }

  /// rsync syncs files, but no directories.
  private func sync() throws(CommandError) {
    guard let path = place.localPath else { return }
    try CommandError.naming(path) { () throws(SystemError) in try Directory(path: path).syncFileSystem() }
  }
}
