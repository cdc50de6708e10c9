import KVCore
import KVLinux
import KVStore

/// Reads and writes the files that `kvctl init` manages on this host. They are stored in `/etc/kvnode.conf.d` and in
/// `/etc/kvnode`, which belongs to the node's group.
struct HostDirectory: Sendable {
  private static let bytesMax = 1 << 20
  /// Must match the state directory in kvnode.service.
  private static let statePath = "/var/lib/kvnode-state"

  /// The path of the main configuration file.
  let mainFilePath: String
  private let name: String?

  /// Locates the directories next to the configuration file that `option` names. Fails unless they are writable.
  init(_ option: ConfigurationOption) throws(CommandError) {
    name = option.name
    mainFilePath =
      name.map { $0.hasPrefix("/") ? $0 : "\(Process.resolvedPath(".") ?? ".")/\($0)" }
      ?? ConfigurationFiles.standardPath
    guard mainFilePath.hasSuffix(".conf") else {
      throw CommandError(.usage, "\(mainFilePath): expected the name of a configuration that ends in .conf")
    }
    for path in [keysDirectory, dropIns] {
      do throws(SystemError) { try Directory(path: path).checkWritable() } catch {
        let advice =
          error.isAbsent ? "install the package kvnode on this host" : "run this as root: \(SudoAdvice.command)"
        throw CommandError(.failure, "\(path): \(error.reason); \(advice)")
      }
    }
  }

  var keysDirectory: String { String(mainFilePath.dropLast(".conf".count)) }
  var dropIns: String { "\(mainFilePath).d" }

  func path(of file: HostFile) -> String { "\(file.isDropIn ? dropIns : keysDirectory)/\(file.rawValue)" }

  /// Returns the contents of each `HostFile` that exists.
  func read() throws(CommandError) -> [HostFile: [UInt8]] {
    var files: [HostFile: [UInt8]] = [:]
    for file in HostFile.allCases {
      do throws(SystemError) { files[file] = try File(path: path(of: file)).contents(bytesMax: Self.bytesMax) } catch {
        guard error.isAbsent else { throw CommandError(.failure, "\(path(of: file)): \(error.reason)") }
      }
    }
    return files
  }

  /// Returns the contents of all configuration files, by path.
  func readConfigurationFiles() throws(CommandError) -> [String: [UInt8]] {
    let files = try translatingError({ CommandError(.configuration, "\($0)") }) { () throws(ConfigurationError) in
      try ConfigurationFiles(named: name == nil ? nil : mainFilePath).read()
    }
    return Dictionary(files.map { ($0.name, $0.contents) }) { $1 }
  }

  /// Returns the configuration that this host would have after writing `files`, by default its current one.
  func configuration(with files: [HostFile: [UInt8]] = [:]) throws(CommandError) -> Configuration {
    try configuration(
      of: try readConfigurationFiles().merging(files.filter(\.key.isDropIn).map { (path(of: $0), $1) }) { $1 })
  }

  /// Parses the given configuration files, which are keyed by path.
  func configuration(of texts: [String: [UInt8]]) throws(CommandError) -> Configuration {
    // The main file's path is a prefix of all the others, so it sorts first.
    let all = texts.sorted { $0.key < $1.key }.map { (name: $0, contents: $1) }
    return try translatingError({ CommandError(.configuration, "\($0)") }) { () throws(ConfigurationError) in
      try Configuration.parse(files: all, hostName: Process.hostName, isNode: false).configuration
    }
  }

  /// Takes the lock that prevents other commands from changing the files. The lock is held until the returned file is
  /// closed.
  func lock() throws(CommandError) -> File {
    let file = try CommandError.wrappingFileError(keysDirectory) { () throws(SystemError) in
      try File(path: keysDirectory)
    }
    guard try CommandError.wrappingFileError(keysDirectory, { () throws(SystemError) in try file.lock() }) else {
      throw CommandError(.failure, "another kvctl is changing \(keysDirectory); try again when it has ended")
    }
    return file
  }

  /// Takes the lock that excludes other backups and restores, until the returned file is closed. It is separate from
  /// the lock of `kvctl host`, because a copy that takes hours must not block the replacement of a lost host.
  func lockForBackup() throws(CommandError) -> File {
    let file = try CommandError.wrappingFileError(dropIns) { () throws(SystemError) in try File(path: dropIns) }
    guard try CommandError.wrappingFileError(dropIns, { () throws(SystemError) in try file.lock() }) else {
      throw CommandError(.failure, "another backup or restore is running; try again when it has ended")
    }
    return file
  }

  func write(_ file: HostFile, _ contents: [UInt8]) throws(CommandError) {
    try Self.write(contents, as: file.rawValue, in: file.isDropIn ? dropIns : keysDirectory, for: file.readers)
  }

  /// Atomically replaces the configuration file at `path`, and preserves whether it is world-readable.
  func write(_ contents: [UInt8], at path: String) throws(CommandError) {
    let slash = path.lastIndex(of: "/") ?? path.startIndex
    let isOpen = (try? File.status(ofPath: path))?.isReadableByAll ?? true
    try Self.write(
      contents, as: String(path[slash...].dropFirst()), in: String(path[...slash]), for: isOpen ? .all : .node,
      ownedLike: keysDirectory)
  }

  /// Records for the packaged service that its stores were changed deliberately.
  func recordDeliberateStoreChange() throws(CommandError) {
    guard isStandard, Process.resolvedPath(Self.statePath) != nil else { return }
    try CommandError.wrappingFileError(Self.statePath) { () throws(SystemError) in
      try StoreReplacement.clearStoreRecords(inStateDirectory: try Directory(path: Self.statePath))
    }
  }

  func remove(_ file: HostFile) throws(CommandError) {
    try CommandError.wrappingFileError(path(of: file)) { () throws(SystemError) in
      let directory = try Directory(path: file.isDropIn ? dropIns : keysDirectory)
      if try directory.removeFile(file.rawValue) { try directory.sync() }
    }
  }

  /// Replaces a file atomically and durably. The owner and mode are set before the contents are written.
  static func write(
    _ contents: [UInt8], as name: String, in path: String, for readers: HostFile.Readers, ownedLike owner: String? = nil
  ) throws(CommandError) {
    try CommandError.wrappingFileError("\(path)/\(name)") { () throws(SystemError) in
      let directory = try Directory(path: path)
      let hidden = ".\(name).new"
      _ = try directory.removeFile(hidden)
      let file =
        readers == .all
        ? try directory.createFile(hidden, isReadableByAll: true) : try File(newPrivatePath: "\(path)/\(hidden)")
      if readers == .node {
        try file.give(toOwnerOf: try Directory(path: owner ?? path))
        try file.shareWithGroup()
      }
      try contents.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      try file.sync()
      try directory.rename(hidden, to: name, in: directory)
      try directory.sync()
    }
  }
}
