import KVCore
import KVLinux

/// Applies the steps of a `TakeOver` to the files of a host that was configured by hand. A setting that moves to
/// another file is left in its old file as a comment.
struct ManuallyConfiguredHost {
  private static let takeOverCommentPrefix = "Taken over by kvctl init: "
  /// The name of a transitional copy of the `Secret=` file, which also accepts unsigned requests from hosts that have
  /// already dropped the secret.
  private static let transitionalSecretName = "secret.ending"

  private let bundle: Bundle
  private let directory: HostDirectory
  private let isDryRun: Bool
  private let currentFiles: [HostFile: [UInt8]]
  private let currentConfigurationFiles: [String: [UInt8]]
  /// The planned contents of the files in `/etc/kvnode`.
  private var files: [HostFile: [UInt8]]
  /// The planned contents of the configuration files, by path.
  private var plannedConfigurationFiles: [String: [UInt8]]
  private var transitionalSecret: [UInt8]?
  private var notes: [String] = []
  private var nonSharingDisks: [NonSharingDisk] = []

  /// Performs the bundle's step, and returns messages for the user. A dry run performs all steps, in memory only.
  static func run(_ bundle: Bundle, in directory: HostDirectory, isDryRun: Bool) throws(CommandError) -> [String] {
    var host = try ManuallyConfiguredHost(bundle, directory, isDryRun: isDryRun)
    let all = [.trust] + (bundle.files[.authority] == nil ? [] : TakeOver.Step.closing) + [.addDisks]
    for step in isDryRun ? all : [bundle.step].compactMap(\.self) { try host.perform(step) }
    let changed = host.changedFiles.map(directory.path) + host.changedConfigurationPaths
    if !isDryRun { try host.install() }
    let what =
      changed.isEmpty
      ? "has its files already" : "\(isDryRun ? "would write" : "wrote") \(changed.joined(separator: " "))"
    return (host.notes + [what]).map { "\(bundle.host): \($0)" } + host.nonSharingDisks.map(\.line)
  }

  private init(_ bundle: Bundle, _ directory: HostDirectory, isDryRun: Bool) throws(CommandError) {
    (self.bundle, self.directory, self.isDryRun) = (bundle, directory, isDryRun)
    (currentFiles, currentConfigurationFiles) = (
      try directory.read().filter { !$0.key.isDropIn }, try directory.readConfigurationFiles()
    )
    (files, plannedConfigurationFiles) = (currentFiles, currentConfigurationFiles)
    try check(try directory.configuration(of: plannedConfigurationFiles))
  }

  private func check(_ current: Configuration) throws(CommandError) {
    func require(_ isSo: Bool, _ otherwise: String) throws(CommandError) {
      if !isSo { throw CommandError(.failure, otherwise) }
    }
    let list = ClusterList(bundle.files[.list] ?? [])
    let listed = try list.peers()
    let identifier = currentFiles[.identifier]?.settingLines ?? [bundle.cluster]
    try require(
      identifier == [bundle.cluster], "another host has begun to take this one over, or has made it; run this there")
    try require(current.nodeName == bundle.host, "this host is \(current.nodeName), not \(bundle.host)")
    // The last step raises the number of copies with a later revision of the list.
    let isLater =
      currentFiles[.identifier] != nil
      && list.revision > plannedConfigurationFiles[directory.path(of: .list)]?.revision ?? .max
    try require(
      (current.peers == listed || current.peers.isEmpty && listed.count == 1)
        && (isLater || list.agrees(with: current.cluster)),
      "this host has another [Peers], Replicas= or Placement=; make them the same on all hosts first")
    try require(
      !current.ignoredLines.contains(where: \.isAboutSecurity),
      "a line about security is ignored; kvnode --check-config shows it")
    try require(
      current.tls.clientAuthoritiesFile != directory.path(of: .authority),
      "\(directory.path(of: .authority)) would be replaced; copy it, and name the copy in ClientAuthorities=")
    try require(
      currentFiles[.identifier] != nil || plannedConfigurationFiles[directory.path(of: .nameSettings)] == nil,
      "\(directory.path(of: .nameSettings)) would be replaced; rename it first")
  }

  private mutating func perform(_ step: TakeOver.Step) throws(CommandError) {
    let current = try directory.configuration(of: plannedConfigurationFiles)
    switch step {
    case .trust: try trustClusterAuthority(current)
    case .certify: try issueHostCertificate(current)
    case .encrypt: if current.tls.betweenNodes == .no { assign("Peers", in: "TLS", ["accepted"], .accessSettings) }
    case .close: try requireAuthentication(current)
    case .finish:
      files[.authority] = bundle.files[.authority]
      assign("Secret", in: "Cluster", [], .hostSettings)
      if current.access.allowedClients.isEmpty { assign("AllowedPeers", in: "Access", [], .accessSettings) }
    case .addDisks: try addDisks(current)
    case .addCopies: plannedConfigurationFiles[directory.path(of: .list)] = bundle.files[.list]
    }
    _ = try directory.configuration(of: plannedConfigurationFiles)
  }

