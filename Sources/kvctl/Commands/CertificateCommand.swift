import ArgumentParser
import KVCore
import KVLinux

/// `kvctl cert`.
struct CertificateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cert", abstract: "Manage the TLS certificates of hosts and clients.",
    subcommands: [Add.self, Remove.self, List.self, Renew.self, Init.self, Client.self])

  /// `kvctl cert init`.
  struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a certificate authority, and a certificate for each host in [Peers].",
      discussion: """
        The command writes authority.pem, authority.key, and NAME.pem and NAME.key for each host. Hosts and clients \
        must trust authority.pem; keep authority.key secret. Existing files are kept, so you can run it again after \
        adding a host.
        """)

    @OptionGroup var making: IssuingOptions
    @OptionGroup var names: NamesOption
    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let peers = try configurationOption.load().peers
        guard !peers.isEmpty else {
          throw CommandError(.configuration, "there are no [Peers] to make certificates for")
        }
        let further = try names.names(among: peers)
        try making.issueMissingCertificates(
          by: CertificateFiles.authority, peers.map { ($0.name, HostCertificate.hosts(of: $0, further)) })
      }
    }
  }

  /// `kvctl cert renew`.
  struct Renew: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Renew the certificate of this host, or with --ssh of all hosts, without downtime.",
      discussion: """
        This command requires a cluster that was created by kvctl init. The certificate authority does not change, so \
        clients are not affected. Additional DNS names and addresses are stored in /etc/kvnode/names.
        """)

    @OptionGroup var sshOptions: SSHOptions
    @OptionGroup var names: NamesOption
    @OptionGroup var validity: DaysOption

    @Flag(
      name: .customLong("new-authority"),
      help:
        """
        Also replace the certificate authority and root's access key, for example after they were stolen. Clients \
        then need the new authority.pem.
        """
    )
    var replacesAuthority = false

    @Flag(
      name: .customLong("if-due"),
      help:
        """
        Renew only this host's certificate, and only if half of its lifetime has passed. The package's timer uses \
        this option.
        """
    )
    var isOnlyIfDue = false

    @OptionGroup var ownHost: OwnHostOptions

    func validate() throws {
      guard !isOnlyIfDue || !sshOptions.isOn && !replacesAuthority && names.names.isEmpty else {
        throw ValidationError("--if-due keeps the names and the authority, and works on this host alone")
      }
      guard !replacesAuthority || sshOptions.isOn else {
        throw ValidationError("--new-authority changes all hosts in three steps, so it needs --ssh")
      }
    }

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let directory = try ownHost.directory()
        let lines =
          isOnlyIfDue
          ? [try CertificateRenewal.renewIfDue(directory, isDryRun: ownHost.isDryRun)].compactMap(\.self)
          : try renew(try Membership(directory))
        try StandardOutput().write(lines: lines)
      }
    }

    /// Renews the certificates and returns the lines to print at the end.
    private func renew(_ member: Membership) throws(CommandError) -> [String] {
      let (own, all) = (member.configuration.nodeName, member.peersWithOwnHostFirst)
      guard member.peer(named: own) != nil else {
        throw CommandError(.failure, "\(own) is not in the cluster any more")
      }
      let rollout = Rollout(member, shell: sshOptions.shell)
      let file = try CertificateName.file(member.files[.names], adding: try names.names(among: all))
      // Hosts that are down fetch a later revision.
      let renewal = CertificateRenewal(
        member: member, peers: rollout.usesSSH ? all : [all[0]],
        names: rollout.usesSSH ? file.with(revision: file.revision + 1) : file, days: validity.days)
      let deliveries = (replacesAuthority ? try renewal.stepsToNewAuthority() : renewal.steps).flatMap(\.self)
      let plan = try rollout.check(deliveries)
      if replacesAuthority { try rollout.checkMajority(of: all) }
      guard !ownHost.isDryRun else { return plan }
      try rollout.send(deliveries)
      guard replacesAuthority else {
        let rest = "The other hosts keep their certificates: run this there too, or add --ssh."
        return renewal.peers.count < all.count ? [rest] : rollout.absentHostMessages
      }
      return rollout.absent.map {
        "\($0) is down, and is shut out: once it is back, run kvctl host replace \($0) --ssh."
      }
        + ["Give the clients the new \(member.directory.path(of: .authority))."]
    }
  }

  /// The option that sets how long certificates are valid.
  struct DaysOption: ParsableArguments {
    @Option(help: ArgumentHelp("How many days the certificates are valid.", valueName: "days"))
    var days = HostCertificate.daysDefault

    func validate() throws {
      guard (1...HostCertificate.authorityDays).contains(days) else {
        throw ValidationError("--days is 1 to \(HostCertificate.authorityDays)")
      }
    }
  }

  /// `kvctl cert client`.
  struct Client: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create client certificates, which clients use instead of access keys.",
      discussion: """
        The command writes clients.pem, clients.key, and NAME.pem and NAME.key for each client. Name clients.pem in \
        ClientAuthorities= on every host; keep clients.key secret. Existing files are kept. A certificate has the \
        permissions of the access key with the same name.
        """)

    @OptionGroup var making: IssuingOptions

    @Argument(help: "The name of an access key. May be repeated.", transform: { try parse($0) })
    var names: [String]

    @OptionGroup(visibility: .private) var configurationOption: ConfigurationOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        try making.issueMissingCertificates(by: CertificateFiles.clients, names.map { ($0, []) })
      }
    }

    private static func parse(_ text: String) throws -> String {
      do throws(SettingError) { return try AccessKeyName.parse(text) } catch {
        throw ValidationError("'\(text)': \(error)")
      }
    }
  }

  /// The arguments that set the output directory and the validity of new certificates.
  struct IssuingOptions: ParsableArguments {
    @Argument(help: "The directory for the files; it is created if needed.", completion: .directory)
    var directory: String

    @OptionGroup var validity: DaysOption

    /// Creates the authority and the certificates that do not exist yet.
    func issueMissingCertificates(by authorityName: String, _ owners: [(name: String, hosts: [PeerAddress.Host])])
      throws(CommandError)
    {
      let taken = [CertificateFiles.authority, CertificateFiles.clients]
      if let owner = owners.first(where: { taken.contains($0.name) }) {
        throw CommandError(.failure, "\(owner.name): this name is taken, by an authority's files")
      }
      let files = CertificateFiles(directory: directory)
      try files.makeDirectory()
      let authority = try authority(authorityName, in: files)
      let present = owners.map(\.name).filter(files.has)
      if !present.isEmpty {
        Process.writeError("kvctl: \(directory) has keys already, which stay, for \(present.joined(separator: ", "))\n")
      }
      for owner in owners where !present.contains(owner.name) {
        let pair = try HostCertificate.translatingTLSError { () throws(TLSError) in
          try authority.issue(name: owner.name, hosts: owner.hosts, days: validity.days)
        }
        try files.write(pair, owner.name)
        try StandardOutput().write("\(directory)/\(owner.name).pem\n")
      }
    }

    /// Returns the authority stored in the directory, creating it if necessary.
    private func authority(_ name: String, in files: CertificateFiles) throws(CommandError) -> CertificateAuthority {
      if files.has(name) {
        let pair = try files.read(name)
        return try HostCertificate.translatingTLSError { () throws(TLSError) in try CertificateAuthority(pair) }
      }
      let made = try HostCertificate.translatingTLSError { () throws(TLSError) in
        try CertificateAuthority(name: "kvnode \(name) of \(Process.hostName)", days: HostCertificate.authorityDays)
      }
      try files.write(try HostCertificate.translatingTLSError { () throws(TLSError) in try made.pair }, name)
      try StandardOutput().write("\(directory)/\(name).pem\n")
      return made
    }
  }
}

