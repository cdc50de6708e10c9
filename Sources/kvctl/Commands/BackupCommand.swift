import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl backup`.
struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup", abstract: "Back up this host, or with --ssh all hosts, while they serve.",
    discussion: """
      Run it as root. It copies a snapshot of all disks and the data directory, and /etc/kvnode*, to TARGET/HOST/TIME/. \
      Unchanged values are hard links to the backup before. It fails unless the copy has as many values as the \
      snapshot; earlier backups then stay as they are. Each host reaches the target by itself, with rsync.
      """)

  @Argument(help: "A directory, or HOST:PATH as for rsync.", completion: .directory)
  var target: String

  @Option(help: ArgumentHelp("Keep so many backups of each host, and remove older ones.", valueName: "count"))
  var keep = 2

  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var progress: ProgressOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else { throw ValidationError("backup is run on a host: it does not take --node") }
    guard keep > 0 else { throw ValidationError("--keep must be 1 or more") }
  }

  func run() throws {
    try ending { () throws(CommandError) in
      let (place, directory) = (try BackupPlace(parsing: target), try HostDirectory(configurationOption))
      let (configuration, now) = (try configurationOption.load(), Instant.wallNanoseconds)
      let name = BackupName(nanosecondsSince1970: now)
      let step = BackupStep(
        kind: .begin, host: configuration.nodeName, place: place, name: name, beganAtSeconds: Int(now / 1_000_000_000),
        keptCount: keep)
      let hosts = BackupHosts(
        directory, step, peers: configuration.peers, shell: sshOptions.shell, showsProgress: !progress.isOff)
      do throws(CommandError) {
        for kind in [BackupStep.Kind.begin, .finish, .copy, .commit] { try hosts.run(kind) }
      } catch {
        // The next run removes what this cannot, and until then the status names it.
        try? hosts.run(.discard)
        throw CommandError(error.status, "\(error.message)\nthe backup failed; earlier backups are unchanged")
      }
      let rest = hosts.count < configuration.peers.count ? " The other hosts need theirs too: --ssh backs up all." : ""
      try StandardOutput().write("The backup \(name) of \(Counted(hosts.count, "host")) is complete.\(rest)\n")
      try hosts.run(.prune)
    }
  }
}

/// `kvctl backup-step`, which `kvctl backup` and `kvctl restore` run on the other hosts.
struct BackupStepCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup-step", abstract: "Take the step of a backup or a restore that standard input names.",
    shouldDisplay: false)

  @OptionGroup var configurationOption: ConfigurationOption

  func run() throws {
    try ending { () throws(CommandError) in
      let bytes = try CommandError.naming("standard input") { () throws(SystemError) in
        try File.input(named: "-", bytesMax: BackupStep.bytesMax)
      }
      try BackupStep(parsing: bytes).run(in: try HostDirectory(configurationOption)) {
        Process.writeOutput("\($0.line)\n")
      }
    }
  }
}
