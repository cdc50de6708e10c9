import KVCluster
import KVCore
import KVLinux
import KVStore

/// Plans and applies the changes that a bundle makes on this host. All checks run before the first change, and a second
/// run finds nothing to write.
struct Installation {
  private let bundle: Bundle
  private let directory: HostDirectory
  private let currentFiles: [HostFile: [UInt8]]
  private var filesToWrite: [HostFile: [UInt8]] = [:]
  /// The names and addresses for a new certificate, or nil if the host needs none.
  private var newCertificateHosts: [PeerAddress.Host]?
  private var service = Service.reload
  /// Nil if the host's disks stay as they are.
  private var disks: DiskChecks?

  /// The host's files after the installation.
  private var files: [HostFile: [UInt8]] { currentFiles.merging(filesToWrite) { $1 } }

  private init(_ bundle: Bundle, _ directory: HostDirectory) throws(CommandError) {
    (self.bundle, self.directory, currentFiles) = (bundle, directory, try directory.read())
    guard bundle.purpose != .leave || currentFiles[.identifier] != nil else { return }
    let checks = BundleChecks(bundle: bundle, directory: directory, present: currentFiles)
    try checks.checkHost()
    guard bundle.purpose != .leave else { return }
    try chooseFiles()
    let configuration = try directory.configuration(with: filesToWrite)
    try checks.check(configuration, filesToWrite)
    try chooseCertificate(configuration)
    if bundle.purpose == .catchUp { service = .reloadIfRunning }
    // Settings made for the cluster, such as DataDirectory=, may need a restart, so every run restarts the node until
    // the host has a layout.
    if bundle.purpose.isForNewHost, currentFiles[.list] == nil || configuration.layoutHosts == nil { service = .start }
    if filesToWrite[.hostSettings] != nil { disks = try DiskChecks(bundle, configuration, directory) }
  }

  /// Installs a bundle or, in a dry run, only describes the changes. Returns messages for the user, in which lines that
  /// show a file's contents are indented.
  static func run(_ bundle: Bundle, in directory: HostDirectory, isDryRun: Bool) throws(CommandError) -> [String] {
    let lock = try directory.lock()
    let lines: [String]
    if bundle.purpose == .takeOver {
      lines = try ManuallyConfiguredHost.run(bundle, in: directory, isDryRun: isDryRun)
    } else {
      let installation = try Installation(bundle, directory)
      if !isDryRun { try bundle.purpose == .leave ? installation.leaveCluster() : installation.install() }
      lines =
        installation.summaryLines(isDryRun: isDryRun) + (installation.disks?.nonSharing.map(\.line) ?? [])
        + (isDryRun ? try installation.closedPorts().map(\.line) : [])
    }
    _ = consume lock
    return lines
  }

  /// Decides which files to write. The list of hosts and the certificate names follow the sender, and site certificates
  /// are merged. Unless it is being rekeyed, a host keeps all its other files, so that no bundle restores a revoked
  /// access key.
  private mutating func chooseFiles() throws(CommandError) {
    let isRekeyed = bundle.purpose == .rekey || adoptsSecrets
    for (file, contents) in bundle.files where currentFiles[file] != contents {
      // An authority without its private key is left over from an interrupted run.
      let isUnfinished = file == .authority && currentFiles[.authorityKey] == nil && currentFiles[.list] == nil
      let follows = [.list, .names].contains(file) && contents.revision >= currentFiles[file]?.revision ?? 0
      let isKey = isRekeyed && [.authority, .authorityKey, .rootToken].contains(file)
      if currentFiles[file] == nil || follows || isUnfinished || isKey { filesToWrite[file] = contents }
    }
    if let sites = bundle.files[.sites] {
      filesToWrite[.sites] = SiteCertificateList(currentFiles[.sites]).merging(SiteCertificateList(sites)).bytes
    }
    if isRekeyed, let token = bundle.files[.rootToken], let tokens = currentFiles[.tokens] {
      filesToWrite[.tokens] = SetupSettings.tokens(tokens, withRoot: token.settingLines.first ?? "")
    }
    if bundle.purpose.isForNewHost { try chooseFirstFiles() }
    filesToWrite[.nameSettings] = try SetupSettings.namesFileContents(of: bundle.host, files, directory)
    filesToWrite = filesToWrite.filter { currentFiles[$0] != $1 }
  }

  private mutating func chooseFirstFiles() throws(CommandError) {
    if currentFiles[.identifier] == nil { filesToWrite[.identifier] = [UInt8](lines: [bundle.cluster]) }
    guard let settings = currentFiles[.hostSettings] else {
      return filesToWrite[.hostSettings] = SetupSettings.hostFileContents(bundle, directory)
    }
    let patterns = try directory.configuration().diskPatterns
    let forgotten = bundle.purpose == .found && patterns.isEmpty ? SetupSettings.disks(bundle.disks) : []
    if !forgotten.isEmpty { filesToWrite[.hostSettings] = SettingsEdit.appending(forgotten, in: "Node", to: settings) }
  }

