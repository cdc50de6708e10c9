import ArgumentParser
import KVCore
import KVLinux

/// The options of commands that change the files of this host.
struct OwnHostOptions: ParsableArguments {
  @Flag(name: .customLong("dry-run"), help: "Show what would be written, and change nothing.")
  var isDryRun = false

  @OptionGroup var configurationOption: ConfigurationOption
  @OptionGroup(visibility: .private) var nodeOption: NodeOption
  @OptionGroup(visibility: .private) var progress: ProgressOption

  func validate() throws {
    guard nodeOption.nodes.isEmpty else {
      throw ValidationError("this is run on a host of the cluster: it does not take --node")
    }
  }

  func directory() throws(CommandError) -> HostDirectory { try HostDirectory(configurationOption) }
}

/// The options that select ssh for delivering files to the other hosts.
struct SSHOptions: ParsableArguments {
  @Flag(help: "Reach the other hosts with ssh: as root, or as the user that ssh's configuration names, with sudo.")
  var ssh = false

  @Option(
    name: .customLong("ssh-user"),
    help: ArgumentHelp("Like --ssh, but log in as this user, who may use sudo.", valueName: "user"))
  var otherUser: String?

  var isOn: Bool { ssh || otherUser != nil }

  /// A new remote shell, or nil if ssh is not used.
  var shell: RemoteShell? { isOn ? RemoteShell(user: otherUser) : nil }

  func validate() throws {
    guard let otherUser, otherUser.hasPrefix("-") || (try? NodeName.parse(otherUser)) == nil else { return }
    throw ValidationError("--ssh-user: expected a name of letters, digits, '.', '_' or '-'")
  }
}

/// The option that names a new host's disks.
struct DisksOption: ParsableArguments {
  @Option(
    name: .customLong("disks"),
    help: ArgumentHelp(
      "Store the values on the file systems at these mount points, such as '/mnt/disk*'; '' for none. May be repeated.",
      valueName: "pattern"))
  var texts: [String] = []

  /// The mount point patterns, or nil if the option is not given.
  var patterns: [String]? { texts.isEmpty ? nil : texts.flatMap { $0.split(separator: " ").map(String.init) } }

  func validate() throws {
    guard
      (patterns ?? []).allSatisfy({
        $0.hasPrefix("/") && !$0.hasSuffix("/") && DiskSettings.hasOnlyAllowedCharacters($0)
      })
    else {
      throw ValidationError(
        "--disks: expected mount points such as /mnt/disk1 or '/mnt/disk*', without a slash at the end")
    }
  }
}

/// The option that sets the number of copies of each value.
struct CopiesOption: ParsableArguments {
  @Option(
    name: .customLong("copies"), help: ArgumentHelp("The number of copies of each value, 1 to 7.", valueName: "count"))
  var count: Int?

  func validate() throws {
    guard (1...7).contains(count ?? 1) else { throw ValidationError("--copies is 1 to 7") }
  }
}

/// The option that adds DNS names or addresses to certificates.
struct NamesOption: ParsableArguments {
  @Option(
    name: .customLong("name"),
    help: ArgumentHelp(
      """
      An additional DNS name or IP address for the certificates of all hosts; HOST=NAME applies to one host. May be \
      repeated.
      """,
      valueName: "name"),
    transform: { try CertificateName(parsing: $0) })
  var names: [CertificateName] = []

  /// Returns the names. Throws if one is assigned to a host that is not among `peers`.
  func names(among peers: [Peer]) throws(CommandError) -> [CertificateName] {
    for case let owner? in names.map(\.owner) where !peers.contains(where: { $0.name == owner }) {
      throw CommandError(.usage, "--name: \(owner) is not one of the hosts")
    }
    return names
  }
}

/// The options of `kvctl host`.
struct ChangeOptions: ParsableArguments {
  @OptionGroup var sshOptions: SSHOptions
  @OptionGroup var copies: CopiesOption

  @Flag(help: "Do not ask for confirmation.")
  var yes = false

  @Flag(name: .customLong("no-wait"), help: "Do not wait until the values have moved.")
  var skipsWait = false

  @OptionGroup var ownHost: OwnHostOptions

  var isDryRun: Bool { ownHost.isDryRun }

  /// Returns a new change, in which the caller must still set the hosts to add or remove.
  func change() throws(CommandError) -> HostChange {
    let member = try Membership(try ownHost.directory())
    return HostChange(member: member, rollout: Rollout(member, shell: sshOptions.shell), copies: copies.count)
  }

  /// Throws unless the user confirms the plan or has given `--yes`.
  func confirm() throws(CommandError) {
    if !yes { try Confirmation.askAboutPlan() }
  }
}
