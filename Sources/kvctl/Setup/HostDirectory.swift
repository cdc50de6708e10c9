import KVCore
import KVLinux
import KVStore

/// The places of the files of `kvctl init` on this host: `/etc/kvnode.conf.d`, and `/etc/kvnode`, whose group is the node's.
struct HostDirectory: Sendable {
  private static let bytesMax = 1 << 20
  /// As kvnode.service has it.
  private static let statePath = "/var/lib/kvnode-state"

  /// The configuration's main file.
  let main: String
  private let name: String?

  /// Those beside the configuration that the options name.
  init(_ option: ConfigurationOption) throws(CommandError) {
    name = option.name
    main =
      name.map { $0.hasPrefix("/") ? $0 : "\(Process.resolvedPath(".") ?? ".")/\($0)" }
      ?? ConfigurationFiles.standardPath
    guard main.hasSuffix(".conf") else {
      throw CommandError(.usage, "\(main): expected the name of a configuration that ends in .conf")
    }
    for path in [keys, dropIns] {
      do throws(SystemError) { try Directory(path: path).checkWritable() } catch {
        let advice =
          error.isAbsent ? "install the package kvnode on this host" : "run this as root: \(ForgottenSudo.command)"
        throw CommandError(.failure, "\(path): \(error.reason); \(advice)")
      }
    }
  }

  var keys: String { String(main.dropLast(".conf".count)) }
  var dropIns: String { "\(main).d" }

  func path(of file: HostFile) -> String { "\(file.isDropIn ? dropIns : keys)/\(file.rawValue)" }

  /// The contents of those that are there.
  func read() throws(CommandError) -> [HostFile: [UInt8]] {
    var files: [HostFile: [UInt8]] = [:]
    for file in HostFile.allCases {
      do throws(SystemError) { files[file] = try File(path: path(of: file)).contents(bytesMax: Self.bytesMax) } catch {
        guard error.isAbsent else { throw CommandError(.failure, "\(path(of: file)): \(error.reason)") }
      }
    }
    return files
  }

  /// The files of the configuration, by path.
  func texts() throws(CommandError) -> [String: [UInt8]] {
    let files = try translatingError({ CommandError(.configuration, "\($0)") }) { () throws(ConfigurationError) in
      try ConfigurationFiles(named: name == nil ? nil : main).read()
    }
    return Dictionary(files.map { ($0.name, $0.contents) }) { $1 }
  }

  /// The configuration that this host has, or would have with these files.
  func configuration(with files: [HostFile: [UInt8]] = [:]) throws(CommandError) -> Configuration {
    try configuration(of: try texts().merging(files.filter(\.key.isDropIn).map { (path(of: $0), $1) }) { $1 })
  }

  /// What these texts say.
  func configuration(of texts: [String: [UInt8]]) throws(CommandError) -> Configuration {
    // The main file's name is the beginning of all others, so it comes first.
    let all = texts.sorted { $0.key < $1.key }.map { (name: $0, contents: $1) }
    return try translatingError({ CommandError(.configuration, "\($0)") }) { () throws(ConfigurationError) in
      try Configuration.parse(files: all, hostName: Process.hostName, isNode: false).configuration
    }
  }

  /// Keeps other commands from changing the files while the result lives.
  func lock() throws(CommandError) -> File {
    let file = try CommandError.naming(keys) { () throws(SystemError) in try File(path: keys) }
    guard try CommandError.naming(keys, { () throws(SystemError) in try file.lock() }) else {
      throw CommandError(.failure, "another kvctl is changing \(keys); try again when it has ended")
    }
    return file
  }

  /// Keeps other backups and restores from running while the result lives. It is not the lock of `kvctl host`: a copy that takes
  /// hours must not keep a lost host from being replaced.
  func lockForBackup() throws(CommandError) -> File {
    let file = try CommandError.naming(dropIns) { () throws(SystemError) in try File(path: dropIns) }
    guard try CommandError.naming(dropIns, { () throws(SystemError) in try file.lock() }) else {
      throw CommandError(.failure, "another backup or restore is running; try again when it has ended")
    }
    return file
  }

  func write(_ file: HostFile, _ contents: [UInt8]) throws(CommandError) {
    try Self.write(contents, as: file.rawValue, in: file.isDropIn ? dropIns : keys, for: file.readers)
  }

  /// Replaces a file of the configuration.
  func write(_ contents: [UInt8], at path: String) throws(CommandError) {
    let slash = path.lastIndex(of: "/") ?? path.startIndex
    let isOpen = (try? File.status(ofPath: path))?.isReadableByAll ?? true
    try Self.write(
      contents, as: String(path[slash...].dropFirst()), in: String(path[...slash]), for: isOpen ? .all : .node,
      ownedLike: keys)
  }

  /// Tells the package's service that its stores have changed on purpose.
  func forgetStores() throws(CommandError) {
    guard isStandard, Process.resolvedPath(Self.statePath) != nil else { return }
    try CommandError.naming(Self.statePath) { () throws(SystemError) in
      try StoreReplacement.confirm(inStateDirectory: try Directory(path: Self.statePath))
    }
  }

  func remove(_ file: HostFile) throws(CommandError) {
    try CommandError.naming(path(of: file)) { () throws(SystemError) in
      let directory = try Directory(path: file.isDropIn ? dropIns : keys)
      if try directory.removeFile(file.rawValue) { try directory.sync() }
    }
  }

  /// Replaces a file at once and durably. It has its owner and mode before it has its contents.
  static func write(
    _ contents: [UInt8], as name: String, in path: String, for readers: HostFile.Readers, ownedLike owner: String? = nil
  ) throws(CommandError) {
    try CommandError.naming("\(path)/\(name)") { () throws(SystemError) in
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
