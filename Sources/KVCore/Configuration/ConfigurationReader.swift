/// Applies the assignments of all files, in order, to the defaults.
struct ConfigurationReader {
  typealias Assignment = SettingsFile.Assignment

  /// The keys of a section with fixed keys, each with the function that applies its value.
  typealias Keys = [(name: String, read: @Sendable (inout ConfigurationReader, Assignment) -> Void)]

  let mainFile: String?
  let isNode: Bool
  let defaults: Configuration
  var configuration: Configuration
  var peerList = PeerListReader()
  /// The value of `Listen=`; `nil` while it has its default.
  var listen: [(address: ListenAddress, assignment: Assignment)]?
  /// The assignment that decided each key of the fixed sections; none for a key at its default.
  var effectiveAssignments: [String: Assignment] = [:]
  /// The keys of the fixed sections whose value was rejected. Later checks skip them, because their fields hold a value
  /// that the user did not write.
  var rejectedKeys: Set<String> = []
  var errors = ConfigurationProblemList()
  var warnings = ConfigurationProblemList()

  init(_ files: [(name: String, contents: [UInt8])], hostName: String, isNode: Bool) {
    (mainFile, self.isNode) = (files.first?.name, isNode)
    defaults = Configuration(nodeName: hostName)
    configuration = defaults
    for (name, contents) in files { read(SettingsFile(name: name, contents: contents)) }
  }

  private mutating func read(_ file: SettingsFile) {
    var hasHeader = false
    // Nil below a header that is ignored.
    var section: String?
    for (index, item) in file.items.enumerated() {
      switch item {
      case .section(let name, let line):
        hasHeader = true
        section = enter(name, before: file.items[(index + 1)...], file: file.name, line: line)
      case .assignment(let assignment) where !hasHeader:
        errors.append(ConfigurationProblem(assignment, "expected a section such as [Node] before it"))
      case .assignment(let assignment):
        if let section { read(assignment, in: section) }
      case .malformed(let problem):
        errors.append(problem)
      }
    }
  }

  /// Returns the documented name of the section that a header begins, or nil if the section is ignored.
  private mutating func enter(
    _ written: String, before rest: ArraySlice<SettingsFile.Item>, file: String, line: Int
  ) -> String? {
    if let name = SettingNames.section(named: written) { return name }
    let body = rest.prefix(ConfigurationProblemList.countMax).prefix { if case .section = $0 { false } else { true } }
    let keys = body.compactMap { if case .assignment(let assignment) = $0 { assignment.key } else { nil } }
    ignore(IgnoredLine(unknownSection: written, keys: keys, file: file, line: line))
    return nil
  }

  private mutating func read(_ written: Assignment, in section: String) {
    guard let keys = Self.keys[section] else {
      do throws(SettingError) { try peerList.read(written) } catch { refuse(written, error) }
      return
    }
    guard let key = keys.first(where: { SettingNames.match(written.key, $0.name) }) else {
      return ignore(IgnoredLine(unknownKey: written, in: section))
    }
    let assignment = Assignment(file: written.file, line: written.line, key: key.name, value: written.value)
    let errorCount = errors.problems.count
    key.read(&self, assignment)
    // Only a warning: a path may contain any character.
    if errors.problems.count == errorCount, assignment.seemsCommented {
      ignore(IgnoredLine(assignment, "the comment is taken as part of the value; it needs a line of its own"))
    }
    effectiveAssignments[key.name] = assignment.value.isEmpty ? nil : assignment
  }

  /// Records an ignored line and its warning. Once the list is full, only the first security-related line is still
  /// added, because it decides whether a reload is refused.
  mutating func ignore(_ line: IgnoredLine) {
    warnings.append(line.problem)
    let isFirstAboutSecurity = line.isAboutSecurity && !configuration.ignoredLines.contains(where: \.isAboutSecurity)
    guard configuration.ignoredLines.count < ConfigurationProblemList.countMax || isFirstAboutSecurity else { return }
    configuration.ignoredLines.append(line)
  }

  /// The keys of each section but `[Peers]`, whose keys are the names of hosts.
  static let keys: [String: Keys] = [
    "Node": nodeKeys, "Cluster": clusterKeys, "Limits": limitKeys, "Access": accessKeys, "TLS": tlsKeys,
    "HTTP": httpKeys, "S3": s3Keys,
  ]

