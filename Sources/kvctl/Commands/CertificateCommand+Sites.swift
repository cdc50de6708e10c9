import ArgumentParser
import KVCore
import KVHTTP
import KVLinux

extension CertificateCommand {
  /// `kvctl cert add`.
  struct Add: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Add your own certificate, such as certbot's, for clients that request one of its names.",
      discussion: """
        This command requires a cluster that was created by kvctl init. The certificate replaces those whose names it \
        covers. Without arguments, the command acts as certbot's deploy hook, and only renews certificates that were \
        added before. The other hosts fetch the certificate within minutes, or receive it immediately with --ssh.
        """)

    @Argument(help: "The certificate with its chain, in PEM.", completion: .file())
    var certificate: String?

    @Argument(help: "The private key, unless the first file contains it.", completion: .file())
    var key: String?

    @OptionGroup var options: SiteOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let (chain, now) = (try chain(), TLSContext.wallClock())
        // certbot runs its hooks for every certificate on the machine.
        if Process.environment("RENEWED_DOMAINS") != nil,
          !SiteCertificateList(try options.ownHost.directory().read()[.sites]).isRenewed(by: chain)
        {
          let names = PrintableText.escape(Array(chain.domainNames.listed.utf8))
          return try StandardOutput().write(
            "The cluster has no certificate for exactly \(names), so this one is left out.\n")
        }
        guard chain.startSeconds...max(chain.startSeconds, chain.endSeconds) ~= now else {
          let (start, end) = (
            HTTPDate(secondsSince1970: chain.startSeconds), HTTPDate(secondsSince1970: chain.endSeconds)
          )
          throw CommandError(
            .failure, "the certificate is valid from \(start.timestamp) to \(end.timestamp), and not now")
        }
        try options.change { sites throws(CommandError) in
          try sites.add(chain, atSeconds: now)
          return "Clients that ask for \(chain.domainNames.listed) get this certificate, and must trust its authority."
        }
      }
    }

    private func chain() throws(CommandError) -> CertificateChain {
      let ofCertbot = Process.environment("RENEWED_LINEAGE").map { ["\($0)/fullchain.pem", "\($0)/privkey.pem"] }
      guard let paths = certificate.map({ [$0] + [key].compactMap(\.self) }) ?? ofCertbot else {
        throw CommandError(.usage, "name the certificate's file and its key's; certbot does that in RENEWED_LINEAGE")
      }
      var contents: [UInt8] = []
      for path in paths {
        contents += try CommandError.wrappingFileError(path) { () throws(SystemError) in
          try File.input(named: path, bytesMax: 64 << 10)
        }
        contents += "\n".utf8
      }
      let chain = try HostCertificate.chain(contents, named: paths.listed)
      try HostCertificate.translatingTLSError { () throws(TLSError) in try chain.checkKey() }
      return chain
    }
  }

  /// `kvctl cert remove`.
  struct Remove: ParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Remove a certificate that kvctl cert add has added.")

    @Argument(
      help: ArgumentHelp(
        "A DNS name in the certificate. If several certificates have that name, give more names.", valueName: "name"))
    var names: [String]

    @OptionGroup var options: SiteOptions

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        try options.change { sites throws(CommandError) in
          try sites.remove(names.map { $0.lowercased() }, atSeconds: TLSContext.wallClock())
          return "Its clients get the hosts' own certificates."
        }
      }
    }
  }

  /// `kvctl cert list`.
  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "List the authority, this host's certificate and those that kvctl cert add has added.")

    @OptionGroup var configurationOption: ConfigurationOption
    @OptionGroup var json: JSONOption
    @OptionGroup(visibility: .private) var progress: ProgressOption

    func run() throws {
      try exitingOnError { () throws(CommandError) in
        let files = try Membership(try HostDirectory(configurationOption)).files
        var all: [(kind: String, chain: CertificateChain)] = []
        for (kind, file) in [("authority", HostFile.authority), ("host", .certificate)] {
          if let contents = files[file] {
            all.append((kind, try HostCertificate.chain(contents, named: file.rawValue)))
          }
        }
        all += SiteCertificateList(files[.sites]).certificates.map { ("public", $0) }
        try StandardOutput().write(json.isOn ? Self.json(all) : Self.table(all))
      }
    }

    private static func table(_ all: [(kind: String, chain: CertificateChain)]) -> String {
      let rows = all.map { kind, chain in
        let names = PrintableText.escape(Array(chain.hosts.map { "\($0)" }.joined(separator: " ").utf8))
        return [kind, time(chain.startSeconds), time(chain.endSeconds), names.isEmpty ? "-" : names]
      }
      return TableText.text([["KIND", "FROM", "UNTIL", "NAMES"]] + rows)
    }

    private static func json(_ all: [(kind: String, chain: CertificateChain)]) -> String {
      var object = JSONObject()
      object.add(
        "certificates",
        all.map { kind, chain in
          var entry = JSONObject()
          entry.add("kind", kind)
          entry.add("from", time(chain.startSeconds))
          entry.add("until", time(chain.endSeconds))
          entry.add("names", chain.hosts.map { "\($0)" })
          return entry
        })
      return "\(object)\n"
    }

    private static func time(_ seconds: Int) -> String { HTTPDate(secondsSince1970: seconds).timestamp }
  }

  /// The options of `kvctl cert add` and `kvctl cert remove`.
  struct SiteOptions: ParsableArguments {
    @OptionGroup var sshOptions: SSHOptions
    @OptionGroup var ownHost: OwnHostOptions

    /// Edits the list of added certificates and delivers it to the hosts. `edit` returns a sentence that describes the
    /// effect on clients.
    fileprivate func change(_ edit: (inout SiteCertificateList) throws(CommandError) -> String) throws(CommandError) {
      let member = try Membership(try ownHost.directory())
      guard member.files[.certificate] != nil else {
        throw CommandError(.failure, "this cluster is open, and has no TLS; kvctl init --take-over closes it")
      }
      var sites = SiteCertificateList(member.files[.sites])
      let meaning = try edit(&sites)
      let rollout = Rollout(member, shell: sshOptions.shell)
      let peers = member.peersWithOwnHostFirst.prefix(rollout.usesSSH ? .max : 1)
      let deliveries = peers.map { member.delivery(.update, to: $0, [.sites: sites.bytes]) }
      _ = try rollout.check(deliveries)
      if !ownHost.isDryRun { try rollout.send(deliveries) }
      let rest =
        peers.count < member.configuration.peers.count ? ["The other hosts fetch the change within minutes."] : []
      try StandardOutput().write(
        lines: [(ownHost.isDryRun ? "Without --dry-run: " : "") + meaning] + rest + rollout.absentHostMessages)
    }
  }
}
