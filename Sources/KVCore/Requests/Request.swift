import KVHTTP

/// A request from a client or another node, independent of the dialect in which it arrived. The enum is indirect
/// because it is passed through many functions, each of which would otherwise hold a full copy.
package indirect enum Request: Equatable, Sendable {
  /// A read, write or deletion of a key's value.
  case value(ValueRequest)
  /// A step of a resumable upload.
  case upload(ResumableRequest)
  /// A listing of keys.
  case list(ListRequest)
  /// A request about this node rather than a key. `relayed` is set if it comes from another node.
  case node(NodeRequest, relayed: RelayMark? = nil)
  /// A request about access keys or rules.
  case settings(SettingsRequest)
  /// A request about the versions of keys.
  case versions(VersionRequest)
  /// A message between nodes, which is encoded in the body.
  case message(RelayMark)

  /// Describes the request in error messages: `GET mykey`.
  package var subject: String {
    switch self {
    case .value(let request): request.subject
    case .upload(let request): request.subject
    case .versions(let request): request.subject
    case .list, .node, .settings, .message: operationName
    }
  }

  /// The name of the operation, as one word.
  package var operationName: String {
    switch self {
    case .value(let request): request.operation.rawValue
    case .upload(let request): request.operation.rawValue
    case .list: "LIST"
    case .node(let request, _): request.name
    case .settings(let request): request.name
    case .versions(let request): request.name
    case .message: "MESSAGE"
    }
  }

  /// Whether this kind of request has a body. Any body sent with another request must be empty.
  package var hasBody: Bool {
    switch self {
    case .value(let request): request.operation == .put
    case .upload(let request): request.operation == .put
    case .list, .node, .versions: false
    case .settings(let request): request == .addToken
    case .message: true
    }
  }

  /// The failure to return if the request is reserved for nodes, regardless of the client's permissions; nil if clients
  /// may send it.
  package var nodeOnlyRefusal: Failure? {
    if let underlyingPut, underlyingPut.isFromFollower {
      return Failure(.badRequest, "\(subject): \(SourceMetadata.field) is for a plain PUT or DELETE; nothing was done")
    }
    if let underlyingPut { return Request.value(underlyingPut).nodeOnlyRefusal }
    if case .value(let request) = self, request.options.isComposed {
      return Failure(.badRequest, "\(subject): only nodes make values of others")
    }
    if case .value(let request) = self, request.options.storedAtNanoseconds != nil, !request.isFromFollower {
      return Failure(.badRequest, "\(subject): only nodes say when a value was stored")
    }
    if case .node(.slots, _) = self { return Failure(.badRequest, "\(subject): ask for those of a bucket, by S3") }
    let isReserved =
      switch self {
      case .value(let request): request.key.isReserved
      case .upload(let request): request.key.isReserved
      case .list(let request): request.listsReservedKeys
      case .node(.parts(let key), _): key.isReserved
      case .versions(let request): Key.isReserved(request.keyOrPrefix)
      case .node, .settings, .message: false
      }
    guard isReserved else { return nil }
    let prefix = PrintableText.escape(Key.reservedPrefix)
    return Failure(.badRequest, "\(subject): keys that begin with \(prefix) are the nodes' own")
  }

  /// The PUT that underlies the creation of an upload or the restoring of a version.
  private var underlyingPut: ValueRequest? {
    if case .upload(let upload) = self, case .create(let request) = upload.action { return request }
    if case .versions(.restore(let request, _)) = self { return request }
    return nil
  }

  /// Whether the request claims to come from a follower.
  package var isFromFollower: Bool {
    switch self {
    case .value(let request): request.isFromFollower
    case .versions(.remove(_, _, let isOfFollower)): isOfFollower
    default: false
    }
  }

  /// The key whose value or versions the request may change.
  package var changedKey: Key? {
    switch self {
    case .value(let request): request.operation.isRead ? nil : request.key
    case .upload(let request): request.operation == .put ? request.key : nil
    case .versions(.remove(let key, _, _)): key
    case .versions(.restore(let request, _)): request.key
    case .list, .node, .settings, .versions, .message: nil
    }
  }

  /// Restricts a write to keys that have no value yet.
  package mutating func requireAbsence() {
    switch self {
    case .value(var request):
      request.preconditions.requireAbsence()
      self = .value(request)
    case .upload(var request):
      request.onlyCreates = true
      self = .upload(request)
    case .list, .node, .settings, .versions, .message: break
    }
  }

  /// Records `writer` on the version that the request creates, unless a follower has stated another writer.
  package mutating func attribute(to writer: VersionWriter) {
    switch self {
    case .value(var request) where !request.operation.isRead && request.options.versionTerms.writer == nil:
      request.options.versionTerms.writer = writer
      self = .value(request)
    case .versions(.restore(var request, let name)):
      request.options.versionTerms.writer = writer
      self = .versions(.restore(request, name))
    default: break
    }
  }

  /// Set if the request comes from another node, either on behalf of a client or for the node itself.
  package var relayMark: RelayMark? {
    switch self {
    case .value(let request): request.relayMark
    case .upload, .settings, .versions: nil
    case .list(let request): request.relayMark
    case .node(_, let mark): mark
    case .message(let mark): mark
    }
  }
}

/// A request about a node or the cluster, rather than for a value.
package enum NodeRequest: Equatable, Sendable {
  /// The node's identity, health and statistics.
  case status
  /// The status of every node in the peer list.
  case cluster
  /// The last hour's metrics of this node, or of the named node.
  case history(of: String?)
  /// The layout in force and the list of each host: binary for programs of this source tree, or JSON for others.
  case layout(isBinary: Bool)
  /// The nodes that own a key, whether or not the key has a value.
  case owners(of: Key)
  /// The list of the parts of a key's value.
  case parts(of: Key)
  /// The space that uploads occupy in addition to the stored values.
  case leftovers(LeftoversRequest)
  /// One disk's part of the digests and keys of slots.
  case slots(SlotsRequest)
  /// A `ReadPass`, with which a browser can fetch the key's value without an access key.
  case pass(to: Key, seconds: Int = ReadPass.lifetimeSeconds)
  /// The sealed files that root's kvctl offers to hosts that have missed a change.
  case bundle
  /// Whether the node is healthy, for a load balancer.
  case health
  /// Whether the node can reach enough of the cluster.
  case reach(Reach)
  /// A short text for people that identifies the service.
  case welcome
  /// The web page for viewing the cluster and for uploading and downloading values.
  case page
  /// The HTTP methods that are allowed for a key.
  case methods
  /// The HTTP methods of the node as a whole. An unhealthy node offers none.
  case methodsOfNode

  /// How much of the cluster must be reachable for a health probe to succeed.
  package enum Reach: Sendable {
    /// Half of the hosts, and a quorum for some keys. A proxy would then find no much better host.
    case serve
    /// A quorum for every key.
    case readAll, writeAll
  }

  /// The name of the request, as one word.
  package var name: String {
    switch self {
    case .status: "STATUS"
    case .cluster: "CLUSTER"
    case .history: "HISTORY"
    case .layout: "LAYOUT"
    case .owners: "OWNERS"
    case .parts: "PARTS"
    case .leftovers: "LEFTOVERS"
    case .slots: "SLOTS"
    case .pass: "PASS"
    case .bundle: "BUNDLE"
    case .health, .reach: "HEALTH"
    case .welcome: "WELCOME"
    case .page: "PAGE"
    case .methods, .methodsOfNode: "OPTIONS"
    }
  }
}
