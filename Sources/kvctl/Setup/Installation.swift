import KVCluster
import KVCore
import KVLinux
import KVStore

/// What a bundle changes on this host. All checks come before the first change, and a second run finds nothing to write.
struct Installation {
  private let bundle: Bundle
  private let directory: HostDirectory
  private let present: [HostFile: [UInt8]]
  private var written: [HostFile: [UInt8]] = [:]
  /// What a new certificate is for; nil if the host needs none.
  private var certified: [PeerAddress.Host]?
  private var service = Service.reload
  private var diskPaths: [String] = []

  private init(_ bundle: Bundle, _ directory: HostDirectory) throws(CommandError) {
    (self.bundle, self.directory, present) = (bundle, directory, try directory.read())
    guard bundle.purpose != .leave || present[.identifier] != nil else { return }
    let checks = BundleChecks(bundle: bundle, directory: directory, present: present)
    try checks.checkHost()
    guard bundle.purpose != .leave else { return }
    chooseFiles()
    try chooseNameSettings()
    let configuration = try directory.configuration(with: written)
    try checks.check(configuration, written)
    try chooseCertificate(configuration)
    // Settings that were made for the cluster, such as DataDirectory=, may need a restart. It is due until the host has a layout.
    if bundle.purpose.isFirst, present[.list] == nil || configuration.layoutHosts == nil { service = .start }
    if written[.hostSettings] != nil { diskPaths = try checks.disks(of: configuration) }
  }

  /// Carries a bundle out, or only says what that would do. Returns the lines for people; those with a file's contents are indented.
  static func run(_ bundle: Bundle, in directory: HostDirectory, isDryRun: Bool) throws(CommandError) -> [String] {
    let lock = try directory.lock()
    let installation = try Installation(bundle, directory)
    if !isDryRun { try bundle.purpose == .leave ? installation.leave() : installation.install() }
    _ = consume lock
    return installation.lines(isDryRun: isDryRun)
  }

  /// The list and the names follow the sender. Of all other files a host keeps its own: no bundle brings a revoked token back.
  private mutating func chooseFiles() {
    for (file, contents) in bundle.files where present[file] != contents {
      // An authority without its key is left from a run that broke off.
      let isUnfinished = file == .authority && present[.authorityKey] == nil && present[.list] == nil
      let follows = file == .list || file == .names || bundle.purpose == .rekey
      if present[file] == nil || follows || isUnfinished { written[file] = contents }
    }
    if bundle.purpose == .rekey, let token = bundle.files[.rootToken], let tokens = present[.tokens] {
      written[.tokens] = SetupSettings.tokens(tokens, withRoot: token.settingLines.first ?? "")
    }
    guard bundle.purpose.isFirst else { return }
    if present[.identifier] == nil { written[.identifier] = [UInt8](lines: [bundle.cluster]) }
    if present[.hostSettings] == nil { written[.hostSettings] = SetupSettings.host(bundle, directory) }
  }

  /// A host with the page answers only under names that it knows.
  private mutating func chooseNameSettings() throws(CommandError) {
    let names = try CertificateName.list(in: contents(of: .names)).compactMap { $0.allowedHost(of: bundle.host) }
    let settings = SetupSettings.names(names, directory)
    guard !names.isEmpty || present[.nameSettings] != nil, present[.nameSettings] != settings else { return }
    written[.nameSettings] = settings
  }

  private func contents(of file: HostFile) -> [UInt8]? { written[file] ?? present[file] }

  private mutating func chooseCertificate(_ configuration: Configuration) throws(CommandError) {
    guard configuration.tls.certificateFile == directory.path(of: .certificate),
      let own = configuration.peers.first(where: { $0.name == bundle.host })
    else {
      guard bundle.purpose == .renew || bundle.purpose == .rekey else { return }
      throw CommandError(
        .failure, "\(bundle.host) does not use \(directory.path(of: .certificate)), so there is nothing to renew")
    }
    let hosts =
      HostCertificate.hosts(of: own, try CertificateName.list(in: contents(of: .names))) + [.name("localhost")]
    let fits =
      (try? CertificateChain(present[.certificate] ?? [], named: "")).map { hosts.allSatisfy($0.isFor) } ?? false
    guard !fits || bundle.purpose == .renew else { return }
    guard contents(of: .authorityKey) != nil else {
      throw CommandError(.failure, "\(directory.path(of: .authorityKey)) is missing; copy it from another host")
    }
    certified = hosts
  }

