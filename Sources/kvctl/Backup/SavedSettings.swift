import KVCore
import KVLinux

/// An in-memory copy of the files of `/etc/kvnode*`, for saving them to a backup or restoring them from one.
struct SavedSettings {
  private typealias Saved = (readers: HostFile.Readers, contents: [UInt8])

  private static let name = "etc"
  private static let countMax = 4096
  private static let bytesMax = 64 << 20

  private let directory: HostDirectory
  /// The files, keyed by their paths relative to `parent`.
  private var files: [String: Saved] = [:]

  private var parent: String { Self.split(directory.mainFilePath).directory }

  var manifestEntries: [BackupManifest.Setting] {
    files.sorted { $0.key < $1.key }.map {
      .init(path: $0, readers: $1.readers, digest: BackupManifest.digest($1.contents))
    }
  }

  /// Reads this host's files. Symbolic links are followed, because a new machine would lack their targets.
  init(_ directory: HostDirectory, dataPath: String) throws(CommandError) {
    self.directory = directory
    let names = { (path: String) throws(CommandError) in
      try CommandError.wrappingFileError(path) { () throws(SystemError) in try Directory(path: path).names() }
    }
    let node = try Self.status(of: dataPath)
    var (pending, count, byteCount) = (
      try names("\(parent)/").filter(isConfigurationFile).map { ($0, HostFile.Readers.all) }, 0, 0
    )
    while let (name, limit) = pending.popLast() {
      let path = "\(parent)/\(name)"
      guard path != "\(directory.keysDirectory)/\(UnfinishedCommand.name)", let status = try Self.status(of: path)
      else {
        continue
      }
      (count, byteCount) = (count + 1, byteCount + status.byteCount)
      guard count <= Self.countMax, byteCount <= Self.bytesMax, !name.utf8.contains(where: { $0 < 0x20 }) else {
        throw CommandError(
          .failure,
          "\(directory.keysDirectory)* has over \(Self.countMax) files or \(Quantity.bytes(Self.bytesMax)), or a name with a control character"
        )
      }
      let isNodes = (status.isOpenToOthers || !status.isOwn) && node.map(status.isReadable(byOwnerOf:)) == true
      let readers = status.isReadableByAll ? limit : isNodes && limit != .root ? .node : .root
      // The package creates `/etc/kvnode`. A restore creates the other directories, so their files inherit the
      // directory's restrictions.
      if status.isDirectory {
        pending += try names(path).map { ("\(name)/\($0)", path == directory.keysDirectory ? .all : readers) }
      }
      if status.isRegular { files[name] = (readers, try Self.contents(of: path)) }
    }
  }

  /// Fetches the listed files from a backup, and verifies them.
  init(_ directory: HostDirectory, from backup: BackupPlace, _ listed: [BackupManifest.Setting]) throws(CommandError) {
    self.directory = directory
    if let other = listed.first(where: { !isConfigurationFile($0.path) }) {
      throw CommandError(.failure, "the backup has \(other.path), which does not belong to \(directory.mainFilePath)")
    }
    for (setting, contents) in zip(listed, try Self.fetch(listed, from: backup)) {
      files[setting.path] = (setting.readers, contents)
    }
  }

