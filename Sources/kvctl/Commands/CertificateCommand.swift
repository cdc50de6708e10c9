import ArgumentParser
import KVCore
import KVLinux

/// `kvctl cert`.
struct CertificateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cert", abstract: "Create or renew certificates for hosts or clients.",
    subcommands: [Init.self, Renew.self, Client.self])

  /// `kvctl cert init`.
  struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a certificate authority, and a certificate for each host in [Peers].",
      discussion: """
        It writes authority.pem, authority.key, and NAME.pem and NAME.key for each host. Hosts and clients must trust \
        authority.pem; keep authority.key secret. Existing files are kept, so you can run it again after adding a \
        host.
        """)

    @OptionGroup var making: MakingOptions
    @OptionGroup var names: NamesOption
    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try ending { () throws(CommandError) in
        let peers = try configurationOption.load().peers
        guard !peers.isEmpty else {
          throw CommandError(.configuration, "there are no [Peers] to make certificates for")
        }
        let further = try names.names(among: peers)
        try making.make(by: PairFiles.authority, peers.map { ($0.name, HostCertificate.hosts(of: $0, further)) })
      }
    }
  }

  /// `kvctl cert renew`.
  struct Renew: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Give this host a new certificate while it serves, and with --ssh all hosts.",
      discussion: """
        It is for a cluster that kvctl init has made. The authority stays the same, so clients notice nothing. Further \
        names are kept in /etc/kvnode/names.
        """)

    @OptionGroup var sshOptions: SSHOptions
    @OptionGroup var names: NamesOption
    @OptionGroup var validity: DaysOption

    @Flag(
      name: .customLong("new-authority"),
      help: "Also replace the authority and root's token, as after a theft. Clients then need the new authority.pem.")
    var replacesAuthority = false

    @OptionGroup var ownHost: OwnHostOptions

    func validate() throws {
      guard !replacesAuthority || sshOptions.user != nil else {
        throw ValidationError("--new-authority changes all hosts in three steps, so it needs --ssh")
      }
    }

    func run() throws {
      try ending { () throws(CommandError) in
        let member = try Membership(try ownHost.directory())
        let (own, all) = (member.configuration.nodeName, member.configuration.peers)
        guard member.peer(named: own) != nil else {
          throw CommandError(.failure, "\(own) is not in the cluster any more")
        }
        let renewal = Renewal(
          member: member, peers: all.filter { $0.name == own || sshOptions.user != nil },
          names: try CertificateName.file(member.files[.names], adding: try names.names(among: all)),
          days: validity.days)
        let steps = replacesAuthority ? try renewal.stepsToNewAuthority() : renewal.steps
        let rollout = Rollout(directory: member.directory, ownName: own, user: sshOptions.user)
        let plan = try rollout.check(steps.flatMap(\.self))
        let output = try StandardOutput()
        guard !ownHost.isDryRun else { return try output.write(lines: plan) }
        try rollout.send(steps.flatMap(\.self))
        if replacesAuthority {
          try output.write("Give the clients the new \(member.directory.path(of: .authority)).\n")
        }
        guard renewal.peers.count < all.count else { return }
        try output.write("The other hosts keep their certificates: run this there too, or add --ssh.\n")
      }
    }
  }

  /// How long certificates are valid.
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
      abstract: "Create client certificates, which clients use instead of tokens.",
      discussion: """
        It writes clients.pem, clients.key, and NAME.pem and NAME.key for each client. Name clients.pem in \
        ClientAuthorities= on every host; keep clients.key secret. Existing files are kept. A certificate has the \
        permissions of the token with the same name.
        """)

    @OptionGroup var making: MakingOptions

    @Argument(help: "The name of a token. May be repeated.", transform: { try parse($0) })
    var names: [String]

    @OptionGroup(visibility: .private) var configurationOption: ConfigurationOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try ending { () throws(CommandError) in try making.make(by: PairFiles.clients, names.map { ($0, []) }) }
    }

    private static func parse(_ text: String) throws -> String {
      do throws(SettingError) { return try NodeName.parse(text) } catch {
        throw ValidationError("'\(text)': \(error)")
      }
    }
  }

  /// Where certificates are made, and for how long.
  struct MakingOptions: ParsableArguments {
    @Argument(help: "The directory for the files; it is created if needed.", completion: .directory)
    var directory: String

    @OptionGroup var validity: DaysOption

    /// Makes what is not there yet.
    func make(by authorityName: String, _ owners: [(name: String, hosts: [PeerAddress.Host])]) throws(CommandError) {
      let taken = [PairFiles.authority, PairFiles.clients]
      if let owner = owners.first(where: { taken.contains($0.name) }) {
        throw CommandError(.failure, "\(owner.name): this name is taken, by an authority's files")
      }
      let files = PairFiles(directory: directory)
      try files.makeDirectory()
      let authority = try authority(authorityName, in: files)
      let present = owners.map(\.name).filter(files.has)
      if !present.isEmpty {
        Process.writeError("kvctl: \(directory) has keys already, which stay, for \(present.joined(separator: ", "))\n")
      }
      for owner in owners where !present.contains(owner.name) {
        let pair = try HostCertificate.making { () throws(TLSError) in
          try authority.issue(name: owner.name, hosts: owner.hosts, days: validity.days)
        }
        try files.write(pair, owner.name)
        try StandardOutput().write("\(directory)/\(owner.name).pem\n")
      }
    }

    /// The one in the directory, or a new one.
    private func authority(_ name: String, in files: PairFiles) throws(CommandError) -> CertificateAuthority {
      if files.has(name) {
        let pair = try files.read(name)
        return try HostCertificate.making { () throws(TLSError) in try CertificateAuthority(pair) }
      }
      let made = try HostCertificate.making { () throws(TLSError) in
        try CertificateAuthority(name: "kvnode \(name) of \(Process.hostName)", days: HostCertificate.authorityDays)
      }
      try files.write(try HostCertificate.making { () throws(TLSError) in try made.pair }, name)
      try StandardOutput().write("\(directory)/\(name).pem\n")
      return made
    }
  }
}

