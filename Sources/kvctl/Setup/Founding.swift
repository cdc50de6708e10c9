import KVCore
import KVLinux

/// Builds the bundles for a new cluster from the arguments of `kvctl init` and any files that an earlier run left on
/// this host.
struct Founding {
  /// The cluster that the arguments of `kvctl init` describe.
  struct Options {
    let peers: [Peer]
    let disks: [String]
    let copies: Int?
    let names: [CertificateName]
    let isOpen: Bool
    let requiresTLS: Bool
    let takesBack: Bool

    /// Returns the default number of copies, which applies when `--copies` is not given.
    func defaultCopies(for peers: [Peer], _ current: Configuration) -> Int {
      let diskCount = (try? MountTable())?.disks(matching: disks + current.diskPatterns).count ?? 0
      return SetupSettings.defaultCopies(peers, ownDiskCount: diskCount)
    }
  }

  let own: Peer
  let copies: Int
  /// False if an earlier run has written the same `cluster.conf`.
  let changesList: Bool
  let raisesCopies: Bool
  /// The bundles to deliver. This host's comes first, so that the generated secrets are saved for a second run.
  let deliveries: [Rollout.Delivery]

  init(_ options: Options, in directory: HostDirectory) throws(CommandError) {
    let (found, current) = (try directory.read(), try directory.configuration())
    // Without the cluster identifier, the files were not written by kvctl, and `BundleChecks` refuses to replace them.
    let present = found[.identifier] == nil ? [:] : found
    let cluster = present[.identifier]?.settingLines.first ?? Bundle.newIdentifier()
    let own = try Self.own(among: options.peers, current)
    try Self.checkAgainstEarlierRun(options, present, current, directory)
    var files = options.isOpen ? [:] : try SetupSettings.secrets(completing: present, cluster: cluster)
    if !options.isOpen { files[.names] = try CertificateName.file(present[.names], adding: options.names) }
    files[.accessSettings] =
      present[.accessSettings]
      ?? SetupSettings.accessFileContents(isOpen: options.isOpen, requiresTLS: options.requiresTLS)
    let earlier = present[.list].map(ClusterList.init)
    let isSame = current.peers == options.peers && earlier != nil
    copies =
      options.copies ?? (isSame ? current.cluster.copies : options.defaultCopies(for: options.peers, current))
    let list = ClusterList(peers: options.peers, copies: copies, revision: (earlier?.revision ?? 0) + 1)
    (changesList, raisesCopies) = (
      !isSame || copies != current.cluster.copies, isSame && copies > current.cluster.copies
    )
    files[.list] = !changesList ? present[.list] : (isSame ? earlier?.changing(copies: copies) ?? list : list).bytes
    var bundle = Bundle(purpose: .found, cluster: cluster, host: own.name, files: files)
    bundle.mayReuseOldDisks = options.takesBack
    bundle.settings = try Self.settings(of: bundle, isRepeated: earlier != nil, current, directory)
    let isKeyDue = !options.isOpen && earlier == nil
    let secret = [UInt8](lines: [Token.newText])
    deliveries = options.peers.putting(first: own.name).map { peer in
      (bundle.host, bundle.disks) = (peer.name, peer.weight > 0 ? options.disks : [])
      bundle.files[.pendingAdminToken] = isKeyDue && peer == own ? secret : nil
      return (peer, bundle)
    }
    self.own = own
  }

  private static func own(among peers: [Peer], _ current: Configuration) throws(CommandError) -> Peer {
    let candidates = OwnHost.candidates(among: peers, named: current.nodeName)
    guard candidates.count == 1 else {
      throw CommandError(
        .usage,
        "this host, \(current.nodeName), is not one of \(peers.map(\.name).listed) by its name or address; "
          + "run this on one of them, or set Name= in [Node]")
    }
    return candidates[0]
  }

  /// Fails if the arguments contradict an earlier run of `kvctl init`. A second run completes the first: it may add
  /// disks and copies, and may correct the list of hosts until the hosts have agreed on one.
  private static func checkAgainstEarlierRun(
    _ options: Options, _ present: [HostFile: [UInt8]], _ current: Configuration, _ directory: HostDirectory
  ) throws(CommandError) {
    guard present[.accessSettings] != nil else { return }
    let settings = directory.path(of: .accessSettings)
    let isAgreed = present[.list] != nil && current.layoutHosts != nil
    let difference: String? =
      if options.isOpen != (present[.authority] == nil) {
        options.isOpen ? "it is closed; docs/access.md shows how to change that" : "it is open; --take-over closes it"
      } else if options.requiresTLS, current.tls.required == .no {
        "it does not require TLS; add Required=clients in [TLS] to \(settings) on every host"
      } else if !current.diskPatterns.isEmpty, !options.disks.allSatisfy(current.diskPatterns.contains) {
        "it has other disks; edit Disks= in \(directory.path(of: .hostSettings)) on every host"
      } else if isAgreed, current.peers != options.peers, HostMove.isMove(from: current.peers, to: options.peers) {
        "it has other addresses; if they have changed, run \(HostMove.command(options.peers, among: current.peers))"
      } else if isAgreed, current.peers != options.peers {
        "its hosts are \(current.peers.map(ClusterList.line).joined(separator: " ")); change them with kvctl host"
      } else if isAgreed, let copies = options.copies, copies < current.cluster.copies {
        "it has Replicas=\(current.cluster.copies); edit \(directory.path(of: .list)) on every host"
      } else {
        nil
      }
    if let difference { throw CommandError(.failure, "this host is in a cluster already, and \(difference)") }
  }

  /// Returns the settings that all hosts must share. For a new cluster they come from the generated files alone,
  /// regardless of the rest of this host's configuration.
  private static func settings(
    of bundle: Bundle, isRepeated: Bool, _ current: Configuration, _ directory: HostDirectory
  ) throws(CommandError) -> AgreedSettings {
    guard !isRepeated else { return AgreedSettings(current, digest: SHA256.digest) }
    let files = [
      (HostFile.hostSettings.rawValue, SetupSettings.hostFileContents(bundle, directory)),
      (HostFile.accessSettings.rawValue, bundle.files[.accessSettings] ?? []),
    ]
    do throws(ConfigurationError) {
      let parsed = try Configuration.parse(files: files, hostName: bundle.host, isNode: false)
      return AgreedSettings(parsed.configuration, digest: SHA256.digest)
    } catch {
      throw CommandError(.configuration, "\(error)")
    }
  }
}
