import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl restore`.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Put this host, or with --ssh all hosts, back to a backup.",
    discussion: """
      Run it as root. A new machine needs the old one's address, the packages and mounted disks. It checks the backup, \
      shows its plan and asks. Then it stops kvnode, replaces all values and /etc/kvnode*, and starts kvnode. All that \
      was stored since the backup is lost. If it breaks off, run it again. For single values, see undelete and undo.
      """)
  private static let patience = Duration.seconds(30 * 60)

  @Argument(help: "The target of kvctl backup: a directory, or HOST:PATH.", completion: .directory)
  var source: String

  @Option(help: ArgumentHelp("The backup, by the name of its directory (default: the latest).", valueName: "time"))
  var from: String?

  @Option(help: ArgumentHelp("Which host this machine is (default: by its name or address).", valueName: "name"))
  var host: String?

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var ownHost: OwnHostOptions

  func validate() throws {
    if let from, BackupName(from) == nil {
      throw ValidationError("--from: expected a name such as 2026-03-01T020000.123Z")
    }
    if let host, (try? NodeName.parse(host)) == nil { throw ValidationError("--host: expected a host's name") }
  }

  func run() throws {
    try ending { () throws(CommandError) in
      let (place, directory) = (try BackupPlace(parsing: source), try ownHost.directory())
      // A broken configuration is one reason for a restore.
      let current = try? directory.configuration()
      let (own, peers) = try findHost(in: place, current)
      let step = BackupStep(kind: .plan, host: own, place: place, name: from.flatMap(BackupName.init))
      let hosts = BackupHosts(
        directory, step, peers: peers, shell: sshOptions.shell, showsProgress: !ownHost.progress.isOff)
      let isWhole = hosts.count >= peers.count
      let later = (current?.peers ?? []).filter { peer in
        isWhole && peer.name != own && !peers.contains { $0.name == peer.name }
      }
      do throws(CommandError) { try hosts.run(.plan) } catch {
        throw CommandError(error.status, "\(error.message)\nnothing was changed")
      }
      try StandardOutput().write(lines: cautions(hosts, isWhole: isWhole, later))
      guard !ownHost.isDryRun else { return }
      if !yes { try Confirmation.askAboutPlan() }
      try restore(hosts, stopping: later)
      if isWhole, let member = try? Membership(directory) { try awaitSettling(member) }
      try StandardOutput().write(
        "Restored \(Counted(hosts.count, "host")). Next, run kvctl status, and kvctl check on each host.\n")
    }
  }

  /// This machine's name in the backup, and the hosts of its cluster.
  private func findHost(in place: BackupPlace, _ current: Configuration?) throws(CommandError) -> (String, [Peer]) {
    let archives = try BackupArchive.all(in: place, host: host ?? "*").filter { !$1.complete.isEmpty }
    guard
      let latest = archives.values.max(by: { $0.complete.reversed().lexicographicallyPrecedes($1.complete.reversed()) })
    else {
      throw CommandError(
        .failure, "\(place) has no complete backup\(host.map { " of \($0)" } ?? ""); name the target of kvctl backup")
    }
    var name = host ?? current?.nodeName ?? Process.hostName
    if archives[name] == nil {
      let found = OwnHost.candidates(among: try latest.manifest(of: try latest.choose(nil)).peers, named: name)
      if found.count == 1 { name = found[0].name }
    }
    guard let archive = archives[name] else {
      throw CommandError(
        .failure, "\(place) has no backup of \(name), but of \(archives.keys.sorted().listed); choose one with --host")
    }
    let peers = try archive.manifest(of: try archive.choose(from.flatMap(BackupName.init))).peers
    // A trial on a spare machine must not overwrite the hosts that serve.
    if sshOptions.isOn, peers.count > 1, let own = peers.first(where: { $0.name == name }),
      current?.peers.contains(where: { $0.address == own.address }) != true, !OwnHost.isOwn(own.address.host)
    {
      throw CommandError(
        .failure, "this machine lacks the address of \(own); give it that, or restore each host without --ssh")
    }
    return (name, peers)
  }

  private func cautions(_ hosts: BackupHosts, isWhole: Bool, _ later: [Peer]) -> [String] {
    var lines = later.map {
      "\($0.name): is not in the backup; \(!sshOptions.isOn ? "stop kvnode there first" : "would stop kvnode")"
    }
    if hosts.chosen.count > 1 {
      lines.append(
        "The backups are of different runs: values in parts may be incomplete. --from names one run for all.")
    }
    if !isWhole {
      lines.append("Only this host goes back. If the others have copies of its values, use kvctl host replace instead.")
      lines.append("To put the cluster back, add --ssh, or stop kvnode on all hosts before you restore the first.")
    }
    return lines + ["All that was stored there since the backup is lost, and access keys and rules go back too."]
  }

  /// No restored host may meet one that still has the later state.
  private func restore(_ hosts: BackupHosts, stopping later: [Peer]) throws(CommandError) {
    do throws(CommandError) {
      for peer in later where sshOptions.isOn {
        do throws(CommandError) { try hosts.run(.stop, on: peer) } catch {
          guard error.status == .unreachable else { throw error }
          Process.writeError("kvctl: warning: \(error.message); kvnode must not run there with its old disks\n")
        }
      }
      for kind in [BackupStep.Kind.stop, .replace, .start] { try hosts.run(kind) }
    } catch {
      throw CommandError(
        error.status, "\(error.message)\nthe restore is not complete; correct that, and run the same command again")
    }
  }

  private func awaitSettling(_ member: Membership) throws(CommandError) {
    try StandardOutput().write("The hosts run, and compare their copies. They go on if you stop waiting with Ctrl-C.\n")
    do throws(CommandError) { try member.awaitSettling(patience: Self.patience) } catch {
      // Its advice to run the command again would destroy what clients have stored meanwhile.
      throw CommandError(
        error.status, "\(error.message.prefix { $0 != "\n" })\nall files are restored; see kvctl status")
    }
  }
}
