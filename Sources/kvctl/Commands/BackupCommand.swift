import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl backup`.
struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup", abstract: "Back up this host, or with --ssh all hosts, without downtime.",
    discussion: """
      Run this command as root. It copies a snapshot of all disks and the data directory, and /etc/kvnode*, to \
      TARGET/HOST/TIME/. Each host connects to the target itself, with rsync. Unchanged values are stored as hard \
      links to the previous backup. If the copy lacks any file or attribute, the command fails and leaves earlier \
      backups unchanged. If a tenth of a backup's values have been deleted or overwritten by the next backup, the \
      earlier backup is held until you release it with --release.
      """)

  @Argument(help: "A directory, or HOST:PATH as for rsync.", completion: .directory)
  var target: String

  @Option(
    help: ArgumentHelp(
      """
      Keep the last COUNT backups of each host (default: 2). Without --keep-daily or --keep-weekly, all older \
      backups are removed unless they are held.
      """,
      valueName: "count"))
  var keep: Int?

  @Option(help: ArgumentHelp("Also keep the latest backup of each of the last COUNT days.", valueName: "count"))
  var keepDaily: Int?

  @Option(help: ArgumentHelp("Also keep the latest backup of each of the last COUNT weeks.", valueName: "count"))
  var keepWeekly: Int?

  @Option(
    help: ArgumentHelp("Release the held backup with this name, so that it can be removed.", valueName: "time")
  )
  var release: String?

  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var progress: ProgressOption
  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else { throw ValidationError("backup is run on a host: it does not take --node") }
    for (name, count) in [("keep", keep), ("keep-daily", keepDaily), ("keep-weekly", keepWeekly)] where count ?? 1 < 1 {
      throw ValidationError("--\(name) must be 1 or more")
    }
    if let release, BackupName(release) == nil {
      throw ValidationError("--release: expected a name such as 2026-03-01T020000.123Z")
    }
  }

  private var retention: Retention {
    var retention = Retention(dayCount: keepDaily ?? 0, weekCount: keepWeekly ?? 0)
    if let keep { (retention.lastCount, retention.keepsOnlyLastCount) = (keep, !retention.isByAge) }
    return retention
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (place, directory) = (try BackupPlace(parsing: target), try HostDirectory(configurationOption))
      let (configuration, now) = (try configurationOption.load(), Instant.wallNanoseconds)
      let name = BackupName(nanosecondsSince1970: now)
      let step = BackupStep(
        kind: .begin, host: configuration.nodeName, place: place, name: name, beganAtSeconds: Int(now / 1_000_000_000),
        retention: retention, hasAllHosts: sshOptions.isOn || configuration.peers.count <= 1,
        backupToRelease: release.flatMap(BackupName.init))
      let hosts = BackupHosts(
        directory, step, peers: configuration.peers, shell: sshOptions.shell, showsProgress: !progress.isOff)
      do throws(CommandError) {
        try hosts.logIn()
        try copy(on: hosts, releasing: step.backupToRelease)
      } catch {
        throw CommandError(
          error.status, "\(error.message)\nthe backup failed; earlier backups are unchanged", cause: error.cause)
      }
      try StandardOutput().write(
        lines: [outcome(of: name, hosts, step)] + heldBackupLines(hosts.findings, except: step.backupToRelease))
      try hosts.run(.prune)
    }
  }

  private func copy(on hosts: BackupHosts, releasing released: BackupName?) throws(CommandError) {
    do throws(CommandError) {
      try hosts.run(.begin)
      let held = hosts.findings.held
      if let released, !held.contains(released) {
        let others = held.isEmpty ? "none is" : "\(held.sorted().map(\.description).listed) is"
        throw CommandError(.failure, "--release: the backup \(released) is not held; \(others)")
      }
      for kind in [BackupStep.Kind.finish, .copy] { try hosts.run(kind) }
      // All hosts hold the same backup, including hosts that have lost fewer values.
      let chosen =
        held.filter { $0 != released }.min() ?? (retention.keepsOnlyLastCount ? nil : hosts.findings.depleted.max())
      try hosts.run(.commit) { $0.backupToHold = chosen }
    } catch {
      // If the discard fails, the next run removes the remains, and the status reports them until then.
      try? hosts.run(.discard)
      throw error
    }
  }

  private func outcome(of name: BackupName, _ hosts: BackupHosts, _ step: BackupStep) -> String {
    let (subject, uncounted) = (
      "The backup \(name) of \(Counted(hosts.count, "host"))", hosts.findings.uncounted.sorted()
    )
    let rest = step.hasAllHosts ? "" : " The other hosts need theirs too: --ssh backs up all."
    guard !uncounted.isEmpty else { return "\(subject) is complete.\(rest)" }
    return "\(subject) is written, but the status does not count it for \(uncounted.listed). "
      + "Mount the target's disk, or name another host as HOST:PATH.\(rest)"
  }

  /// Returns the output lines about backups that predate a mass deletion.
  private func heldBackupLines(_ findings: BackupHosts.Findings, except released: BackupName?) -> [String] {
    let (held, loss) = (
      findings.held.filter { $0 != released }, "a tenth or more of its values were deleted, overwritten or moved"
    )
    var lines = held.sorted().flatMap { name in
      [
        "The backup \(name) is held: it is the last one before \(loss). If that was intended, release it with the next backup:",
        "  \(command(releasing: name))",
      ]
    }
    if let depleted = findings.depleted.max(), depleted > held.max() ?? depleted || held.isEmpty {
      let reason = held.isEmpty ? "--keep alone holds none" : "only one backup is held"
      lines.append("Warning: since the backup \(depleted), \(loss). It is removed like any other, because \(reason).")
    }
    return lines
  }

  private func command(releasing name: BackupName) -> String {
    let counts = [("--keep", keep), ("--keep-daily", keepDaily), ("--keep-weekly", keepWeekly)]
    let ssh = sshOptions.otherUser.map { ["--ssh-user", $0] } ?? (sshOptions.ssh ? ["--ssh"] : [])
    let configuration = configurationOption.config.map { ["--config", $0] } ?? []
    let kept = counts.flatMap { option, count in count.map { [option, "\($0)"] } ?? [] }
    return (["kvctl", "backup", target] + ssh + kept + configuration + ["--release", "\(name)"]).commandLine
  }
}

/// `kvctl backup-step`, which `kvctl backup` and `kvctl restore` run on the other hosts.
struct BackupStepCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup-step", abstract: "Run one step of a backup or a restore, read from standard input.",
    shouldDisplay: false)

  @OptionGroup var configurationOption: ConfigurationOption

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let bytes = try CommandError.wrappingFileError("standard input") { () throws(SystemError) in
        try File.input(named: "-", bytesMax: BackupStep.bytesMax)
      }
      try BackupStep(parsing: bytes).run(in: try HostDirectory(configurationOption)) {
        Process.writeOutput("\($0.line)\n")
      }
    }
  }
}
