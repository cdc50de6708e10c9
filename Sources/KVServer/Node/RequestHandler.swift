import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVReplica
import KVWire

/// Dispatches each kind of request to the component that serves it. Like `ValueService`, one instance is shared by all
/// connections.
final class RequestHandler: DiskService {
  let current: CurrentCluster
  let values: LargeValues
  let uploads: ResumableUploads
  let sender: AnswerSender
  let node: NodeInfo
  let peerRequests: PeerRequestHandler

  init(current: CurrentCluster, values: LargeValues, node: NodeInfo, peerRequests: PeerRequestHandler) {
    (self.current, self.values, self.node, self.peerRequests) = (current, values, node, peerRequests)
    (uploads, sender) = (ResumableUploads(values), values.singleFiles.sender)
  }

  var files: ValueService { values.singleFiles }

  /// Returns the route of a request about a value. All other requests are served by this node.
  static func route(_ arrival: Client.Arrival, _ topology: Topology) -> Topology.Route {
    guard case .request(.value(let request)) = arrival, request.options.blob == nil else { return .own(.standalone) }
    return topology.route(request.key.slot, relayedBy: request.relayMark, about: request.subject)
  }

  /// Executes a request. `signature` is the signature that another node sent with it, if any.
  nonisolated(nonsending) func answer(
    _ request: Request, _ route: Topology.Route, _ cluster: Cluster, _ signature: PeerSignature?,
    _ body: inout RequestBody
  ) async throws(ExchangeError) -> Answer {
    if !request.hasBody { try await body.receiveNothing(for: request) }
    switch request {
    case .value(let request): return try await values.answer(request, route, cluster, &body)
    case .upload(let request): return try await uploads.answer(request, cluster, &body)
    case .node(.parts(let key), let mark):
      // A node sends this request only to report that it has seen one of the parts fail.
      if mark != nil { try await values.examineForPeer(key) }
      return try await parts(of: key)
    case .node(.leftovers(let request), _):
      let leftovers = try await body.keepInformed(if: true) { [values] () async throws(ExchangeError) in
        try await values.leftovers(request)
      }
      return Answer(.json(leftovers.json.bytes))
    case .node(.slots(let request), let mark?): return Answer(.message(try await files.slots(request, for: mark).bytes))
    case .list(let request):
      let found = try await values.list(request, cluster)
      let page = (request.relayMark == nil ? found.forClients : found).serialized(as: request.format)
      return Answer(request.format == .lines ? .text(String(decoding: page, as: UTF8.self)) : .json(page))
    case .node(let request, _):
      if request == .methods || request == .methodsOfNode, let bytesMax = cluster.limits.valueBytesMax {
        body.answerFields = [ResumableRequest.Field.limit: "max-size=\(bytesMax)"]
      }
      return Answer(await node.answer(request, cluster))
    case .versions(let request):
      // A restore copies the value, so its duration depends on the value's size.
      return try await body.keepInformed(if: request.isRestore) { [values] () async throws(ExchangeError) in
        try await VersionedValues(values: values).answer(request)
      }
    case .settings: preconditionFailure("only the connection knows who asks")
    case .message(let mark):
      let message = try await body.receiveMessage(request, signature)
      let reply = try await peerRequests.answer(message, to: mark, cluster) { keys throws(ExchangeError) in
        try await values.singleFiles.deleteEach(keys)
      }
      return Answer(.message(reply))
    }
  }

  /// Returns the list of a value's parts. The response is empty if the value is a single file or does not exist.
  private func parts(of key: Key) async throws(ExchangeError) -> Answer {
    Answer(.text(String(decoding: try await values.partList(of: key)?.list.encoded ?? [], as: UTF8.self)))
  }
}
