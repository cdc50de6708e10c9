import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// Erases this host's stores and cluster files for `kvctl reset`. After an interrupted run, the node is disabled and
/// refuses to open the half-erased stores.
struct HostReset {
  let configuration: Configuration
  private let directory: HostDirectory
  private let files: [HostFile]
  /// The paths of the stores to erase, starting with the data directory.
  private var stores: [String] = []

  /// Finds the stores and files to erase. `patterns` name disks in addition to the configured ones.
  init(_ directory: HostDirectory, patterns: [String]) throws(CommandError) {
    let present = try directory.read()
    (self.directory, configuration) = (directory, try directory.configuration())
    // Without the cluster identifier, files with these names belong to the administrator.
    files = present[.identifier] == nil ? [] : HostFile.allCases.filter { present[$0] != nil }
    let mounts = try CommandError.wrappingFileError("the list of mounts") { () throws(SystemError) in try MountTable() }
    if let pattern = patterns.first(where: { mounts.disks(matching: [$0]).isEmpty }) {
      throw CommandError(.failure, "no disk is mounted at \(pattern)")
    }
    let disks = mounts.disks(matching: configuration.diskPatterns + patterns).map { DiskFiles.storePath(on: $0.path) }
    for path in ([configuration.dataDirectory] + disks).withoutRepeats {
      if try CommandError.wrappingFileError(path, { () throws(SystemError) in try DiskFiles.holdsStore(path) }) {
        stores.append(path)
      }
    }
  }

  /// A description for the user of everything that will be erased.
  var plan: [String] {
    let erased = stores.map { path in
      let amount = (try? StoreCensus(at: path).summary) ?? "cannot be counted"
      return "  \(PrintableText.escape(Array(path.utf8))): \(amount)"
    }
    let others = configuration.peers.map(\.name).filter { $0 != configuration.nodeName }
    let caution = "It is in a cluster with \(others.listed). If that is to go on, run kvctl host remove there first."
    return ["This stops kvnode on \(configuration.nodeName), and erases for good:"] + erased
      + files.map { "  \(directory.path(of: $0))" } + (others.isEmpty ? [] : [caution])
  }

  /// Stops the node, erases the stores and files, and returns the final message for the user.
  func run() throws(CommandError) -> String {
    let lock = try directory.lock()
    try Service.stop.run()
    let replacements = try stores.map(HostStores.replacement)
    // Mark all stores before emptying any, so that a node never finds some intact and others empty.
    for step in [StoreReplacement.begin, StoreReplacement.erase] {
      for (path, replacement) in zip(stores, replacements) {
        try CommandError.wrappingFileError(path, step(replacement))
      }
    }
    for path in stores where path != configuration.dataDirectory {
      _ = try? Directory(path: String(path.dropLast(DiskFiles.storeName.count))).removeDirectory(DiskFiles.storeName)
    }
    _ = consume replacements
    try directory.recordDeliberateStoreChange()
    UnfinishedCommand.forget(in: directory)
    for file in files.reversed() { try directory.remove(file) }
    _ = consume lock
    guard try directory.configuration().peers.isEmpty else {
      return
        "kvnode stays disabled, since files of yours still set [Peers]. Remove that, or run systemctl enable --now kvnode."
    }
    try Service.start.run()
    return "This host is as after the installation."
  }
}