  /// Fetches and verifies the listed files from a backup, and returns their contents in the same order.
  static func fetch(_ listed: [BackupManifest.Setting], from backup: BackupPlace) throws(CommandError) -> [[UInt8]] {
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try Rsync.run(Rsync.privateCopyOptions + ["--max-size=\(bytesMax)", "\(backup[name])", "\(path)/"])
      return try listed.map { setting throws(CommandError) in
        guard let contents = try? contents(of: "\(path)/\(setting.path)"),
          BackupManifest.digest(contents) == setting.digest
        else { throw CommandError(.failure, "\(backup[name])\(setting.path) is missing or changed") }
        return contents
      }
    }
  }

  /// The contents of the file at the absolute `path`, or nil if it is not among the saved files.
  subscript(path: String) -> [UInt8]? { path.hasPrefix("\(parent)/") ? files[relative(path)]?.contents : nil }

  private func relative(_ path: String) -> String { String(path.dropFirst(parent.count + 1)) }

  /// Changes the hosts' addresses in `[Peers]` and, if this host moves, issues a certificate for its new address.
  /// Returns the resulting configuration.
  mutating func apply(_ move: HostMove) throws(CommandError) -> Configuration {
    for (name, file) in files where "\(parent)/\(name)" == directory.mainFilePath || isDropIn("\(parent)/\(name)") {
      let (list, moved) = (ClusterList(file.contents), ClusterList(file.contents).updatingAddresses(move.moved))
      if moved != list { files[name]?.contents = moved.bytes }
    }
    let (configuration, path) = (try parse(), directory.path(of: .certificate))
    try move.checkAccess(configuration)
    guard move.moved.contains(where: { $0.name == configuration.nodeName }) else { return configuration }
    guard configuration.tls.certificateFile == path, let key = self[directory.path(of: .authorityKey)] else {
      guard configuration.tls.betweenNodes != .no else { return configuration }
      throw CommandError(
        .failure,
        "its certificate is not from kvctl init; restore without --address, then edit [Peers] and the certificates")
    }
    let certificate = try HostCertificate.issue(
      for: configuration, try HostCertificate.requiredHosts(configuration, self[directory.path(of: .names)]),
      days: HostCertificate.daysDefault,
      by: [.authority: self[directory.path(of: .authority)] ?? [], .authorityKey: key])
    files[relative(path)] = (HostFile.certificate.readers, certificate)
    return configuration
  }

  /// Returns whether the relative path `name` belongs to the configuration. Next to a non-standard configuration, files
  /// with similar names may be unrelated, so only exact names match.
  private func isConfigurationFile(_ name: String) -> Bool {
    let top = "\(parent)/\(name.prefix { $0 != "/" })"
    return directory.isStandard
      ? top.hasPrefix(directory.keysDirectory)
      : [directory.mainFilePath, directory.dropIns, directory.keysDirectory].contains(top)
  }

  /// Returns the paths that `configuration` refers to but that are not among the saved files.
  func missingFiles(for configuration: Configuration) -> [String] {
    let tls = configuration.tls
    let named = [
      configuration.access.tokensFile, configuration.cluster.secretFile, tls.certificateFile, tls.privateKeyFile,
      tls.clientAuthoritiesFile, tls.peerAuthoritiesFile, tls.sitesFile,
    ]
    return Set(named.compactMap(\.self)).subtracting(files.keys.map { "\(parent)/\($0)" }).sorted()
  }

  /// Creates the backup's directory, and copies the files into it.
  func send(to backup: BackupPlace) throws(CommandError) {
    try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try ExternalProgram.run(["mkdir", "\(path)/\(Self.name)"])
      for (name, file) in files { try Self.write((.root, file.contents), at: "\(path)/\(Self.name)/\(name)") }
      try Rsync.run(Rsync.privateCopyOptions + ["--fsync", "\(path)/", "\(backup)"])
    }
  }

  /// Parses the saved configuration. If it would not give this machine the name `host`, a drop-in that sets the name is
  /// added.
  mutating func configuration(of host: String) throws(CommandError) -> Configuration {
    if try parse().nodeName != host {
      files["\(Self.split(directory.dropIns).name)/restored-name.conf"] = (
        .all, [UInt8](lines: ["[Node]", "Name=\(host)"])
      )
    }
    return try parse()
  }

  private func parse() throws(CommandError) -> Configuration {
    let all = files.map { (name: "\(parent)/\($0)", contents: $1.contents) }.sorted { $0.name < $1.name }
    let read = all.filter { $0.name == directory.mainFilePath || isDropIn($0.name) }
    do throws(ConfigurationError) {
      return try Configuration.parse(files: read, hostName: Process.hostName, isNode: false).configuration
    } catch {
      throw CommandError(.configuration, "in the backup: \(error)")
    }
  }

  private func isDropIn(_ path: String) -> Bool {
    let (place, name) = Self.split(path)
    return place == directory.dropIns && name.hasSuffix(".conf") && !name.hasPrefix(".")
  }

  /// Writes the files, and removes the drop-ins and the files of `kvctl init` that are not in the backup. A file that
  /// already has the right contents is not rewritten.
  func install() throws(CommandError) {
    for (name, file) in files {
      let path = "\(parent)/\(name)"
      if (try? Self.contents(of: path)) != file.contents {
        try Self.write(file, at: path, owner: directory.keysDirectory)
      }
    }
    try CommandError.wrappingFileError(directory.dropIns) { () throws(SystemError) in
      let dropIns = try Directory(path: directory.dropIns)
      let present =
        try dropIns.names().map { "\(directory.dropIns)/\($0)" }.filter(isDropIn)
        + HostFile.allCases.map(directory.path)
      for path in Set(present).subtracting(files.keys.map { "\(parent)/\($0)" }) {
        _ = try Directory(path: Self.split(path).directory).removeFile(Self.split(path).name)
      }
      try dropIns.syncFileSystem()
    }
  }

  private static func write(_ file: Saved, at path: String, owner: String? = nil) throws(CommandError) {
    let (place, name) = split(path)
    if try status(of: "\(place)/") == nil { try ExternalProgram.run(["install", "--directory", place]) }
    try HostDirectory.write(file.contents, as: name, in: "\(place)/", for: file.readers, ownedLike: owner)
  }

  private static func split(_ path: String) -> (directory: String, name: String) {
    let slash = path.lastIndex(of: "/") ?? path.startIndex
    return (String(path[..<slash]), String(path[slash...].dropFirst()))
  }

  private static func status(of path: String) throws(CommandError) -> File.Status? {
    try CommandError.wrappingFileError(path) { () throws(SystemError) in try File.status(ofPath: path) }
  }

  private static func contents(of path: String) throws(CommandError) -> [UInt8] {
    try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try File(path: path).contents(bytesMax: bytesMax)
    }
  }
}

extension HostDirectory {
  /// Whether this is the configuration of the package's service.
  var isStandard: Bool { mainFilePath == ConfigurationFiles.standardPath }
}
