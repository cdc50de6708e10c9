import KVCluster
import KVCore
import KVDialect
import KVLinux
import KVReplica
import KVWire

/// Which connections count as those of other nodes, and which addresses are served.
extension AccessControl {
  /// Why a request that says it is a node's is refused; nil if it is believed. Nodes need no token, so it must be known who
  /// is one, by a certificate, by the cluster's secret or at least by address.
  func doubt(
    about mark: RelayMark, _ request: Request, at client: borrowing Client, _ cluster: Cluster
  ) -> Failure? {
    let configuration = cluster.configuration
    if let failure = refusalOfAddress(request.subject, isPeer: true, client, cluster) { return failure }
    if configuration.tls.required == .all, !client.body.stream.isEncrypted { return .notEncrypted(request.subject) }
    let signature = client.shown?.signature
    let denial =
      Self.lackOfCertificate(mark, request, client.body.stream, cluster)
      ?? Self.lackOfSecret(mark, signature, configuration)
    if let denial { return Failure(.forbidden, "\(request.subject): \(denial)", code: .peerDenied) }
    let reason = Self.lackOfBodyDigest(mark, request, signature, configuration) ?? Self.lackOfProof(cluster)
    return reason.map { Failure(.forbidden, "\(request.subject): \($0)") }
  }

  /// Why no host is believed. The stored access keys have secrets, and an address does not tell a node from another local program.
  private static func lackOfProof(_ cluster: Cluster) -> String? {
    let configuration = cluster.configuration
    guard cluster.settings.tokens.count > 0, configuration.tls.betweenNodes != .required,
      configuration.cluster.secret?.acceptsUnsigned != false
    else { return nil }
    return
      "\(configuration.nodeName) has the cluster's access keys, and needs Peers=required in [TLS] or Secret= to know its hosts"
  }

  /// Why the connection does not count as a node's; nil if it does, or need not.
  private static func lackOfCertificate(
    _ mark: RelayMark, _ request: Request, _ stream: borrowing Stream, _ cluster: Cluster
  ) -> String? {
    guard cluster.configuration.tls.betweenNodes == .required else { return nil }
    var hosts = [PeerAddress.Host.name(mark.node.lowercased())]
    let peer = cluster.topology.peer(named: mark.node)
    if let host = peer?.address.host ?? stream.peer?.address.map(PeerAddress.Host.address) { hosts.append(host) }
    guard stream.isFrom(hosts) else { return "\(mark.node) shows no certificate of its own (Peers= in [TLS])" }
    if cluster.mayBeNode(mark.node) { return nil }
    // One that was let go asks what has become of it, and `PeerRequestHandler` tells it nothing else.
    if case .message = request { return nil }
    return "\(mark.node) is not a node of this cluster (Peers= in [TLS])"
  }

  /// Why a request does not count as a node's; nil if it does.
  private static func lackOfSecret(
    _ mark: RelayMark, _ signature: PeerSignature?, _ configuration: Configuration
  ) -> String? {
    let access = configuration.access
    let isKnownOtherwise =
      !access.allowedPeers.isEmpty || !access.isGuarded || configuration.tls.betweenNodes == .required
    guard let secret = configuration.cluster.secret else {
      return isKnownOtherwise ? nil : "nothing says that \(mark.node) is a node (Secret=, AllowedPeers=)"
    }
    let isShown =
      signature.map { secret.recognises($0.code, of: $0.text(for: configuration.nodeName)) }
      ?? (secret.acceptsUnsigned && isKnownOtherwise)
    guard isShown else {
      return "\(mark.node) does not show that it knows the secret of \(configuration.nodeName) (Secret=)"
    }
    return nil
  }

  /// Returns why a signed message is refused whose signature does not cover its body, or nil if it does.
  private static func lackOfBodyDigest(
    _ mark: RelayMark, _ request: Request, _ signature: PeerSignature?, _ configuration: Configuration
  ) -> String? {
    // A node that may send unsigned requests has nothing to sign.
    guard configuration.cluster.secret != nil, let signature, case .message = request else { return nil }
    return signature.bodyDigest == nil ? "\(mark.node) does not sign what it says" : nil
  }
}

/// Clients and nodes may be confined to addresses of their own, and a connection tells which it is by its request.
func refusalOfAddress(
  _ subject: @autoclosure () -> String, isPeer: Bool, _ client: borrowing Client, _ cluster: Cluster
) -> Failure? {
  if cluster.configuration.servesThisHostOnly {
    return client.isOnOwnHost
      ? nil : .otherHost(client.ipAddress, subject(), node: cluster.configuration.nodeName)
  }
  guard !cluster.access.isUnrestricted, let address = client.ipAddress else { return nil }
  let access = cluster.access
  guard isPeer ? !access.permitsPeer(at: address) : !access.permitsClient(at: address) else { return nil }
  let setting = isPeer ? "AllowedPeers" : "AllowedClients"
  return Failure(.forbidden, "\(subject()): \(address) is not allowed (\(setting)=)", code: isPeer ? .peerDenied : nil)
}

extension Client {
  /// Whether the other end is on this node's own host.
  var isOnOwnHost: Bool { ipAddress.map { $0.isLoopback || $0 == localAddress } ?? false }
}

extension Failure {
  static func notEncrypted(_ subject: String) -> Failure {
    Failure(.forbidden, "\(subject): the connection must be encrypted (Required= in [TLS])", code: .encryptionRequired)
  }

  /// What another host is told by a node that no operator has set up yet. It names the node, for the answer may come through
  /// another one, whose reader would take "this host" for that.
  fileprivate static func otherHost(_ address: IPAddress?, _ subject: String, node: String) -> Failure {
    let who = address.map { "\($0) is not \(node)'s own host" } ?? "it is not known that \(node)'s own host asks"
    let remedy = "on \(node) list [Peers], or set AllowedClients=, Tokens= or Open=yes in [Access]"
    return Failure(.forbidden, "\(subject): \(who), and no other is allowed yet: \(remedy)")
  }
}
