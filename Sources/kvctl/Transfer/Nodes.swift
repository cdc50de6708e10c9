import KVCluster
import KVCore
import KVLinux
import KVWire

/// Whom kvctl asks: the peers of the configuration, the nodes named on the command line, or this host's node.
struct Nodes: Sendable {
  /// The configuration, or its defaults where none was read.
  private(set) var configuration: Configuration
  /// The nodes of `--node`.
  private let named: [Endpoint]
  /// How all others are spoken to.
  let manner: Endpoint.Manner

  init(_ configuration: Configuration, named addresses: [NodeAddress], manner: Endpoint.Manner = .init()) {
    (self.configuration, self.manner) = (configuration, manner)
    named = addresses.map { Endpoint($0.address, manner.encrypting($0.isEncrypted)) }
  }

  /// This host's node alone.
  init(ownOnly configuration: Configuration, manner: Endpoint.Manner) {
    // Its certificate is for its address in the list, and seldom for the loopback address.
    let listed = configuration.peers.filter { $0.name == configuration.nodeName && manner.tls != nil }
    var configuration = configuration
    configuration.peers = []
    self.init(configuration, named: listed.map { NodeAddress($0.address) }, manner: manner)
  }

  /// The same nodes, for questions that a command can do without.
  var impatient: Nodes {
    var nodes = self
    nodes.configuration.limits = configuration.limits.forState
    return nodes
  }

  /// Whether the user named nodes, of which nothing else is known.
  var isNamed: Bool { !named.isEmpty }

  /// The cluster's nodes in order, where they are known; else the nodes that were named, or this host's own.
  var all: [Endpoint] {
    let peers = configuration.peers.map { Endpoint($0, manner) }
    if !peers.isEmpty { return peers }
    return named.isEmpty ? [ownNode] : named
  }

  /// The fingerprint of the peer list, where it is known.
  var fingerprint: String? { configuration.peers.isEmpty ? nil : topology.fingerprint }

  /// What follows from the configuration's peers.
  var topology: Topology {
    Topology(nodeName: configuration.nodeName, peers: configuration.peers, digest: MD5.digest)
  }

  /// The owner of a key, where the peers are known.
  func owner(of key: Key) -> Peer? {
    topology.owner(of: key.slot)
  }

  /// The nodes to ask about a key, the next if one does not answer: first its owner, which has the value itself. All others
  /// relay, and know which hosts have the other copies. If this host has a cache, its own node comes first.
  func candidates(for key: Key) -> [Endpoint] {
    let caching = configuration.hasCache ? topology.peer(named: configuration.nodeName) : nil
    guard let owner = (caching ?? owner(of: key)).map({ Endpoint($0, manner) }) else { return all }
    return [owner] + named + all.filter { $0 != owner }
  }

  /// The nodes to ask about the cluster, the next where one cannot be reached.
  var candidates: [Endpoint] { configuration.peers.isEmpty ? all : named + all }

  /// Asks all nodes at once. The answers come in the order of the nodes.
  func each<Answer: Sendable>(_ ask: @escaping @Sendable (Endpoint) async -> Answer) async -> [Answer] {
    let (endpoints, executor) = (all, IOExecutor.current)
    return await withTaskGroup(of: (Int, Answer).self) { group in
      for (index, endpoint) in endpoints.enumerated() {
        group.addTask(executorPreference: executor) { (index, await ask(endpoint)) }
      }
      var answers: [Int: Answer] = [:]
      for await (index, answer) in group { answers[index] = answer }
      return endpoints.indices.compactMap { answers[$0] }
    }
  }

  /// The node of this host, by its `Listen=`.
  private var ownNode: Endpoint {
    var endpoint = Endpoint(ownAddress, manner)
    if let listen = configuration.listen.first, listen.port != Configuration(nodeName: "").listen.first?.port {
      endpoint.advice = "the port is from Listen=, and under systemd kvnode.socket must have the same"
    } else {
      endpoint.advice = "start kvnode on this host, or name another with --node or KVNODE_NODES"
    }
    return endpoint
  }

