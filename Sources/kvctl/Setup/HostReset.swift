import KVCluster
import KVCore
import KVHTTP
import KVLinux
import KVStore

/// What `kvctl reset` erases on this host. After a run that broke off, the node is disabled and refuses the half-erased stores.
struct HostReset {
  let configuration: Configuration
  private let directory: HostDirectory
  private let files: [HostFile]
  /// The data directory comes first.
  private var stores: [String] = []

  /// `patterns` name disks beside those of the configuration.
  init(_ directory: HostDirectory, patterns: [String]) throws(CommandError) {
    let present = try directory.read()
    (self.directory, configuration) = (directory, try directory.configuration())
    // Without the identifier, files of the same names are the administrator's.
    files = present[.identifier] == nil ? [] : HostFile.allCases.filter { present[$0] != nil }
    let mounts = try CommandError.naming("the list of mounts") { () throws(SystemError) in try MountTable() }
    if let pattern = patterns.first(where: { mounts.disks(matching: [$0]).isEmpty }) {
      throw CommandError(.failure, "no disk is mounted at \(pattern)")
    }
    let disks = mounts.disks(matching: configuration.diskPatterns + patterns).map { DiskFiles.storePath(on: $0.path) }
    for path in ([configuration.dataDirectory] + disks).withoutRepeats {
      if try CommandError.naming(path, { () throws(SystemError) in try DiskFiles.holdsStore(path) }) {
        stores.append(path)
      }
    }
  }

  /// What goes, for people.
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

  /// Returns the last line for people.
  func run() throws(CommandError) -> String {
    let lock = try directory.lock()
    try Service.stop.run()
    let replacements = try stores.map(HostStores.replacement)
    // No node may find some of its stores whole and others empty.
    for step in [StoreReplacement.begin, StoreReplacement.empty] {
      for (path, replacement) in zip(stores, replacements) { try CommandError.naming(path, step(replacement)) }
    }
    for path in stores where path != configuration.dataDirectory {
      _ = try? Directory(path: String(path.dropLast(DiskFiles.storeName.count))).removeDirectory(DiskFiles.storeName)
    }
    _ = consume replacements
    try directory.forgetStores()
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
