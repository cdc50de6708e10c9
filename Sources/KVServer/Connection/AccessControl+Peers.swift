import KVCluster
import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

/// Decides which connections count as coming from other nodes, and which addresses are served.
extension AccessControl {
  /// Returns the refusal for a request that claims to come from a node, or nil if the claim is accepted. Nodes need no
  /// access key, so they must be authenticated by a certificate, by the cluster's secret, or at least by address.
  func peerRefusal(
    about mark: RelayMark, _ request: Request, at client: borrowing Client, _ cluster: Cluster
  ) -> Failure? {
    let configuration = cluster.configuration
    if let failure = refusalOfAddress(request.subject, isPeer: true, client, cluster) { return failure }
    if configuration.tls.required == .all, !client.body.stream.isEncrypted { return .notEncrypted(request.subject) }
    let signature = client.credentials?.signature
    let denial =
      Self.certificateRefusalReason(mark, request, client.body.stream, cluster)
      ?? Self.secretRefusalReason(mark, signature, configuration)
    if let denial { return Failure(.forbidden, "\(request.subject): \(denial)", code: .peerDenied) }
    let reason =
      Self.bodyDigestRefusalReason(mark, request, signature, configuration) ?? Self.reasonNoPeerIsTrusted(cluster)
    return reason.map { Failure(.forbidden, "\(request.subject): \($0)") }
  }

  /// Returns the reason why no peer can be trusted, or nil. The stored access keys contain secrets, and an address
  /// cannot distinguish a node from another program on its host.
  private static func reasonNoPeerIsTrusted(_ cluster: Cluster) -> String? {
    let configuration = cluster.configuration
    guard cluster.settings.tokens.count > 0, configuration.tls.betweenNodes != .required,
      configuration.cluster.secret?.acceptsUnsigned != false
    else { return nil }
    return
      "\(configuration.nodeName) has the cluster's access keys, and needs Peers=required in [TLS] or Secret= to know its hosts"
  }

  /// Returns the reason why the connection's certificate does not identify a node. Returns nil if it does, or if none
  /// is required.
  private static func certificateRefusalReason(
    _ mark: RelayMark, _ request: Request, _ stream: borrowing Stream, _ cluster: Cluster
  ) -> String? {
    guard cluster.configuration.tls.betweenNodes == .required else { return nil }
    var hosts = [PeerAddress.Host.name(mark.node.lowercased())]
    let peer = cluster.topology.peer(named: mark.node)
    if let host = peer?.address.host ?? stream.peer?.address.map(PeerAddress.Host.address) { hosts.append(host) }
    guard stream.hasPeerCertificateFor(hosts) else {
      return "\(mark.node) shows no certificate of its own (Peers= in [TLS])"
    }
    if cluster.mayBeNode(mark.node) { return nil }
    // A removed node may still ask about its own status, and `PeerRequestHandler` reveals nothing else to it.
    if case .message = request { return nil }
    return "\(mark.node) is not a node of this cluster (Peers= in [TLS])"
  }

  /// Returns the reason why the request fails authentication by the cluster's secret, or nil if it passes.
  private static func secretRefusalReason(
    _ mark: RelayMark, _ signature: PeerSignature?, _ configuration: Configuration
  ) -> String? {
    let access = configuration.access
    let isKnownOtherwise =
      !access.allowedPeers.isEmpty || !access.checksPermissions || configuration.tls.betweenNodes == .required
    guard let secret = configuration.cluster.secret else {
      return isKnownOtherwise ? nil : "nothing says that \(mark.node) is a node (Secret=, AllowedPeers=)"
    }
    let isShown =
      signature.map { secret.verifies($0.authenticationCode, of: $0.text(for: configuration.nodeName)) }
      ?? (secret.acceptsUnsigned && isKnownOtherwise)
    guard isShown else {
      return "\(mark.node) does not show that it knows the secret of \(configuration.nodeName) (Secret=)"
    }
    return nil
  }

  /// Returns why a signed message is refused whose signature does not cover its body, or nil if it does.
  private static func bodyDigestRefusalReason(
    _ mark: RelayMark, _ request: Request, _ signature: PeerSignature?, _ configuration: Configuration
  ) -> String? {
    // A node that is accepted without a signature need not sign its messages either.
    guard configuration.cluster.secret != nil, let signature, case .message = request else { return nil }
    return signature.bodyDigest == nil ? "\(mark.node) does not sign what it says" : nil
  }
}

/// Returns the refusal for a request from an address that is not allowed, or nil. Clients and nodes can be restricted
/// to different addresses, and only the request shows which of the two a connection is.
func refusalOfAddress(
  _ subject: @autoclosure () -> String, isPeer: Bool, _ client: borrowing Client, _ cluster: Cluster
) -> Failure? {
  if cluster.configuration.servesThisHostOnly {
    return client.isOnOwnHost
      ? nil : .remoteClientRefused(client.ipAddress, subject(), node: cluster.configuration.nodeName)
  }
  guard !cluster.access.isUnrestricted, let address = client.ipAddress else { return nil }
  let access = cluster.access
  guard isPeer ? !access.permitsPeer(at: address) : !access.permitsClient(at: address) else { return nil }
  let setting = isPeer ? "AllowedPeers" : "AllowedClients"
  return Failure(.forbidden, "\(subject()): \(address) is not allowed (\(setting)=)", code: isPeer ? .peerDenied : nil)
}

extension Failure {
  static func notEncrypted(_ subject: String) -> Failure {
    Failure(.forbidden, "\(subject): the connection must be encrypted (Required= in [TLS])", code: .encryptionRequired)
  }

  /// The refusal that a node sends to other hosts before an operator has set it up. The message names the node, because
  /// it may be relayed by another node, which the reader would take for "this host".
  fileprivate static func remoteClientRefused(_ address: IPAddress?, _ subject: String, node: String) -> Failure {
    let who = address.map { "\($0) is not \(node)'s own host" } ?? "it is not known that \(node)'s own host asks"
    let remedy = "on \(node) list [Peers], or set AllowedClients=, Tokens= or Open=yes in [Access]"
    return Failure(.forbidden, "\(subject): \(who), and no other is allowed yet: \(remedy)")
  }
}
