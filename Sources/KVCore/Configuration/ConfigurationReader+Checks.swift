/// The checks of settings that depend on each other.
extension ConfigurationReader {
  /// Validates the settings that depend on each other, and returns the configuration and its warnings.
  mutating func finish(isMember: (String, String) -> Bool) throws(ConfigurationError) -> (
    Configuration, [ConfigurationProblem]
  ) {
    configuration.listen = listen?.map(\.address) ?? defaults.listen
    configuration.peers = peerList.peers
    checkAdminListen()
    checkCopies()
    checkRelays()
    checkPeerAuthentication()
    checkTokens()
    checkTLS()
    checkDomain()
    peerList.duplicateAddressProblems.forEach { errors.append($0) }
    checkName(isMember)
    guard errors.problems.isEmpty else {
      throw ConfigurationError(problems: errors.problems, warnings: warnings.problems)
    }
    checkAccess()
    checkWeights()
    configuration.tls.expectedHosts = expectedHosts
    return (configuration, warnings.problems)
  }

  private mutating func checkAdminListen() {
    let admin = configuration.adminListen
    guard !rejectedKeys.contains("AdminListen"),
      let client = configuration.listen.first(where: { $0.overlaps(admin) })
    else { return }
    let expected = "expected an address that is not in use"
    if let assignment = effectiveAssignments["AdminListen"] {
      errors.append(ConfigurationProblem(assignment, "\(expected); Listen= has \(client)"))
    } else if let assignment = listen?.first(where: { $0.address == client })?.assignment {
      errors.append(ConfigurationProblem(assignment, "\(expected); AdminListen= has \(admin)"))
    }
  }

  /// Rejects `weight=0` where it cannot take effect, so that a host meant to store nothing never silently receives
  /// values.
  private mutating func checkRelays() {
    guard let assignment = peerList.peersWithWeightOrZone.first(where: { $0.peer.weight == 0 })?.assignment else {
      return
    }
    if configuration.cluster.placement != .rendezvous {
      errors.append(ConfigurationProblem(assignment, "expected Placement=rendezvous in [Cluster] beside weight=0"))
    } else if configuration.peers.allSatisfy({ $0.weight == 0 }) {
      errors.append(ConfigurationProblem(assignment, "expected at least one host with a weight above 0"))
    }
  }

  /// Rejects more copies than there are storing hosts, since no disk holds two copies of a value. With `Disks=` the
  /// check is skipped, because only the running hosts know the number of disks.
  private mutating func checkCopies() {
    guard let assignment = effectiveAssignments["Replicas"], !rejectedKeys.contains("Replicas"),
      configuration.diskPatterns.isEmpty
    else { return }
    let count = max(configuration.peers.count { $0.weight > 0 }, 1)
    guard configuration.cluster.copies > count else { return }
    let nodes = count == 1 ? "there is 1 node" : "there are \(count) nodes"
    let which = count < configuration.peers.count ? " without weight=0" : ""
    errors.append(
      ConfigurationProblem(
        assignment, "expected at most \(count), for \(nodes)\(which); more copies need Disks= on every host"))
  }

  /// Requires peer authentication if clients are restricted, because anyone who can pose as a node needs no access key.
  private mutating func checkPeerAuthentication() {
    let access = configuration.access
    if access.usesClusterTokens, configuration.peers.count > 1, effectiveAssignments["Secret"] == nil,
      configuration.tls.betweenNodes != .required, let assignment = effectiveAssignments["ClusterTokens"]
    {
      let message =
        "expected Peers=required in [TLS] or Secret= in [Cluster] beside it: hosts send each other the access keys"
      return errors.append(ConfigurationProblem(assignment, message))
    }
    guard access.checksPermissions, configuration.peers.count > 1, effectiveAssignments["AllowedPeers"] == nil,
      effectiveAssignments["Secret"] == nil, configuration.tls.betweenNodes != .required,
      let assignment = effectiveAssignments["Tokens"] ?? effectiveAssignments["Anonymous"]
    else { return }
    let message =
      """
      expected Secret= in [Cluster], Peers=required in [TLS] or AllowedPeers= beside it: anybody could pass for a \
      node, which needs no access key
      """
    errors.append(ConfigurationProblem(assignment, message))
  }

  /// Rejects settings that depend on access keys if no access keys are configured.
  private mutating func checkTokens() {
    guard !configuration.access.hasTokens else { return }
    if configuration.access.adminRequiresTokens, let assignment = effectiveAssignments["AdminTokens"] {
      errors.append(ConfigurationProblem(assignment, "expected Tokens= beside it"))
    }
    if configuration.tls.clientAuthoritiesFile != nil, let assignment = effectiveAssignments["ClientAuthorities"] {
      let message = "expected Tokens= in [Access] beside it: a certificate stands for the access key of its name"
      errors.append(ConfigurationProblem(assignment, message))
    }
  }

  /// Rejects an S3 domain that contains a node's name, because a request to that node would be read as a request for a
  /// bucket.
  private mutating func checkDomain() {
    guard let domain = configuration.s3.domain, let assignment = effectiveAssignments["Domain"] else { return }
    let hosts = configuration.peers.compactMap { if case .name(let name) = $0.address.host { name } else { nil } }
    let names = [configuration.nodeName] + configuration.peers.map(\.name) + hosts
    guard let name = names.first(where: { $0.lowercased().hasSuffix(".\(domain)") }) else { return }
    errors.append(ConfigurationProblem(assignment, "expected a domain that no node is in: \(name) would be a bucket"))
  }

