import ArgumentParser
import KVCore
import KVLinux

/// `kvctl init`.
struct InitCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "init", abstract: "Create a cluster with three copies, TLS and access keys.",
    discussion: """
      Run this command as root on one of the hosts, after installing the packages on all of them. Traffic between the \
      hosts is encrypted, and clients need an access key. Without --ssh, the command writes a bundle for each other \
      host, which you install there with kvctl join. It is safe to run the command again.
      """)

  @Argument(help: ArgumentHelp("A host, such as node1=192.0.2.11.", valueName: "name=address"))
  var hosts: [String] = []

  @OptionGroup var disks: DisksOption
  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var copies: CopiesOption
  @OptionGroup var names: NamesOption

  @Flag(name: .customLong("require-tls"), help: "Refuse clients that do not use TLS.")
  var requiresTLS = false

  @Flag(
    name: .customLong("open"), help: "Use no access keys and no TLS: any machine that can reach a host has full access."
  )
  var isOpen = false

  @Flag(
    name: .customLong("take-back"),
    help: "Reuse the disks of an earlier cluster of these hosts, with its values and access keys.")
  var takesBack = false

  @Flag(
    name: .customLong("take-over"),
    help: "Take over a running cluster that was set up by hand. Its access keys remain valid.")
  var takesOver = false

  @Option(
    help: ArgumentHelp(
      "With --take-over: keep the certificate authority that kvctl cert init created in this directory.",
      valueName: "directory"),
    completion: .directory)
  var authority: String?

  @Flag(help: "With --take-over: do not ask for confirmation.")
  var yes = false

  @OptionGroup var ownHost: OwnHostOptions

  func validate() throws {
    guard takesOver || !hosts.isEmpty else { throw ValidationError("name the hosts, each as NAME=ADDRESS") }
    guard authority == nil || takesOver && !isOpen else {
      throw ValidationError("--authority goes with --take-over, and not with --open")
    }
    guard !takesOver || !requiresTLS && !takesBack else {
      throw ValidationError(
        "--take-over keeps Required= and the cluster's values, so it takes neither --require-tls nor --take-back")
    }
    guard !isOpen || !requiresTLS && names.names.isEmpty else {
      throw ValidationError("--open makes no certificates, so it cannot be combined with --require-tls or --name")
    }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let (options, directory) = (try foundingOptions(), try ownHost.directory())
      try takesOver ? takeOver(options, directory) : createCluster(options, directory)
    }
  }

  private func createCluster(_ options: Founding.Options, _ directory: HostDirectory) throws(CommandError) {
    try checkNotManuallyConfigured(options, directory)
    let founding = try Founding(options, in: directory)
    let rollout = Rollout(directory: directory, ownName: founding.own.name, shell: sshOptions.shell)
    if !rollout.usesSSH, !founding.changesList {
      rollout.alreadyJoinedHosts = try Membership(directory).report().joinedHosts
    }
    let steps = try rollout.check(founding.deliveries, showsContents: true)
    let output = try StandardOutput()
    try output.write(lines: summary(options, copies: founding.copies))
    guard !ownHost.isDryRun else { return try output.write(lines: steps) }
    try rollout.send(founding.deliveries)
    guard rollout.usesSSH || rollout.alreadyJoinedHosts.union([founding.own.name]).count == options.peers.count else {
      return try output.write(
        "Then run this command here again, to try the cluster\(isOpen ? "" : " and get its first key").\n")
    }
    try FirstUse(member: try Membership(directory), movesValues: founding.raisesCopies).run()
  }

  /// Throws if this host already has these peers in a hand-written configuration. The error shows the `--take-over`
  /// command to run instead.
  private func checkNotManuallyConfigured(_ options: Founding.Options, _ directory: HostDirectory) throws(CommandError)
  {
    guard try directory.read()[.identifier] == nil, try directory.configuration().peers == options.peers, !requiresTLS,
      !takesBack
    else { return }
    let ssh = sshOptions.isOn ? [] : ["--ssh"]
    let command = ["kvctl", "init", "--take-over"] + CommandLine.arguments.drop { $0 != "init" }.dropFirst() + ssh
    throw CommandError(
      .failure,
      "these hosts are a cluster already, which was set up by hand; to keep its values, run \(command.commandLine)")
  }

  private func takeOver(_ options: Founding.Options, _ directory: HostDirectory) throws(CommandError) {
    let pair = try authority.map { path throws(CommandError) in
      try CertificateFiles(directory: path).read(CertificateFiles.authority)
    }
    if let pair {
      _ = try HostCertificate.translatingTLSError { () throws(TLSError) in try CertificateAuthority(pair) }
    }
    let takeOver = try TakeOver(options, authority: pair, in: directory)
    guard sshOptions.isOn || takeOver.steps[0].count == 1 else {
      throw CommandError(.usage, "--take-over changes all hosts in several steps, so it needs --ssh")
    }
    let rollout = Rollout(directory: directory, ownName: takeOver.ownName, shell: sshOptions.shell)
    try StandardOutput().write(lines: takeOver.consequences + (try rollout.check(takeOver.steps[0])))
    guard !ownHost.isDryRun else { return }
    if !yes { try Confirmation.askAboutPlan() }
    try rollout.send(takeOver.steps.flatMap(\.self))
    try FirstUse(member: try Membership(directory), isNew: false, movesValues: takeOver.movesValues).run()
  }

  private func foundingOptions() throws(CommandError) -> Founding.Options {
    let peers = try hosts.map(ClusterList.peer(parsing:))
    for (index, peer) in peers.enumerated() {
      guard let other = peers[..<index].first(where: { $0.name == peer.name || $0.address == peer.address }) else {
        continue
      }
      throw CommandError(.usage, "\(other) and \(peer): each host needs a name and an address of its own")
    }
    return Founding.Options(
      peers: peers, disks: disks.patterns ?? [], copies: copies.count, names: try names.names(among: peers),
      isOpen: isOpen, requiresTLS: requiresTLS, takesBack: takesBack)
  }

  private func summary(_ options: Founding.Options, copies: Int) -> [String] {
    let access =
      isOpen
      ? "open to all, without TLS"
      : "access keys required, TLS between hosts\(requiresTLS ? " and for clients" : "")"
    return ["\(Counted(options.peers.count, "host")), \(Counted(copies, "copy", "copies")) of each value, \(access)."]
      + [SetupSettings.redundancyWarning(copies: copies, options.peers)].compactMap(\.self)
  }
}
