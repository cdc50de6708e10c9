import KVHTTP

/// What a client or another node asks of this one, in whatever dialect it was said. It is passed through many hands, each
/// of which would hold all of it.
package indirect enum Request: Equatable, Sendable {
  /// Something about the value of a key.
  case value(ValueRequest)
  /// A step of a resumable upload.
  case upload(ResumableRequest)
  /// Which keys there are.
  case list(ListRequest)
  /// Something about this node rather than a key, asked by a client or, with its mark, by another node.
  case node(NodeRequest, relayed: RelayMark? = nil)
  /// Something about access keys or rules.
  case settings(SettingsRequest)
  /// Something about the versions of keys.
  case versions(VersionRequest)
  /// What only nodes ask each other; the body says what.
  case message(RelayMark)

  /// The request in words, for errors: `GET mykey`.
  package var subject: String {
    switch self {
    case .value(let request): request.subject
    case .upload(let request): request.subject
    case .versions(let request): request.subject
    case .list, .node, .settings, .message: operationName
    }
  }

  /// The request in one word.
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

  /// Whether a body belongs to it: one that comes with any other request must turn out to be empty.
  package var hasBody: Bool {
    switch self {
    case .value(let request): request.operation == .put
    case .upload(let request): request.operation == .put
    case .list, .node, .versions: false
    case .settings(let request): request == .addToken
    case .message: true
    }
  }

  /// Why no client may ask this, whatever it may do else; nil if clients may.
  package var reservation: Failure? {
    if let wrapped, wrapped.isOfFollower {
      return Failure(.badRequest, "\(subject): \(Original.field) is for a plain PUT or DELETE; nothing was done")
    }
    if let wrapped { return Request.value(wrapped).reservation }
    if case .value(let request) = self, request.options.isComposed {
      return Failure(.badRequest, "\(subject): only nodes make values of others")
    }
    if case .value(let request) = self, request.options.storedAtNanoseconds != nil, !request.isOfFollower {
      return Failure(.badRequest, "\(subject): only nodes say when a value was stored")
    }
    if case .node(.slots, _) = self { return Failure(.badRequest, "\(subject): ask for those of a bucket, by S3") }
    let isReserved =
      switch self {
      case .value(let request): request.key.isReserved
      case .upload(let request): request.key.isReserved
      case .list(let request): request.isOfReserved
      case .node(.parts(let key), _): key.isReserved
      case .versions(let request): Key.isReserved(request.keys)
      case .node, .settings, .message: false
      }
    guard isReserved else { return nil }
    let prefix = PrintableText.escape(Key.reservedPrefix)
    return Failure(.badRequest, "\(subject): keys that begin with \(prefix) are the nodes' own")
  }

  /// The PUT that the creation of an upload or a restore comes to.
  private var wrapped: ValueRequest? {
    if case .upload(let upload) = self, case .create(let request) = upload.action { return request }
    if case .versions(.restore(let request, _)) = self { return request }
    return nil
  }

  /// Whether it says that a follower sends it.
  package var isOfFollower: Bool {
    switch self {
    case .value(let request): request.isOfFollower
    case .versions(.remove(_, _, let isOfFollower)): isOfFollower
    default: false
    }
  }

  /// The key whose value or versions it may change.
  package var changedKey: Key? {
    switch self {
    case .value(let request): request.operation.isRead ? nil : request.key
    case .upload(let request): request.operation == .put ? request.key : nil
    case .versions(.remove(let key, _, _)): key
    case .versions(.restore(let request, _)): request.key
    case .list, .node, .settings, .versions, .message: nil
    }
  }

  /// Has a value stored only where there is none.
  package mutating func demandAbsence() {
    switch self {
    case .value(var request):
      request.preconditions.demandAbsence()
      self = .value(request)
    case .upload(var request):
      request.onlyCreates = true
      self = .upload(request)
    case .list, .node, .settings, .versions, .message: break
    }
  }

  /// Has a version that it makes name that writer, unless a follower has stated another.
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

  /// Set when another node asks, for a client or for itself.
  package var relayed: RelayMark? {
    switch self {
    case .value(let request): request.relayed
    case .upload, .settings, .versions: nil
    case .list(let request): request.relayed
    case .node(_, let mark): mark
    case .message(let mark): mark
    }
  }
}

/// What is asked about a node itself.
package enum NodeRequest: Equatable, Sendable {
  /// What it is and how it does, in figures.
  case status
  /// The same of every node of its list.
  case cluster
  /// What it has had to do in the last hour, or another node has.
  case history(of: String?)
  /// The layout in force and the list of each host: binary for programs of this source tree, or JSON for others.
  case layout(isBinary: Bool)
  /// Which nodes answer for a key, whether or not it has a value.
  case owners(of: Key)
  /// The list of the parts of a key's value.
  case parts(of: Key)
  /// The space that uploads take beside the values.
  case leftovers(LeftoversRequest)
  /// One disk's part of the digests and keys of slots.
  case slots(SlotsRequest)
  /// Something to show in a query, by which a browser fetches the key's value without a token.
  case pass(to: Key, seconds: Int = ReadPass.lifetimeSeconds)
  /// The sealed files that root's kvctl offers to hosts that have missed a change.
  case bundle
  /// Whether it does well, for a balancer that chooses among nodes.
  case health
  /// Whether it reaches enough of the cluster.
  case reach(Reach)
  /// What answers here, for people.
  case welcome
  /// The same for people with a browser: a page to look at the cluster, and to store and fetch with.
  case page
  /// Which methods there are for a key.
  case methods
  /// The same of the node as a whole, which has none while it does not do well.
  case methodsOfNode

  /// How much of the cluster a health probe asks for.
  package enum Reach: Sendable {
    /// Half of the hosts, and a quorum for some keys: a proxy finds no much better host.
    case serve
    /// A quorum for every key.
    case readAll, writeAll
  }

  /// The question in one word.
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