/// Files with certificates and keys in a directory: `name.pem` and `name.key`.
struct CertificateFiles {
  /// The reserved names of the authorities that sign node certificates and client certificates.
  static let (authority, clients) = ("authority", "clients")
  private static let bytesMax = 1 << 16

  let directory: String

  func makeDirectory() throws(CommandError) {
    try CommandError.wrappingFileError(directory) { () throws(SystemError) in
      _ = try Directory(path: directory, making: true)
    }
  }

  /// Returns whether the private key exists. A certificate without its key is useless.
  func has(_ name: String) -> Bool { (try? File.status(ofPath: "\(directory)/\(name).key")) != .some(nil) }

  func read(_ name: String) throws(CommandError) -> CertificateAuthority.Pair {
    CertificateAuthority.Pair(certificate: try contents("\(name).pem"), key: try contents("\(name).key"))
  }

  /// Writes the certificate and then the key. If this is interrupted, the key is missing, so the next run overwrites
  /// the certificate.
  func write(_ pair: CertificateAuthority.Pair, _ name: String) throws(CommandError) {
    try write(pair.certificate, "\(directory)/\(name).pem", isPrivate: false)
    try write(pair.key, "\(directory)/\(name).key", isPrivate: true)
  }

  private func contents(_ name: String) throws(CommandError) -> [UInt8] {
    let path = "\(directory)/\(name)"
    return try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try File(path: path).contents(bytesMax: Self.bytesMax)
    }
  }

  /// Writes a file under a temporary name and renames it, so that a partial key is never mistaken for a complete one.
  private func write(_ bytes: [UInt8], _ path: String, isPrivate: Bool) throws(CommandError) {
    let newPath = "\(path).new"
    try CommandError.wrappingFileError(path) { () throws(SystemError) in
      _ = try? Process.remove(newPath)
      let file = isPrivate ? try File(newPrivatePath: newPath) : try File(writingPath: newPath)
      try bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      try file.sync()
      try Process.rename(newPath, to: path)
    }
  }
}