  private mutating func addDisks(_ current: Configuration) throws(CommandError) {
    guard !bundle.disks.isEmpty else { return }
    assign("Disks", in: "Node", (current.diskPatterns + bundle.disks).withoutRepeats, .hostSettings)
    assign("DisksOnly", in: "Node", ["yes"], .hostSettings)
    let disks = try DiskChecks(bundle, try directory.configuration(of: plannedConfigurationFiles), directory)
    notes.append("\(Counted(disks.paths.count, "disk")): \(disks.paths.joined(separator: " "))")
    nonSharingDisks = disks.nonSharing
  }

  private mutating func trustClusterAuthority(_ current: Configuration) throws(CommandError) {
    files[.identifier] = [UInt8](lines: [bundle.cluster])
    let listPath = directory.path(of: .list)
    if let own = plannedConfigurationFiles[listPath], own.revision == 0 {
      plannedConfigurationFiles["\(directory.dropIns)/cluster-by-hand.conf"] = own
    }
    for (key, section) in [(nil, "Peers"), ("Replicas", "Cluster"), ("Placement", "Cluster")] {
      plannedConfigurationFiles = plannedConfigurationFiles.mapValues {
        SettingsEdit.commentingOut(key, in: section, $0, mark: Self.takeOverCommentPrefix)
      }
    }
    plannedConfigurationFiles[listPath] = bundle.files[.list]
    assign("Name", in: "Node", [bundle.host], .hostSettings)
    guard let authority = bundle.files[.authority] else { return }
    let trusted = try current.tls.peerAuthoritiesFile.map(read) ?? []
    files[.authority] = trusted.starts(with: authority) ? trusted : authority + trusted
    (files[.authorityKey], files[.names]) = (bundle.files[.authorityKey], bundle.files[.names])
    assign("PeerAuthorities", in: "TLS", [directory.path(of: .authority)], .hostSettings)
  }

  /// Issues the host's certificate from the cluster's authority. If the old certificate authenticated the host to its
  /// peers, the new one inherits its names. Any other old certificate was meant for clients, and is still presented to
  /// them.
  private mutating func issueHostCertificate(_ current: Configuration) throws(CommandError) {
    let (path, now) = (directory.path(of: .certificate), TLSContext.wallClock())
    let old = try current.tls.certificateFile.map { file throws(CommandError) in
      try HostCertificate.chain(try read(file), named: file)
    }
    let isOfHosts = old?.isIssued(by: files[.authority]) == true
    var sites = SiteCertificateList(files[.sites])
    if let file = current.tls.sitesFile {
      for chain in try HostCertificate.translatingTLSError({ () throws(TLSError) in
        try CertificateChain.all(inFile: file)
      }) {
        try sites.add(chain, atSeconds: now)
      }
    }
    if let old, !isOfHosts, !old.domainNames.isEmpty, let file = current.tls.certificateFile {
      let both = try read(file) + [UInt8](lines: [""]) + read(current.tls.privateKeyFile ?? "")
      try sites.add(try HostCertificate.chain(both, named: file), atSeconds: now)
      notes.append(
        "clients of \(old.domainNames.listed) keep their certificate; from now on renew it with kvctl cert add")
    }
    if !sites.certificates.isEmpty { files[.sites] = sites.bytes }
    assign("SiteCertificates", in: "TLS", [], .hostSettings)
    plannedConfigurationFiles[directory.path(of: .nameSettings)] = try SetupSettings.namesFileContents(
      of: bundle.host, files, directory)
    guard current.tls.privateKeyFile != path || old?.isIssued(by: bundle.files[.authority]) != true else { return }
    let hosts = try HostCertificate.requiredHosts(current, files[.names]) + (isOfHosts ? old?.hosts ?? [] : [])
    // A dry run on another host does not have the authority's private key.
    files[.certificate] =
      isDryRun ? [] : try HostCertificate.issue(for: current, hosts, days: bundle.certificateValidityDays, by: files)
    for key in ["Certificate", "PrivateKey"] { assign(key, in: "TLS", [path], .hostSettings) }
  }

