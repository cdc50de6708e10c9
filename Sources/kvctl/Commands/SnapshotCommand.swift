import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl snapshot`.
struct SnapshotCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "snapshot",
    abstract: "Take a snapshot of this host's data directory for a backup.",
    discussion: """
      Run it on the node's host, as root or as the node's user; the node may be running. First run begin on every \
      host. When it has completed on all of them, run finish on every host. The snapshot is then snapshot/ in the data \
      directory, and consists of hard links to the values. Copy it with its extended attributes, then remove it. With \
      Disks=, each disk has a snapshot too: copy every directory that finish prints. kvctl backup does all of this.
      """)

  /// The two steps of taking a snapshot, and the step that removes snapshots.
  enum Step: String, CaseIterable, ExpressibleByArgument {
    case begin, finish, discard
  }

  @Argument(
    help:
      "begin links all values; finish adds the parts of large values that were stored since; discard removes all snapshots."
  )
  var step: Step

  @OptionGroup var dataDirectoryOption: DataDirectoryOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else {
      throw ValidationError("snapshot is about this host's disk: it does not take --node")
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let configuration = try configurationOption.load()
      let stores = try HostStores(named: dataDirectoryOption.dataDirectory, configuration)
      // Take the backup lock, because a running backup needs its snapshots. Only root can run a backup.
      var lock: File?
      if step == .discard, let directory = try? HostDirectory(configurationOption) {
        lock = try directory.lockForBackup()
      }
      try stores.forEach { path throws(CommandError) in
        let label = step != .finish && stores.paths.count > 1 ? "\(path): " : ""
        try StandardOutput().write("\(label)\(try takeStep(in: path, configuration))\n")
      }
      _ = consume lock
    }
  }

  /// Runs the step on one store, and returns a line that describes the result.
  private func takeStep(in path: String, _ configuration: Configuration) throws(CommandError) -> String {
    let snapshot = try translatingError({ (error: StoreOpenError) in CommandError(inStore: error) }) {
      () throws(StoreOpenError) in try Snapshot(dataDirectory: path)
    }
    do throws(Snapshot.Failure) {
      switch step {
      case .begin:
        return "linked \(Counted(try snapshot.begin(), "file")); once all hosts have begun, run kvctl snapshot finish"
      case .finish:
        let count = try snapshot.finish(partRetention: configuration.cluster.partRetention)
        return "added \(Counted(count, "part")); copy \(path)/\(Snapshot.name)/, then remove it"
      case .discard:
        try snapshot.discard()
        try snapshot.discardBackups()
        return "no snapshot is left"
      }
    } catch {
      throw CommandError(subject: "SNAPSHOT", inStore: error)
    }
  }
}