  /// Checks the `[TLS]` section: a certificate requires its key, and the other settings require a certificate.
  private mutating func checkTLS() {
    let halves = [effectiveAssignments["Certificate"], effectiveAssignments["PrivateKey"]].compactMap(\.self)
    let tls = configuration.tls
    let others = [
      tls.required != .no ? effectiveAssignments["Required"] : nil,
      tls.betweenNodes != .no ? effectiveAssignments["Peers"] : nil,
      tls.clientAuthoritiesFile != nil ? effectiveAssignments["ClientAuthorities"] : nil,
      tls.encryptsInKernel ? effectiveAssignments["KernelEncryption"] : nil, effectiveAssignments["SiteCertificates"],
    ].compactMap(\.self)
    if halves.count < 2, let assignment = halves.first ?? others.first {
      errors.append(ConfigurationProblem(assignment, "expected both Certificate= and PrivateKey= in [TLS]"))
    }
    if tls.required == .all, tls.betweenNodes == .no, configuration.peers.count > 1,
      let assignment = effectiveAssignments["Required"]
    {
      errors.append(ConfigurationProblem(assignment, "expected Peers=accepted or Peers=required in [TLS] beside it"))
    }
    if tls.betweenNodes != .no, tls.peerAuthoritiesFile == nil, let assignment = effectiveAssignments["Peers"] {
      errors.append(ConfigurationProblem(assignment, "expected PeerAuthorities= beside it"))
    }
  }

  /// The names or addresses for which this host's certificate may be issued. With TLS between nodes, peers verify this
  /// host's address when they connect. A host that only relays opens its connections itself, for which its node name
  /// suffices.
  private var expectedHosts: [PeerAddress.Host] {
    guard configuration.tls.betweenNodes != .no, configuration.peers.count > 1,
      let own = configuration.peers.first(where: { $0.name == configuration.nodeName })
    else { return [] }
    return [own.address.host] + (own.weight == 0 ? [.name(own.name.lowercased())] : [])
  }

  /// Warns about weights and zones that have no effect.
  private mutating func checkWeights() {
    guard configuration.cluster.placement == .ranges else { return }
    for (peer, assignment) in peerList.peersWithWeightOrZone {
      let what = peer.zone == nil ? "weight=" : peer.weight == 1 ? "zone=" : "weight= and zone="
      let message = "\(what) of \(peer.name) has no effect without Placement=rendezvous in [Cluster]"
      ignore(IgnoredLine(ConfigurationProblem(assignment, message)))
    }
  }

  /// Checks that the node has a valid name and, if there is a peer list, that the node is listed or is being removed.
  private mutating func checkName(_ isMember: (String, String) -> Bool) {
    guard isNode, !rejectedKeys.contains("Name") else { return }
    let name = configuration.nodeName
    if effectiveAssignments["Name"] == nil {
      do throws(SettingError) {
        _ = try NodeName.parse(name)
      } catch {
        let message = "this host's name \(name.debugDescription) cannot name the node: \(error); set Name= in [Node]"
        errors.append(ConfigurationProblem(file: mainFile, line: nil, message: message))
        return
      }
    }
    let names = peerList.names
    guard let firstPeer = peerList.firstAssignment, !names.contains(name) else { return }
    guard !isMember(name, configuration.dataDirectory) else {
      let message =
        "[Peers] does not have this node, \(name): what it stores moves to the others, and then it only relays"
      warnings.append(ConfigurationProblem(file: firstPeer.file, line: firstPeer.line, message: message))
      return
    }
    let add = "add \(name) to [Peers] on every node"
    if let assignment = effectiveAssignments["Name"] {
      let message = "expected a name in [Peers], which has \(Self.listed(names)); correct it here, or \(add)"
      errors.append(ConfigurationProblem(assignment, message))
    } else {
      let message =
        "[Peers] has \(Self.listed(names)), but not this node, named \(name) after its host;"
        + " set Name= in [Node] to one of them, or \(add)"
      errors.append(ConfigurationProblem(file: firstPeer.file, line: firstPeer.line, message: message))
    }
  }

  /// Warns about peers whose connections or requests will be refused. Peers with DNS names are skipped, because names
  /// are not resolved here.
  private mutating func checkAccess() {
    guard isNode, let assignment = effectiveAssignments["AllowedPeers"] ?? effectiveAssignments["AllowedClients"] else {
      return
    }
    let access = configuration.access
    let refusedPeers = configuration.peers.filter { peer in
      guard peer.name != configuration.nodeName, case .address(let address) = peer.address.host else { return false }
      return !access.permitsConnection(from: address) || !access.permitsPeer(at: address)
    }
    guard !refusedPeers.isEmpty else { return }
    let names = Self.listed(refusedPeers.map(\.name))
    let message = "refuses \(names) of [Peers]; AllowedPeers= should list their addresses"
    warnings.append(ConfigurationProblem(assignment, message))
  }

  private static func listed(_ names: [String]) -> String {
    let countMax = 10
    let shown = names.prefix(countMax).joined(separator: ", ")
    return names.count <= countMax ? shown : "\(shown) and \(names.count - countMax) more"
  }
}