  private static let nodeKeys: Keys = [
    ("Name", { $0.set(\.nodeName, $1, NodeName.parse) }),
    ("Listen", { $0.addListen($1) }),
    ("AdminListen", { $0.set(\.adminListen, $1, ListenAddress.init(parsing:)) }),
    ("DataDirectory", { $0.set(\.dataDirectory, $1, DirectoryPath.parse) }),
    ("Disks", { $0.add(\.diskPatterns, $1, DiskSettings.parsePatterns) }),
    ("DisksOnly", { $0.set(\.storesOnDisksOnly, $1, Switch.parse) }),
    ("DiskGrace", { $0.set(\.diskGrace, $1, DiskSettings.parseGrace) }),
    ("Durability", { $0.set(\.durability, $1, Durability.init(parsing:)) }),
    ("AccessLog", { $0.set(\.logsAccess, $1, Switch.parse) }),
    ("MinFree", { $0.set(\.minimumFree, $1, DiskAmount.init(parsing:)) }),
    ("Compression", { $0.set(\.compression, $1, Compression.init(parsing:)) }),
    ("Cache", { $0.set(\.cacheSize, $1, DiskAmount.init(parsing:)) }),
  ]

  private static let clusterKeys: Keys = [
    ("Replicas", { $0.set(\.cluster.copies, $1, ClusterSettings.parseCopies) }),
    ("Placement", { $0.set(\.cluster.placement, $1, PlacementRule.init(parsing:)) }),
    ("Reads", { $0.set(\.cluster.reads, $1, ReadConsistency.init(parsing:)) }),
    ("SplitAbove", { $0.set(\.cluster.splitAboveBytes, $1, ClusterSettings.parseSplitAbove) }),
    ("PartRetention", { $0.set(\.cluster.partRetention, $1, ClusterSettings.parseRetention) }),
    ("Secret", { $0.set(\.cluster.secretFile, $1, CredentialPath.parse) }),
  ]

  private static let limitKeys: Keys = [
    ("MaxConnections", { $0.set(\.limits.connectionsMax, $1, Limits.parseConnections) }),
    ("MaxValueSize", { $0.set(\.limits.valueBytesMax, $1, Limits.parseValueBytes) }),
    ("MoveRate", { $0.set(\.moveRate, $1, Limits.parseMoveRate) }),
    ("HeaderTimeout", { $0.set(\.limits.headerTimeout, $1, Limits.parseTimeout) }),
    ("IdleTimeout", { $0.set(\.limits.idleTimeout, $1, Limits.parseTimeout) }),
    ("ConnectTimeout", { $0.set(\.limits.connectTimeout, $1, Limits.parseTimeout) }),
    ("DrainTimeout", { $0.set(\.limits.drainTimeout, $1, Limits.parseTimeout) }),
  ]

  private static let accessKeys: Keys = [
    ("AllowedClients", { $0.add(\.access.allowedClients, $1, AddressBlock.parseList) }),
    ("AllowedPeers", { $0.add(\.access.allowedPeers, $1, AddressBlock.parseList) }),
    ("Open", { $0.set(\.access.isOpenToAll, $1, Switch.parse) }),
    ("Tokens", { $0.set(\.access.tokensFile, $1, CredentialPath.parse) }),
    ("ClusterTokens", { $0.set(\.access.usesClusterTokens, $1, Switch.parse) }),
    ("AdminTokens", { $0.set(\.access.adminRequiresTokens, $1, Switch.parse) }),
    ("Anonymous", { $0.set(\.access.anonymous, $1, Grants.init(parsing:)) }),
  ]

  private static let tlsKeys: Keys = [
    ("Certificate", { $0.set(\.tls.certificateFile, $1, FilePath.parse) }),
    ("PrivateKey", { $0.set(\.tls.privateKeyFile, $1, CredentialPath.parse) }),
    ("SiteCertificates", { $0.set(\.tls.sitesFile, $1, FilePath.parse) }),
    ("MinimumVersion", { $0.set(\.tls.minimumVersion, $1, TLSVersion.init(parsing:)) }),
    ("ClientAuthorities", { $0.set(\.tls.clientAuthoritiesFile, $1, FilePath.parse) }),
    ("Peers", { $0.set(\.tls.betweenNodes, $1, TLSSettings.BetweenNodes.init(parsing:)) }),
    ("PeerAuthorities", { $0.set(\.tls.peerAuthoritiesFile, $1, FilePath.parse) }),
    ("Required", { $0.set(\.tls.required, $1, TLSSettings.Requirement.init(parsing:)) }),
    ("KernelEncryption", { $0.set(\.tls.encryptsInKernel, $1, Switch.parse) }),
  ]