  private func install() throws(CommandError) {
    var files = written
    if let certified {
      let authority = CertificateAuthority.Pair(
        certificate: contents(of: .authority) ?? [], key: contents(of: .authorityKey) ?? [])
      files[.certificate] = try HostCertificate.issue(
        name: bundle.host, hosts: certified, days: bundle.days, by: authority)
    }
    for file in HostFile.allCases {
      if let contents = files[file] { try directory.write(file, contents) }
    }
    try service.run()
  }

  /// The identifier goes last: until then the command can be repeated.
  private func leave() throws(CommandError) {
    guard present[.identifier] != nil else { return }
    try Service.stop.run()
    let dataPath = try directory.configuration().dataDirectory
    try CommandError.naming(dataPath) { () throws(SystemError) in
      try SettingsCopyFile.remove(fromDataDirectory: dataPath)
    }
    for file in HostFile.allCases.reversed() { try directory.remove(file) }
  }

  private func lines(isDryRun: Bool) -> [String] {
    let host = bundle.host
    guard bundle.purpose != .leave else {
      guard present[.identifier] != nil else { return ["\(host): has none of the cluster's files"] }
      let paths = HostFile.allCases.filter { present[$0] != nil }.map(directory.path)
      return [
        "\(host): \(isDryRun ? "would stop kvnode, and remove" : "stopped kvnode, and removed") \(paths.joined(separator: " "))"
      ]
    }
    let files = HostFile.allCases.filter { written[$0] != nil || $0 == .certificate && certified != nil }
    var lines: [String] = []
    for (place, group) in [
      (directory.keys, files.filter { !$0.isDropIn }), (directory.dropIns, files.filter(\.isDropIn)),
    ]
    where !group.isEmpty {
      lines.append(
        "\(host): \(isDryRun ? "would write" : "wrote") in \(place): \(group.map(\.rawValue).joined(separator: " "))")
    }
    if files.isEmpty { lines.append("\(host): has its files already") }
    if !diskPaths.isEmpty {
      lines.append("\(host): \(Counted(diskPaths.count, "disk")): \(diskPaths.joined(separator: " "))")
    }
    for file in files where isDryRun && file.isDropIn {
      lines += ["  \(directory.path(of: file)):"] + (written[file] ?? []).settingLines.map { "    \($0)" }
    }
    return lines
  }
}

/// What systemd is asked to do with the node.
enum Service {
  case start, reload, stop

  private static let units = ["kvnode.service", "kvnode.socket", "kvnode-admin.socket"]
  /// A node may drain its connections for 100 seconds, and take 90 to start.
  private static let timeout = Duration.seconds(240)

  private var commands: [[String]] {
    switch self {
    case .start: [["enable", "--quiet"] + Self.units, ["restart", "kvnode.service"]]
    case .reload: [["reload-or-restart", "kvnode.service"]]
    case .stop: [["disable", "--quiet", "--now"] + Self.units]
    }
  }

  func run() throws(CommandError) {
    for words in commands {
      let name = "systemctl \(words[0]) kvnode"
      let child = try CommandError.naming(name) { () throws(SystemError) in
        try ChildProcess(running: ["systemctl"] + words, within: Self.timeout)
      }
      guard child.status != 0 else { continue }
      throw CommandError(.failure, "\(name) failed; journalctl -u kvnode has more: \(child.complaint)")
    }
  }
}

extension Configuration {
  /// The hosts that this host's data directory knows as its cluster; nil if it was never in one.
  var layoutHosts: Set<String>? {
    let found = (try? LayoutFile.found(inDataDirectory: dataDirectory)) ?? nil
    return found?.contents.record.known.map { Set($0.members.map(\.host)) }
  }
}
