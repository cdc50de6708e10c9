import KVCluster
import KVCore
import KVLinux
import KVStore

/// Checks that the node will be able to use the disks that a bundle assigns to this host.
struct DiskChecks {
  /// The directories that the sandbox of kvnode.service hides from the node.
  private static let hiddenDirectories = ["/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"]

  /// The mount points of the disks that the host will use.
  private(set) var paths: [String] = []
  /// The disks that already hold a store, each with its member name.
  private(set) var takenBack: [(path: String, name: String)] = []
  /// The new disks that cannot share blocks.
  private(set) var nonSharing: [NonSharingDisk] = []
  private let dataPath: String

  /// Fails if any of the bundle's disks is unusable. `planned` is the configuration after installing the bundle.
  init(_ bundle: Bundle, _ planned: Configuration, _ directory: HostDirectory) throws(CommandError) {
    dataPath = planned.dataDirectory
    let mounts = try CommandError.wrappingFileError("the list of mounts") { () throws(SystemError) in try MountTable() }
    // A mistyped pattern must not put the values on the system's disk.
    if let pattern = bundle.disks.first(where: { mounts.disks(matching: [$0]).isEmpty }) {
      throw CommandError(
        .failure, "no disk is mounted at \(pattern); mount it, or name others with --disks ('' for none)")
    }
    let inUse = try directory.configuration().diskPatterns
    var (devices, objections) = ([mounts.mount(holding: dataPath)?.device ?? "": dataPath], [String]())
    for mount in mounts.disks(matching: planned.diskPatterns) where DiskSettings.hasOnlyAllowedCharacters(mount.path) {
      paths.append(mount.path)
      let twin = devices.updateValue(mount.path, forKey: mount.device)
      guard MountTable.matches(mount.path, bundle.disks) else { continue }
      let found = try CommandError.wrappingFileError(mount.path) { () throws(SystemError) -> String? in
        if let twin { return "is the same file system as \(twin); give each disk one of its own" }
        if directory.isStandard, let reason = Self.sandboxProblem(of: mount.path) { return reason }
        if let reason = try accessProblem(before: mount.path) { return reason }
        return try objection(toContentOf: mount.path, bundle, isInUse: MountTable.matches(mount.path, inUse))
      }
      if let found { objections.append("\(mount.path) \(found)") }
    }
    guard objections.isEmpty else {
      throw CommandError(
        .failure,
        (objections.prefix(2) + (objections.count > 2 ? ["and \(objections.count - 2) more"] : [])).joined(
          separator: "\n"))
    }
  }

  static func sandboxProblem(of path: String) -> String? {
    hiddenDirectories.first { path == $0 || path.hasPrefix("\($0)/") }.map {
      "is hidden from the node, whose sandbox does not show \($0); mount it below /mnt or /srv"
    }
  }

  /// Returns why the node could not access `path`, or nil if it can. The owner of the data directory is assumed to be
  /// the node's user.
  private func accessProblem(before path: String) throws(SystemError) -> String? {
    do throws(SystemError) { try Directory(path: path).checkWritable() } catch {
      return "cannot be written (\(error.reason)); mount it for writing"
    }
    guard let node = try File.status(ofPath: dataPath) else { return nil }
    let names = path.split(separator: "/")
    for count in 1...names.count {
      let above = "/" + names.prefix(count).joined(separator: "/")
      guard let status = try File.status(ofPath: above) else { continue }
      guard status.isSearchable(byOwnerOf: node), above != path || status.isReadable(byOwnerOf: node) else {
        return "is closed to the node's user; run chmod o+rx \(ShellWord(above))"
      }
    }
    return nil
  }

  private mutating func objection(toContentOf path: String, _ bundle: Bundle, isInUse: Bool) throws(SystemError)
    -> String?
  {
    let content = try DiskFiles.content(of: path)
    if content == .otherFiles { return "is not empty; move its files away, or leave it out of --disks" }
    if content == .empty, let disk = NonSharingDisk.probe(path, on: bundle.host) { nonSharing.append(disk) }
    guard case .store(let label) = content, !isInUse else { return nil }
    let found = (try? LayoutFile.readWithDiskID(inDataDirectory: DiskFiles.storePath(on: path))) ?? nil
    let layout = found?.contents.record.known
    // The label keeps the host's original name, so the name in the layout takes precedence.
    let name = layout?.members.first { $0.disk == found?.disk }?.name ?? label.name
    let erasing = "erase it there with kvctl reset --disks \(ShellWord(path))"
    let isOfCluster =
      bundle.purpose == .enter
      && (bundle.layoutClusterID == nil || bundle.layoutClusterID == layout?.cluster.description)
    guard isOfCluster || bundle.mayReuseOldDisks else {
      let hosts = layout.map { " of \($0.current.desired.names.listed)" } ?? ""
      let taking = bundle.purpose == .found ? "take its values and keys back with --take-back, or " : ""
      return "is \(name) of an earlier cluster\(hosts); \(taking)\(erasing)"
    }
    guard MemberName.host(of: name) == bundle.host else {
      return "is \(name), a disk of another host; mount it there, or \(erasing)"
    }
    takenBack.append((path, name))
    return nil
  }

  /// Makes the node's user the owner of the stores on the disks, because the user ID may differ after a reinstallation.
  /// A store's top directory is changed last, so an interrupted run is repeated.
  static func chownStoresToNodeUser(_ configuration: Configuration) throws(CommandError) {
    guard let node = try? File.status(ofPath: configuration.dataDirectory), let mounts = try? MountTable() else {
      return
    }
    for store in mounts.disks(matching: configuration.diskPatterns).map({ DiskFiles.storePath(on: $0.path) }) {
      guard let status = try? File.status(ofPath: store), status.isDirectory, !status.hasOwner(of: node) else {
        continue
      }
      try ExternalProgram.run([
        "chown", "--recursive", "--no-dereference", "--reference=\(configuration.dataDirectory)", "--", store,
      ])
    }
  }
}
