import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// `kvctl restore`.
struct RestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore", abstract: "Restore this host, or with --ssh all hosts, from a backup.",
    discussion: """
      Run this command as root. A new machine needs the packages, mounted disks, and either the old address or \
      --address. The command checks the backup, shows its plan and asks for confirmation. It then stops kvnode, \
      replaces all values and /etc/kvnode*, and starts kvnode. Everything stored since the backup is lost. If the \
      command is interrupted, run it again. To restore single values, see kvctl undelete and kvctl undo.
      """)
  private static let lostAttributesWarning =
    "Where attributes are lost, deleted keys come back as empty values, and values lose their checksums, headers, "
    + "version ids and locks."
  private static let settlingTimeout = Duration.seconds(30 * 60)

  @OptionGroup var choice: BackupChoice

  @Option(
    help: ArgumentHelp(
      "The host to restore on this machine (default: the host with its name or address).", valueName: "name"))
  var host: String?

  @Option(
    name: .customLong("address"),
    help: ArgumentHelp("A host's new address, such as node1=192.0.2.21. May be repeated.", valueName: "name=address"))
  var addresses: [String] = []

  @Flag(
    name: .customLong("without-attributes"),
    help: "Restore a backup that has lost its extended attributes, onto empty disks. The plan says what is lost.")
  var acceptsLostAttributes = false

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var ownHost: OwnHostOptions

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (place, directory) = (try choice.place(), try ownHost.directory())
      // An unreadable configuration is tolerated, because it is one reason for a restore.
      let (current, moved) = (try? directory.configuration(), try addresses.map(ClusterList.peer(parsing:)))
      let (own, peers) = try findHost(current, moved: moved)
      let step = BackupStep(
        kind: .plan, host: own, place: place, name: choice.name, addresses: moved,
        acceptsLostAttributes: acceptsLostAttributes)
      let hosts = BackupHosts(
        directory, step, peers: peers, shell: sshOptions.shell, showsProgress: !ownHost.progress.isOff)
      let isWhole = hosts.count >= peers.count
      let later = (current?.peers ?? []).filter { peer in
        isWhole && peer.name != own && !peers.contains { $0.name == peer.name }
      }
      do throws(CommandError) {
        try hosts.logIn()
        try hosts.run(.plan)
      } catch {
        throw CommandError(error.status, "\(error.message)\nnothing was changed", cause: error.cause)
      }
      try StandardOutput().write(
        lines: nonLocalAddressWarnings(of: own, among: peers) + restoreWarnings(hosts, isWhole: isWhole, later))
      guard !ownHost.isDryRun else { return }
      if !yes { try Confirmation.askAboutPlan() }
      try restore(hosts, stopping: later, .current(on: own))
      if isWhole, let member = try? Membership(directory) { try awaitSettling(member) }
      try StandardOutput().write(
        "Restored \(Counted(hosts.count, "host")). Next, run kvctl status, and kvctl check on each host.\n")
    }
  }

  /// Returns this machine's name in the backup, and the hosts of its cluster with the addresses that they will have.
  private func findHost(_ current: Configuration?, moved: [Peer]) throws(CommandError) -> (String, [Peer]) {
    let (place, archives) = (try choice.place(), try choice.archives(of: host))
    let latest = archives.values.max { $0.complete.reversed().lexicographicallyPrecedes($1.complete.reversed()) }
    var name = host ?? current?.nodeName ?? Process.hostName
    if archives[name] == nil, let latest {
      let listed = try latest.manifest(of: try latest.choose(nil)).peers
      let found = OwnHost.candidates(among: moved + listed.filter { !moved.map(\.name).contains($0.name) }, named: name)
      if found.count == 1 { name = found[0].name }
    }
    guard let archive = archives[name] else {
      throw CommandError(
        .failure, "\(place) has no backup of \(name), but of \(archives.keys.sorted().listed); choose one with --host")
    }
    let peers = try HostMove(moved, among: try archive.manifest(of: try archive.choose(choice.name)).peers).peers
    // A trial restore on a spare machine must not overwrite the hosts in production.
    if sshOptions.isOn, peers.count > 1, let own = peers.first(where: { $0.name == name }),
      current?.peers.contains(where: { $0.address == own.address }) != true, !OwnHost.isOwn(own.address.host)
    {
      throw CommandError(
        .failure,
        "this machine lacks the address of \(own); give it that, name its own with --address, or restore each host without --ssh"
      )
    }
    return (name, peers)
  }

  private func nonLocalAddressWarnings(of own: String, among peers: [Peer]) -> [String] {
    peers.filter { $0.name == own && !OwnHost.isOwn($0.address.host) }.map {
      "This machine does not have the address of \($0). Unless that is forwarded to it, name its own with --address."
    }
  }

  private func restoreWarnings(_ hosts: BackupHosts, isWhole: Bool, _ later: [Peer]) -> [String] {
    var lines = later.map {
      "\($0.name): is not in the backup; \(!sshOptions.isOn ? "stop kvnode there first" : "would stop kvnode")"
    }
    if Set(hosts.findings.chosen.values).count > 1 {
      lines.append(
        "The backups are of different runs: values in parts may be incomplete. --from names one run for all.")
    }
    if !isWhole {
      lines.append("Only this host goes back. If the others have copies of its values, use kvctl host replace instead.")
      lines.append("To put the cluster back, add --ssh, or stop kvnode on all hosts before you restore the first.")
    }
    if acceptsLostAttributes { lines.append(Self.lostAttributesWarning) }
    lines.append("A second site may have the later writes. It pauses; see kvctl status there before you continue it.")
    return lines + ["All that was stored there since the backup is lost, and access keys and rules go back too."]
  }

  /// Stops all hosts, replaces their data, and starts them. All stop first, because a restored host must never contact
  /// a host that still has the later state.
  private func restore(_ hosts: BackupHosts, stopping later: [Peer], _ command: UnfinishedCommand) throws(CommandError)
  {
    do throws(CommandError) {
      for peer in later where sshOptions.isOn {
        do throws(CommandError) { try hosts.run(.stop, on: peer) } catch {
          guard error.status == .unreachable else { throw error }
          Process.writeError("kvctl: warning: \(error.message); kvnode must not run there with its old disks\n")
        }
      }
      try hosts.run(.stop) { $0.command = command }
      for kind in [BackupStep.Kind.replace, .start] { try hosts.run(kind) }
    } catch {
      throw CommandError(
        error.status, "\(error.message)\nthe restore is not complete; correct that, and run the same command again")
    }
  }

  private func awaitSettling(_ member: Membership) throws(CommandError) {
    try StandardOutput().write("The hosts run, and compare their copies. They go on if you stop waiting with Ctrl-C.\n")
    do throws(CommandError) { try member.awaitRebalancing(patience: Self.settlingTimeout) } catch {
      // Drop the error's advice to run the command again, which would destroy whatever clients have stored meanwhile.
      throw CommandError(error.status, "\(error.line)\nall files are restored; see kvctl status")
    }
  }
}