  private mutating func requireAuthentication(_ current: Configuration) throws(CommandError) {
    let tokens = try current.access.tokensFile.map(read) ?? []
    guard
      SetupSettings.matchesRootKey(currentFiles[.rootToken], in: tokens) != false
        || SetupSettings.matchesRootKey(bundle.files[.rootToken], in: tokens) == true
    else {
      throw CommandError(
        .failure, "root's kvctl needs the name root, which another access key has; rename that one in the tokens file")
    }
    files[.rootToken] = bundle.files[.rootToken]
    files[.tokens] = SetupSettings.tokens(tokens, withRoot: bundle.files[.rootToken]?.settingLines.first ?? "")
    files[.pendingAdminToken] = files[.pendingAdminToken] ?? bundle.files[.pendingAdminToken]
    if let file = current.cluster.secretFile {
      transitionalSecret = [UInt8](lines: (try read(file).settingLines + ["unsigned"]).withoutRepeats)
      assign("Secret", in: "Cluster", ["\(directory.keysDirectory)/\(Self.transitionalSecretName)"], .hostSettings)
    }
    assign("Tokens", in: "Access", [directory.path(of: .tokens)], .hostSettings)
    assign("Peers", in: "TLS", ["required"], .accessSettings)
    assign("ClusterTokens", in: "Access", ["yes"], .accessSettings)
    assign("Anonymous", in: "Access", ["\(current.access.anonymous ?? .none)"], .accessSettings)
    // These settings move to access.conf, because new hosts receive a copy of that file.
    for (key, section) in [("AdminTokens", "Access"), ("Required", "TLS"), ("Page", "HTTP")] {
      let usual = SettingsEdit.values(of: key, in: section, bundle.files[.accessSettings] ?? [])
      assign(key, in: section, (usual + values(of: key, in: section)).suffix(1), .accessSettings)
    }
    for key in ["AllowedClients", "AllowedPeers"] {
      assign(key, in: "Access", values(of: key, in: "Access"), .accessSettings)
    }
  }

  private func values(of key: String, in section: String) -> [String] {
    plannedConfigurationFiles.sorted { $0.key < $1.key }.flatMap { SettingsEdit.values(of: key, in: section, $1) }
  }

  /// Sets `key` to `values` in `file`, and comments it out in all other files.
  private mutating func assign(_ key: String, in section: String, _ values: [String], _ file: HostFile) {
    let target = directory.path(of: file)
    let isSo = SettingsEdit.values(of: key, in: section, plannedConfigurationFiles[target] ?? []) == values
    for (path, contents) in plannedConfigurationFiles where path != target || !isSo {
      plannedConfigurationFiles[path] = SettingsEdit.commentingOut(
        key, in: section, contents, mark: Self.takeOverCommentPrefix)
    }
    guard !isSo, !values.isEmpty else { return }
    plannedConfigurationFiles[target] = SettingsEdit.appending(
      values.map { "\(key)=\($0)" }, in: section, to: plannedConfigurationFiles[target] ?? [])
  }

  private func read(_ path: String) throws(CommandError) -> [UInt8] {
    guard path.hasPrefix("/") else {
      throw CommandError(.failure, "\(path) is a credential; name its file by a path first")
    }
    if let file = HostFile.allCases.first(where: { directory.path(of: $0) == path }), let contents = files[file] {
      return contents
    }
    return try CommandError.wrappingFileError(path) { () throws(SystemError) in
      try File(path: path).contents(bytesMax: 1 << 20)
    }
  }

  private var changedFiles: [HostFile] { HostFile.allCases.filter { files[$0] != currentFiles[$0] } }

  /// The paths of the changed configuration files, in the order in which to write them: new files, then kvctl's own,
  /// then the rest, so that no setting is ever missing. `access.conf` precedes `host.conf`, whose `Tokens=` depends on
  /// it.
  private var changedConfigurationPaths: [String] {
    let ours = [HostFile.list, .nameSettings, .accessSettings, .hostSettings].map(directory.path)
    let others = plannedConfigurationFiles.keys.filter { !ours.contains($0) }.sorted()
    return
      (others.filter { currentConfigurationFiles[$0] == nil } + ours
      + others.filter { currentConfigurationFiles[$0] != nil })
      .filter { plannedConfigurationFiles[$0] != currentConfigurationFiles[$0] }
  }

  private func install() throws(CommandError) {
    for (file, contents) in currentFiles where currentFiles[.identifier] == nil {
      try HostDirectory.write(contents, as: "\(file.rawValue).by-hand", in: directory.keysDirectory, for: .root)
    }
    for file in changedFiles { try directory.write(file, files[file] ?? []) }
    if let transitionalSecret {
      try HostDirectory.write(
        transitionalSecret, as: Self.transitionalSecretName, in: directory.keysDirectory, for: .node)
    }
    for path in changedConfigurationPaths { try directory.write(plannedConfigurationFiles[path] ?? [], at: path) }
    try Service.reload.run()
    if bundle.step == .finish { try? Process.remove("\(directory.keysDirectory)/\(Self.transitionalSecretName)") }
  }
}
