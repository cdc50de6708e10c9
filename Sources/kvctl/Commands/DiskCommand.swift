import ArgumentParser
import KVCluster
import KVCore
import KVLinux
import KVStore

/// `kvctl disk`.
struct DiskCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "disk", abstract: "List all disks, or add, remove or replace a disk of this host.",
    subcommands: [List.self, Add.self, Remove.self, Replace.self], defaultSubcommand: List.self)

  private static let diskHelp = "The disk: its name such as node1/2, its number, or its mount point."

  /// `kvctl disk list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Show each disk of the hosts that use Disks=: its state, free space, sync time, errors and serial number.",
      discussion: "The exit status is 4 if a host does not answer.")

    @OptionGroup var nodeOptions: NodeOptions
    @OptionGroup(visibility: .private) var progress: ProgressOption
    @OptionGroup var json: JSONOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let (client, isJSON) = (ClusterStatusClient(nodes: try nodeOptions.load()), json.isOn)
        try Runtime.run { () async throws(CommandError) in
          let report = await client.report()
          try StandardOutput().write(isJSON ? DiskText.json(report) : DiskText.table(report))
          guard report.allNodesResponded else {
            throw CommandError(.unreachable, report.downNodes.map { "DISK: \($0)" }.joined(separator: "\n"))
          }
        }
      }
    }
  }

  /// `kvctl disk add`.
  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Add an empty file system, or a disk that was removed earlier, to this host.",
      discussion:
        """
        Run it on the disk's host, as root. Disks= must name the mount point. Values then move to the disk. If the \
        mount point belongs to a failed disk, the new disk replaces it.
        """
    )

    @Argument(help: "The mount point.", completion: .directory) var path: String
    @OptionGroup var options: CommandOptions

    func run() throws { try exitingOnError { () throws(CommandError) in try options.sendCommand("add", path: path) } }
  }

  /// `kvctl disk remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Move a disk's values to other disks, and stop using it.",
      discussion: "Run it on the disk's host. Unmount the disk once kvctl disk list shows it as removed.")

    @Argument(help: ArgumentHelp(diskHelp), completion: .directory) var disk: String
    @OptionGroup var options: CommandOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in try options.sendCommand("remove", disk: disk) }
    }
  }

  /// `kvctl disk replace`.
  struct Replace: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace a failed disk with an empty file system.",
      discussion:
        "Run it on the disk's host, as root, after mounting the new disk. The disk is rebuilt from the other copies."
    )

    @Argument(help: ArgumentHelp(diskHelp), completion: .directory) var disk: String
    @Argument(
      help: "The mount point of the new disk; required unless it is the first argument.", completion: .directory)
    var path: String?
    @OptionGroup var options: CommandOptions

    func validate() throws {
      guard path != nil || disk.hasPrefix("/") else {
        throw ValidationError("replace needs the mount point of the new disk")
      }
    }

    func run() throws {
      try exitingOnError { () throws(CommandError) in try options.sendCommand("replace", disk: disk, path: path ?? disk)
      }
    }
  }

  /// The options of the subcommands that send a disk command to this host's node.
  struct CommandOptions: ParsableArguments {
    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup var transportOptions: TransportOptions
    @OptionGroup(visibility: .private) var nodeOption: NodeOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func validate() throws {
      guard nodeOption.nodes.isEmpty else {
        throw ValidationError("a disk is changed on its own host: this does not take --node")
      }
    }

    fileprivate func sendCommand(_ name: String, disk: String? = nil, path: String? = nil) throws(CommandError) {
      let configuration = try configurationOption.load()
      let connectionOptions = try transportOptions.load(configuration)
      // Remove the slash that shell completion appends. The path is not resolved, so that a failed disk is never
      // accessed.
      let disk = disk.map { $0.count > 1 && $0.hasSuffix("/") ? String($0.dropLast()) : $0 }
      let path = path.map { $0 == configuration.dataDirectory ? $0 : Process.resolvedPath($0) ?? $0 }
      // If this fails, the node reports what is wrong with the path.
      let emptyPath = path.flatMap { (try? Self.prepare($0, configuration)) == true ? $0 : nil }
      let nonSharing = emptyPath.flatMap { NonSharingDisk.probe($0, on: configuration.nodeName) }
      let query = [("disk", disk), ("path", path)].compactMap { name, value in value.map { (name, $0) } }
      try Runtime.run { () async throws(CommandError) in
        try StandardOutput().write(
          "\(try await LayoutClient.sendCommand(name, about: "disk", query, connectionOptions, configuration))\n")
      }
      if let nonSharing { NonSharingDisk.printNote(about: [nonSharing]) }
    }

    /// Creates the store's directory on an empty disk and gives it to the node's user. A new file system belongs to
    /// root, so the node cannot do this itself. Returns whether `path` is an empty disk.
    private static func prepare(_ path: String, _ configuration: Configuration) throws(SystemError) -> Bool {
      guard try MountTable().disks(matching: configuration.diskPatterns).contains(where: { $0.path == path }),
        try DiskFiles.content(of: path) == .empty
      else { return false }
      try Directory(path: path).makeAndOpen(DiskFiles.storeName).give(
        toOwnerOf: Directory(path: configuration.dataDirectory))
      return true
    }
  }
}
