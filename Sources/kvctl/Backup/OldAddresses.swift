import KVCluster
import KVCore
import KVLinux

/// The former addresses of hosts that a restore moves to new ones. A node that still runs at an old address has a later
/// state of the same cluster, and must never communicate with the restored hosts.
struct OldAddresses {
  /// The hosts that move, as the backup lists them.
  let peers: [Peer]
  /// The ids of the cluster and of the store.
  let origins: Set<String>
  /// The certificate authorities with which the hosts authenticate each other, or nil if they do not use TLS.
  let authorities: [UInt8]?
  let limits: Limits

  /// Fails if a node responds at an old address, unless it demonstrably belongs to another cluster. No access key is
  /// sent.
  func checkNoNodeResponds() throws(CommandError) {
    guard !peers.isEmpty else { return }
    let (manner, (peers, origins, limits)) = (try connectionOptions(), (peers, origins, limits))
    let answering = try Runtime.value {
      await peers.concurrentMap(on: IOExecutor.current) { peer in
        await Self.mayBelongToCluster(Endpoint(peer, manner), origins, limits) ? "\(peer)" : nil
      }.compactMap(\.self)
    }
    guard !answering.isEmpty else { return }
    throw CommandError(
      .failure,
      "the cluster still answers at the old address of \(answering.listed); stop kvnode there, or restore without --address"
    )
  }

  private func connectionOptions() throws(CommandError) -> Endpoint.ConnectionOptions {
    guard let authorities else { return Endpoint.ConnectionOptions() }
    return try ExternalProgram.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(authorities, as: "authority", in: path, for: .root)
      let tls = try HostCertificate.translatingTLSError { () throws(TLSError) in
        try TLSContext(connectingTo: "\(path)/authority", asksForHosts: true)
      }
      return Endpoint.ConnectionOptions(tls: tls)
    }
  }

  /// Returns whether a node of the backed-up cluster may be running at `endpoint`. With TLS, a node of another cluster
  /// fails the handshake. Without TLS, a node reports its cluster, unless it refuses the request.
  private static func mayBelongToCluster(_ endpoint: Endpoint, _ origins: Set<String>, _ limits: Limits) async -> Bool {
    if case .down(_, let code, _) = await ClusterStatusClient.requestStatus(of: endpoint, limits) {
      return ![.hostDown, .hostSilent].contains(code)
    }
    guard let connection = try? await NodeConnection.open([endpoint], limits.withShortTimeout, subject: "LAYOUT"),
      let report = try? await LayoutClient.report(connection)
    else { return true }
    return report.layout.map { origins.contains("\($0.cluster)") } ?? false
  }
}