  private var ownAddress: PeerAddress {
    let loopback = IPAddress.v4(0x7f00_0001)
    switch configuration.listen.first {
    case .address(let address, let port) where !address.isUnspecified:
      return PeerAddress(host: .address(address), port: port)
    case .port(let port), .address(_, let port):
      return PeerAddress(host: .address(loopback), port: port)
    case nil:
      return PeerAddress(host: .address(loopback))
    }
  }
}

/// A node as a user names it: `host:port`, `https://host:port` or `http://host:port`.
struct NodeAddress: Sendable, Equatable {
  let address: PeerAddress
  /// Whether the connection to it is encrypted; nil if that was not said.
  let isEncrypted: Bool?

  init(_ address: PeerAddress, isEncrypted: Bool? = nil) { (self.address, self.isEncrypted) = (address, isEncrypted) }

  init(parsing text: String) throws(SettingError) {
    let schemes = [("https://", true), ("http://", false)]
    guard let (scheme, isEncrypted) = schemes.first(where: { text.lowercased().hasPrefix($0.0) }) else {
      self.init(try PeerAddress(parsing: text))
      return
    }
    let rest = text.dropFirst(scheme.count)
    self.init(try PeerAddress(parsing: String(rest.hasSuffix("/") ? rest.dropLast() : rest)), isEncrypted: isEncrypted)
  }

  /// Reads one or more, separated by commas. A blank within one argument is more likely a mistake in quoting.
  static func list(parsing text: String) throws(SettingError) -> [NodeAddress] {
    let words = text.split(separator: ",").map { String($0.drop(while: \.isWhitespace)) }
    return try (words.isEmpty ? [text] : words).map { word throws(SettingError) in try NodeAddress(parsing: word) }
  }
}

/// A node that can be asked: a peer of the configuration, or an address from the command line.
struct Endpoint: Equatable, Sendable, CustomStringConvertible {
  /// How a node is spoken to.
  struct Manner: Sendable {
    /// What it is shown, so that it knows who asks.
    var token: String?
    /// Whether kvctl has found the token by itself. Only a node that has shown its certificate gets such a token.
    var isTokenFound = false
    /// Whether there is no token only because this user may not read root's.
    var needsRoot = false
    /// What connections are encrypted with; nil if they are not.
    var tls: TLSContext?
    /// What to do if a node's certificate is from an unknown authority.
    var authorityAdvice = "name its authority with --ca FILE or KVNODE_CA"

    /// The same for a node of which it may have been said whether to encrypt.
    func encrypting(_ isEncrypted: Bool?) -> Manner {
      precondition(isEncrypted != true || tls != nil, "there is nothing to encrypt with")
      return isEncrypted == false ? Manner(token: token) : self
    }
  }

  /// The node's name, where it is known.
  let name: String?
  let address: PeerAddress
  private let manner: Manner
  /// What to check if it cannot be reached.
  var advice: String?
  /// What its certificate must be for, if that is not its address.
  var certifiedHost: PeerAddress.Host?

  init(_ peer: Peer, _ manner: Manner = .init()) { (name, address, self.manner) = (peer.name, peer.address, manner) }

  init(_ address: PeerAddress, _ manner: Manner = .init()) {
    (name, self.address, self.manner) = (nil, address, manner)
  }

  /// What it is shown, so that it knows who asks.
  var token: String? { manner.token }

  /// What to do if it asks for a token.
  var tokenAdvice: String {
    manner.needsRoot
      ? "on this host, run it as root: \(ForgottenSudo.command)" : "--token-file FILE, or \(TokenOption.fileVariable)"
  }

  /// What the connection to it is encrypted with; nil if it is not.
  var tls: TLSContext? { manner.tls }

  /// What to do about a failed connection, if anything is known.
  func advice(after error: any Error) -> String? {
    guard case .tls(let error)? = error as? StreamError else { return advice }
    return error.isOfUnknownAuthority ? manner.authorityAdvice : nil
  }

  /// Whether both are the same node.
  static func == (one: Endpoint, other: Endpoint) -> Bool { (one.name, one.address) == (other.name, other.address) }

  /// `node2 (192.0.2.12:7776)`, or the address alone.
  var description: String { name.map { "\($0) (\(address))" } ?? "\(address)" }
}
