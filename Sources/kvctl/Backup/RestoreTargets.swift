import KVCluster
import KVCore
import KVLinux
import KVStore

/// The directories on this host that a restore replaces. Determining them changes nothing on disk.
struct RestoreTargets {
  /// Each store of the backup, with the local directory into which it is restored.
  private(set) var filled: [(store: BackupManifest.Store, directory: String)]
  /// The stores on disks that were added since the backup. They are emptied, because they would bring back newer
  /// values.
  private(set) var emptied: [String] = []

  var directories: [String] { filled.map(\.directory) + emptied }

  /// Assigns the backup's stores to this host's disks. `configuration` is the one saved in the backup.
  init(_ manifest: BackupManifest, _ configuration: Configuration) throws(CommandError) {
    filled = [(manifest.stores[0], configuration.dataDirectory)]
    var (free, waiting) = (
      try Self.disks(configuration), manifest.stores.dropFirst().sorted { $0.distinctBytes > $1.distinctBytes }
    )
    guard free.count >= waiting.count else {
      throw CommandError(
        .failure,
        "the backup has \(Counted(waiting.count, "disk")), but \(configuration.diskPatterns.joined(separator: " ")) has "
          + "\(free.count) that \(free.count == 1 ? "is" : "are") empty or this host's; mount the others")
    }
    let preferences: [(BackupManifest.Store, Disk) -> Bool] = [
      { $0.label == $1.label }, { $0.path == $1.path && $0.distinctBytes <= $1.sizeBytes }, { _, _ in true },
    ]
    for fits in preferences {
      waiting = waiting.filter { store in
        guard let index = free.firstIndex(where: { fits(store, $0) }) else { return true }
        filled.append((store, DiskFiles.storePath(on: free.remove(at: index).path)))
        return false
      }
    }
    filled.sort { $0.store.number < $1.store.number }
    emptied = free.filter { !$0.isEmpty }.map { DiskFiles.storePath(on: $0.path) }
    for (store, directory) in filled { try Self.checkCapacity(for: store, in: directory) }
    for directory in directories { try Self.checkOrigin(of: directory, manifest) }
  }

  /// A mounted disk into which a store can be restored.
  private struct Disk {
    let path: String
    let label: String?
    let isEmpty: Bool
    let sizeBytes: Int
  }

  /// Returns the file systems of `Disks=` that are empty or belong to this host, largest first.
  private static func disks(_ configuration: Configuration) throws(CommandError) -> [Disk] {
    let mounts = try CommandError.wrappingFileError("the list of mounts") { () throws(SystemError) in try MountTable() }
    var (devices, disks) = (Set([mounts.mount(holding: configuration.dataDirectory)?.device]), [Disk]())
    for mount in mounts.disks(matching: configuration.diskPatterns) where devices.insert(mount.device).inserted {
      try CommandError.wrappingFileError(mount.path) { () throws(SystemError) in
        let isResumed =
          (try? StoreReplacement.isUnfinished(Directory(path: DiskFiles.storePath(on: mount.path)))) == true
        // A crash may have left a partly written label.
        let content =
          isResumed ? (try? DiskFiles.content(of: mount.path)) ?? .otherFiles : try DiskFiles.content(of: mount.path)
        guard
          isResumed || content == .empty
            || content.label.map({ MemberName.host(of: $0.name) }) == configuration.nodeName
        else { return }
        let sizeBytes = try Directory(path: mount.path).space().totalBytes
        disks.append(Disk(path: mount.path, label: content.label?.id, isEmpty: content == .empty, sizeBytes: sizeBytes))
      }
    }
    return disks.sorted { $0.sizeBytes > $1.sizeBytes }
  }

  private static func checkCapacity(for store: BackupManifest.Store, in directory: String) throws(CommandError) {
    let path = store.number == 0 ? directory : String(directory.dropLast(DiskFiles.storeName.count + 1))
    let space = try CommandError.wrappingFileError(path) { () throws(SystemError) in try Directory(path: path).space() }
    guard store.distinctBytes > space.totalBytes else { return }
    throw CommandError(
      .failure,
      "\(path) holds \(Quantity.bytes(space.totalBytes)), too little for \(Quantity.bytes(store.distinctBytes))")
  }

  /// Returns the target directories that contain values, or files that do not belong to kvnode.
  func occupiedDirectories() throws(CommandError) -> [String] {
    var paths: [String] = []
    for path in directories where try !Self.isSafeToOverwrite(path) { paths.append(path) }
    return paths
  }

  private static func isSafeToOverwrite(_ path: String) throws(CommandError) -> Bool {
    try CommandError.wrappingFileError(path) { () throws(SystemError) in
      guard try File.status(ofPath: path) != nil else { return true }
      let root = try Directory(path: path)
      if try StoreReplacement.isUnfinished(root) { return true }
      guard let values = try root.directory(StoreName.values) else {
        return try root.names().allSatisfy { $0 == "lost+found" || $0.hasPrefix(StoreReplacement.formatFileName) }
      }
      for name in try values.names() where try values.directory(name)?.isEmpty() == false { return false }
      return true
    }
  }

  /// Fails if the directory contains values or other files, unless it comes from the same cluster or store as the
  /// backup.
  private static func checkOrigin(of path: String, _ manifest: BackupManifest) throws(CommandError) {
    guard try !isSafeToOverwrite(path),
      (try? BackupManifest.origins(ofStore: path))?.isDisjoint(with: manifest.origins) ?? true
    else {
      return
    }
    throw CommandError(
      .failure, "\(path) has data of another or an unknown cluster; if you do not need it, stop kvnode and empty it")
  }
}
