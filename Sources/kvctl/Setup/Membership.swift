import KVCluster
import KVCore
import KVLinux

/// This host's files and configuration as a member of a cluster created by `kvctl init`. Commands that change the
/// cluster start from this state.
struct Membership: Sendable {
  let directory: HostDirectory
  let cluster: String
  let files: [HostFile: [UInt8]]
  let configuration: Configuration
  let list: ClusterList

  init(_ directory: HostDirectory) throws(CommandError) {
    (self.directory, files, configuration) = (directory, try directory.read(), try directory.configuration())
    guard let cluster = files[.identifier]?.settingLines.first, let list = files[.list].map(ClusterList.init) else {
      let advice = configuration.peers.isEmpty ? "run this on one that is" : "kvctl init --take-over makes it one"
      throw CommandError(.configuration, "this host is in no cluster that kvctl init has made; \(advice)")
    }
    guard try list.peers() == configuration.peers else {
      throw CommandError(.configuration, "[Peers] is also set outside \(directory.path(of: .list)); move it there")
    }
    (self.cluster, self.list) = (cluster, list)
  }

  func peer(named name: String) -> Peer? { configuration.peers.first { $0.name == name } }

  /// The hosts in their listed order, except that this host comes first.
  var peersWithOwnHostFirst: [Peer] { configuration.peers.putting(first: configuration.nodeName) }

  /// Requests the status of the node on `peer`.
  func requestStatus(of peer: Peer) throws(CommandError) -> ClusterReport.Entry.Answer {
    let nodes = try nodes()
    return try Runtime.value {
      await ClusterStatusClient.requestStatus(of: Endpoint(peer, nodes.connectionOptions), nodes.configuration.limits)
    }
  }

  func isRunning(_ peer: Peer) throws(CommandError) -> Bool {
    if case .down(_, let code, _) = try requestStatus(of: peer) {
      ![.hostDown, .hostSilent].contains(code)
    } else {
      true
    }
  }

  /// Returns a delivery for `peer` whose bundle contains `files`.
  func delivery(_ purpose: Bundle.Purpose, to peer: Peer, _ files: [HostFile: [UInt8]]) -> Rollout.Delivery {
    (peer, Bundle(purpose: purpose, cluster: cluster, host: peer.name, files: files))
  }

  /// Returns the cluster's nodes, set up to use root's access key regardless of the environment.
  func nodes() throws(CommandError) -> Nodes {
    Nodes(configuration, named: [], connectionOptions: try RootToken.connectionOptions(configuration))
  }

  /// Requests the current status of the cluster.
  func report() throws(CommandError) -> ClusterReport {
    let client = ClusterStatusClient(nodes: try nodes())
    return try Runtime.value { await client.report() }
  }

  /// Waits until the listed hosts, and no others, hold all values. Fails if there is no progress for `patience`.
  func awaitRebalancing(patience: Duration) throws(CommandError) {
    let wait = SettlingWait(client: ClusterStatusClient(nodes: try nodes()))
    let listed = Set(configuration.peers.filter { $0.weight > 0 }.map(\.name))
    let (own, disksOnly) = (configuration.nodeName, configuration.storesOnDisksOnly)
    _ = try Runtime.value { () async throws(CommandError) in
      try await wait.waitUntilSettled(patience: patience) { report in
        guard let layout = report.layout?.layout else { return listed.count > 1 ? "no layout yet" : nil }
        guard Set(layout.current.members.map(\.host)) == listed else {
          return "the hosts have not agreed on the list yet"
        }
        let wanted = min(configuration.cluster.copies, layout.current.members.count(where: \.storesValues))
        guard layout.current.copies >= wanted else { return "the hosts have not agreed on the number of copies yet" }
        let isOnSystemDisk = layout.current.members.contains { $0.name == own && $0.storesValues }
        return disksOnly && isOnSystemDisk ? "\(own) still has values in its data directory" : nil
      }
    }
  }
}

extension [Peer] {
  /// Returns the hosts in order, with the one called `name` moved to the front.
  func putting(first name: String) -> [Peer] { filter { $0.name == name } + filter { $0.name != name } }
}