  /// Whether the host adopts the bundle's authority and root's access key, because it rejoins a cluster whose authority
  /// is no older than its own. The host may have been down when the authority was replaced. False if the secrets are
  /// omitted, as in a remote dry run.
  private var adoptsSecrets: Bool {
    guard bundle.purpose == .enter, bundle.files[.authorityKey]?.isEmpty == false, let sent = bundle.files[.authority],
      let later = try? CertificateChain(sent, named: ""),
      let own = try? CertificateChain(currentFiles[.authority] ?? [], named: "")
    else { return false }
    return later.startSeconds >= own.startSeconds
  }

  private mutating func chooseCertificate(_ configuration: Configuration) throws(CommandError) {
    guard configuration.tls.certificateFile == directory.path(of: .certificate),
      configuration.peers.contains(where: { $0.name == bundle.host })
    else {
      guard bundle.purpose == .renew || bundle.purpose == .rekey else { return }
      throw CommandError(
        .failure, "\(bundle.host) does not use \(directory.path(of: .certificate)), so there is nothing to renew")
    }
    let hosts = try HostCertificate.requiredHosts(configuration, files[.names])
    let own = try? CertificateChain(currentFiles[.certificate] ?? [], named: "")
    let fits =
      own.map {
        hosts.allSatisfy($0.hosts.contains) && (bundle.purpose != .enter || $0.isIssued(by: files[.authority]))
      } ?? false
    guard !fits || bundle.purpose == .renew else { return }
    guard files[.authorityKey] != nil else {
      throw CommandError(.failure, "\(directory.path(of: .authorityKey)) is missing; copy it from another host")
    }
    newCertificateHosts = hosts
  }

  private func closedPorts() throws(CommandError) -> [PortProbe] {
    guard bundle.files[.list] != nil, bundle.purpose != .leave else { return [] }
    return try PortProbe.failures(try directory.configuration(with: filesToWrite))
  }

  private func install() throws(CommandError) {
    let configuration = try directory.configuration(with: filesToWrite)
    var changed = filesToWrite
    if let newCertificateHosts {
      changed[.certificate] = try HostCertificate.issue(
        for: configuration, newCertificateHosts, days: bundle.certificateValidityDays, by: files)
    }
    let offer = SharedFilesOffer(of: files)
    if SharedFilesOffer(sealed: currentFiles[.offer] ?? [], files) != offer {
      changed[.offer] = offer.sealed(as: bundle, files)
    }
    if bundle.purpose.isForNewHost { try DiskChecks.chownStoresToNodeUser(configuration) }
    for file in HostFile.allCases {
      if let contents = changed[file] { try directory.write(file, contents) }
    }
    try service.run()
  }

  /// Stops the node and removes the cluster's files. The identifier is removed last, so an interrupted run can be
  /// repeated.
  private func leaveCluster() throws(CommandError) {
    guard currentFiles[.identifier] != nil else { return }
    try Service.stop.run()
    let dataPath = try directory.configuration().dataDirectory
    try CommandError.wrappingFileError(dataPath) { () throws(SystemError) in
      try SettingsCopyFile.remove(fromDataDirectory: dataPath)
    }
    for file in HostFile.allCases.reversed() { try directory.remove(file) }
  }

  private func summaryLines(isDryRun: Bool) -> [String] {
    let host = bundle.host
    guard bundle.purpose != .leave else {
      guard currentFiles[.identifier] != nil else { return ["\(host): has none of the cluster's files"] }
      let paths = HostFile.allCases.filter { currentFiles[$0] != nil }.map(directory.path)
      return [
        "\(host): \(isDryRun ? "would stop kvnode, and remove" : "stopped kvnode, and removed") \(paths.joined(separator: " "))"
      ]
    }
    let files = HostFile.allCases.filter { filesToWrite[$0] != nil || $0 == .certificate && newCertificateHosts != nil }
    var lines: [String] = []
    for (place, group) in [
      (directory.keysDirectory, files.filter { !$0.isDropIn }), (directory.dropIns, files.filter(\.isDropIn)),
    ]
    where !group.isEmpty {
      lines.append(
        "\(host): \(isDryRun ? "would write" : "wrote") in \(place): \(group.map(\.rawValue).joined(separator: " "))")
    }
    if files.isEmpty { lines.append("\(host): has its files already") }
    if let disks, !disks.paths.isEmpty {
      lines.append("\(host): \(Counted(disks.paths.count, "disk")): \(disks.paths.joined(separator: " "))")
      lines += disks.takenBack.map { "\(host): \($0) is \($1) again, with its values" }
    }
    for file in files where isDryRun && file.isDropIn {
      lines += ["  \(directory.path(of: file)):"] + (filesToWrite[file] ?? []).settingLines.map { "    \($0)" }
    }
    return lines
  }
}

extension Configuration {
  /// The hosts in the layout stored in this host's data directory, or nil if the host was never in a cluster.
  var layoutHosts: Set<String>? {
    let found = (try? LayoutFile.readWithDiskID(inDataDirectory: dataDirectory)) ?? nil
    return found?.contents.record.known.map { Set($0.members.map(\.host)) }
  }
}
