import KVCluster
import KVCore
import KVLinux

/// The addresses that a restore takes from its hosts. A node that still runs at one of them has a later state of the same cluster,
/// and must never meet the restored hosts.
struct OldAddresses {
  /// The hosts that move, as the backup lists them.
  let peers: [Peer]
  /// The ids of the cluster and of the store.
  let origins: Set<String>
  /// The authorities by which the hosts know each other; nil if they use no TLS.
  let authorities: [UInt8]?
  let limits: Limits

  /// Fails if a node answers there, unless it proves to be of another cluster. No access key is sent.
  func checkSilent() throws(CommandError) {
    guard !peers.isEmpty else { return }
    let (manner, (peers, origins, limits)) = (try manner(), (peers, origins, limits))
    let answering = try Runtime.value {
      await peers.concurrentMap(on: IOExecutor.current) { peer in
        await Self.mayBeOfCluster(Endpoint(peer, manner), origins, limits) ? "\(peer)" : nil
      }.compactMap(\.self)
    }
    guard !answering.isEmpty else { return }
    throw CommandError(
      .failure,
      "the cluster still answers at the old address of \(answering.listed); stop kvnode there, or restore without --address"
    )
  }

  private func manner() throws(CommandError) -> Endpoint.Manner {
    guard let authorities else { return Endpoint.Manner() }
    return try Program.withTemporaryDirectory { path throws(CommandError) in
      try HostDirectory.write(authorities, as: "authority", in: path, for: .root)
      let tls = try HostCertificate.making { () throws(TLSError) in
        try TLSContext(connectingTo: "\(path)/authority", asksForHosts: true)
      }
      return Endpoint.Manner(tls: tls)
    }
  }

  /// With TLS, a node of another cluster fails the handshake. Without, it names its cluster, unless it refuses to answer.
  private static func mayBeOfCluster(_ endpoint: Endpoint, _ origins: Set<String>, _ limits: Limits) async -> Bool {
    if case .down(_, let code, _) = await ClusterQuestion.answer(of: endpoint, limits) {
      return ![.hostDown, .hostSilent].contains(code)
    }
    guard let connection = try? await NodeConnection.open([endpoint], limits.forState, subject: "LAYOUT"),
      let report = try? await LayoutQuestion.report(connection)
    else { return true }
    return report.layout.map { origins.contains("\($0.cluster)") } ?? false
  }
}
