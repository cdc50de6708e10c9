import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVPage
import KVReplica

/// Serves the requests that concern this node or the cluster, rather than a value.
struct NodeInfo: Sendable {
  let ownStatus: OwnStatus
  let clusterStatus: ClusterStatus
  let reach: ClusterReach
  let history: RecentMetrics
  let page: Page
  /// The threads that may read the configuration's files.
  let configurationExecutor: IOExecutor

  /// Returns the response to a request about the node or the cluster.
  func answer(_ request: NodeRequest, _ cluster: Cluster) async -> Response {
    switch request {
    case .status: return .json(ownStatus.currentStatus(cluster).json.bytes)
    case .cluster: return .json(await clusterStatus.json(cluster).bytes)
    case .history(let name): return await history(of: name, cluster)
    case .layout(let isBinary):
      guard let report = ownStatus.layout() else {
        return .failure(Failure(.unavailable, "LAYOUT: this node knows none"))
      }
      return isBinary ? .message(report.bytes) : .json(report.json.bytes)
    case .owners(let key): return .json(Self.owners(of: key, cluster.topology).bytes)
    case .pass(let key, _), .parts(let key):
      return .failure(Failure(.badRequest, "\(request.name) \(key): the port for clients gives them"))
    case .leftovers, .slots: return .failure(Failure(.badRequest, "\(request.name): the port for clients answers that"))
    case .bundle: return await fileResponse(at: cluster.configuration.offerFile)
    case .methods: return .methods
    case .welcome: return .text(Self.welcomeText(ownStatus.version))
    case .page: return .document(page.text(values: .here), page.fields)
    case .reach(let wanted):
      guard let reason = await reach.shortfall(of: wanted) else { return .text("ok\n") }
      return .failure(Failure(.unavailable, "\(cluster.configuration.nodeName): \(reason)"))
    case .health, .methodsOfNode:
      if let reason = ownStatus.health.stopReason ?? ownStatus.health.verdict.reason {
        return .failure(Failure(.unavailable, "\(cluster.configuration.nodeName): \(reason)"))
      }
      return request == .health ? .text("ok\n") : .methods
    }
  }

  private func fileResponse(at path: String?) async -> Response {
    await withTaskExecutorPreference(configurationExecutor) {
      guard let path, let bytes = try? File(path: path).contents(bytesMax: 2 << 20) else {
        return .failure(Failure(.notFound, "BUNDLE: kvctl has left none on this host"))
      }
      return .message(bytes)
    }
  }

  /// Returns the last hour's metrics of the named host, or of this node if `name` is nil.
  private func history(of name: String?, _ cluster: Cluster) async -> Response {
    guard let name, name != cluster.configuration.nodeName else { return .json(history.json.bytes) }
    guard let peer = cluster.topology.peer(named: name) else {
      return .failure(
        Failure(.notFound, "HISTORY: no host of this cluster is called \(PrintableText.escape(Array(name.utf8)))"))
    }
    let request = PeerTextRequest(
      subject: "HISTORY", head: StatusRequest.historyHead(to: peer, mark: cluster.topology.relayMark),
      answerBytesMax: RecentMetricsSeries.bytesMax)
    do throws(ExchangeError) {
      return .json(try await clusterStatus.peers.ask(request, of: peer, cluster.limits))
    } catch {
      switch error {
      case .refused(let failure), .staleLayout(let failure): return .failure(failure)
      case .broken(let reason): return .failure(Failure(.unavailable, "HISTORY: \(reason)"))
      }
    }
  }

  private static func owners(of key: Key, _ topology: Topology) -> JSONObject {
    var object = JSONObject()
    object.add("slot", key.slot.number)
    let names = topology.ownerNames(of: key.slot)
    let hosts = names.map(MemberName.host(of:))
    object.add("owners", hosts)
    if hosts != names { object.add("disks", names) }
    return object
  }

  private static func welcomeText(_ version: String) -> String {
    """
    This is kvnode \(version), a key-value store. The path is the key:

      curl -f -T FILE http://HOST:7776/KEY       store
      curl -f -o FILE http://HOST:7776/KEY       fetch
      curl -f -X DELETE http://HOST:7776/KEY     delete
      curl -f 'http://HOST:7776/PREFIX?list'     list, as JSON

    /?health says whether this node is healthy, /?status shows its state.

    """
  }
}