/// Files with certificates and keys in a directory: `name.pem` and `name.key`.
struct PairFiles {
  /// The names that are taken: of the authorities that vouch for nodes, and for clients.
  static let (authority, clients) = ("authority", "clients")
  private static let bytesMax = 1 << 16

  let directory: String

  func makeDirectory() throws(CommandError) {
    try CommandError.naming(directory) { () throws(SystemError) in
      _ = try Directory(path: directory, making: true)
    }
  }

  /// Whether the key is there: without it the certificate is of no use.
  func has(_ name: String) -> Bool { (try? File.status(ofPath: "\(directory)/\(name).key")) != .some(nil) }

  func read(_ name: String) throws(CommandError) -> CertificateAuthority.Pair {
    CertificateAuthority.Pair(certificate: try contents("\(name).pem"), key: try contents("\(name).key"))
  }

  /// The certificate first: what is there when this breaks off is written over by the next run.
  func write(_ pair: CertificateAuthority.Pair, _ name: String) throws(CommandError) {
    try write(pair.certificate, "\(directory)/\(name).pem", isPrivate: false)
    try write(pair.key, "\(directory)/\(name).key", isPrivate: true)
  }

  private func contents(_ name: String) throws(CommandError) -> [UInt8] {
    let path = "\(directory)/\(name)"
    return try CommandError.naming(path) { () throws(SystemError) in
      try File(path: path).contents(bytesMax: Self.bytesMax)
    }
  }

  /// First under another name: half a key would count as one.
  private func write(_ bytes: [UInt8], _ path: String, isPrivate: Bool) throws(CommandError) {
    let newPath = "\(path).new"
    try CommandError.naming(path) { () throws(SystemError) in
      _ = try? Process.remove(newPath)
      let file = isPrivate ? try File(newPrivatePath: newPath) : try File(writingPath: newPath)
      try bytes.withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
      try file.sync()
      try Process.rename(newPath, to: path)
    }
  }
}