  private static let httpKeys: Keys = [
    ("Page", { $0.set(\.http.servesPage, $1, Switch.parse) }),
    ("AllowedOrigins", { $0.set(\.http.allowedOrigins, $1, HTTPSettings.parseOrigins) }),
    ("AllowedHosts", { $0.set(\.http.allowedHosts, $1, HTTPSettings.parseHosts) }),
  ]

  private static let s3Keys: Keys = [
    ("Domain", { $0.set(\.s3.domain, $1, S3Settings.parseDomain) }),
    ("Region", { $0.set(\.s3.region, $1, S3Settings.parseRegion) }),
    ("UploadExpiry", { $0.set(\.s3.uploadExpiry, $1, S3Settings.parseExpiry) }),
    ("EntityTag", { $0.set(\.s3.entityTag, $1, S3Settings.EntityTag.init(parsing:)) }),
  ]

  /// Appends to a list setting. An empty value clears the list.
  private mutating func add<Item>(
    _ field: WritableKeyPath<Configuration, [Item]>, _ assignment: Assignment,
    _ parse: (String) throws(SettingError) -> [Item]
  ) {
    do throws(SettingError) {
      let items = try parse(assignment.value)
      configuration[keyPath: field] = items.isEmpty ? [] : configuration[keyPath: field] + items
    } catch {
      refuse(assignment, error)
    }
  }

  /// Sets a field to the value, or to its default where the value is empty.
  private mutating func set<Value>(
    _ field: WritableKeyPath<Configuration, Value>, _ assignment: Assignment,
    _ parse: (String) throws(SettingError) -> Value
  ) {
    // A later file overrides deliberately. Within one file, both values were probably meant to apply.
    if let earlier = effectiveAssignments[assignment.key], earlier.file == assignment.file, !assignment.value.isEmpty,
      earlier.value != assignment.value
    {
      ignore(IgnoredLine(earlier, "ignored, because line \(assignment.line) sets it again; only the last one counts"))
    }
    do throws(SettingError) {
      configuration[keyPath: field] =
        assignment.value.isEmpty ? defaults[keyPath: field] : try parse(assignment.value)
    } catch {
      rejectedKeys.insert(assignment.key)
      refuse(assignment, error)
    }
  }

  /// Appends to the listen addresses. An empty value clears the list.
  private mutating func addListen(_ assignment: Assignment) {
    guard !assignment.value.isEmpty else {
      listen = []
      return
    }
    let words = WordList.words(of: assignment.value).map(String.init)
    do throws(SettingError) {
      for word in words.isEmpty ? [assignment.value] : words {
        try addListen(try ListenAddress(parsing: word), assignment)
      }
    } catch {
      refuse(assignment, error)
    }
  }

  private mutating func addListen(_ address: ListenAddress, _ assignment: Assignment) throws(SettingError) {
    if let other = listen?.first(where: { $0.address.overlaps(address) }) {
      let place = "\(other.assignment.file):\(other.assignment.line)"
      throw SettingError(expected: "an address that is not in use; \(place) listens on \(other.address)")
    }
    listen = (listen ?? []) + [(address, assignment)]
  }

  private mutating func refuse(_ assignment: Assignment, _ error: SettingError) {
    let isQuoted = assignment.value.hasPrefix("\"") || assignment.value.hasPrefix("'")
    let hint =
      assignment.seemsCommented ? "; a comment needs a line of its own" : isQuoted ? "; write it without quotes" : ""
    errors.append(ConfigurationProblem(assignment, "\(error)\(hint)"))
  }
}

extension SettingsFile.Assignment {
  fileprivate var seemsCommented: Bool { [" #", " ;", "\t#", "\t;"].contains { value.contains($0) } }
}
