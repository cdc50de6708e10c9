import KVCluster
import KVCore
import KVLinux
import KVWire

/// The nodes that kvctl sends requests to: the configured peers, the nodes named on the command line, or this host's
/// node.
struct Nodes: Sendable {
  /// The configuration, or its defaults where none was read.
  private(set) var configuration: Configuration
  /// The nodes given with `--node`.
  private let explicitEndpoints: [Endpoint]
  /// The connection options for all nodes. A named node's URL scheme can turn encryption off for that node.
  let connectionOptions: Endpoint.ConnectionOptions

  init(
    _ configuration: Configuration, named addresses: [NodeAddress],
    connectionOptions: Endpoint.ConnectionOptions = .init()
  ) {
    (self.configuration, self.connectionOptions) = (configuration, connectionOptions)
    explicitEndpoints = addresses.map { Endpoint($0.address, connectionOptions.encrypting($0.isEncrypted)) }
  }

  /// Creates a set that contains only this host's node.
  init(ownOnly configuration: Configuration, connectionOptions: Endpoint.ConnectionOptions) {
    // The node's certificate is issued for its address in the peer list, and seldom for the loopback address.
    let listed = configuration.peers.filter { $0.name == configuration.nodeName && connectionOptions.tls != nil }
    var configuration = configuration
    configuration.peers = []
    self.init(configuration, named: listed.map { NodeAddress($0.address) }, connectionOptions: connectionOptions)
  }

  /// These nodes with a short timeout, for requests whose results a command can do without.
  var withShortTimeout: Nodes {
    var nodes = self
    nodes.configuration.limits = configuration.limits.withShortTimeout
    return nodes
  }

  /// Whether the user named nodes explicitly. Only the addresses of such nodes are known.
  var hasExplicitEndpoints: Bool { !explicitEndpoints.isEmpty }

  /// The configured peers in order, if there are any; otherwise the named nodes, or else this host's node.
  var all: [Endpoint] {
    let peers = configuration.peers.map { Endpoint($0, connectionOptions) }
    if !peers.isEmpty { return peers }
    return explicitEndpoints.isEmpty ? [ownNode] : explicitEndpoints
  }

  /// The fingerprint of the peer list, or nil if no peers are configured.
  var fingerprint: String? { configuration.peers.isEmpty ? nil : topology.fingerprint }

  /// The topology derived from the configured peers.
  var topology: Topology {
    Topology(nodeName: configuration.nodeName, peers: configuration.peers, digest: MD5.digest)
  }

  /// Returns the owner of a key, or nil if the peers are unknown.
  func owner(of key: Key) -> Peer? {
    topology.owner(of: key.slot)
  }

  /// Returns the nodes to try, in order, for a request about a key. The owner comes first, because it stores the value.
  /// All other nodes relay, and know which hosts have the other copies. If this host has a cache, its own node comes
  /// first instead.
  func candidates(for key: Key) -> [Endpoint] {
    let caching = configuration.hasCache ? topology.peer(named: configuration.nodeName) : nil
    guard let owner = (caching ?? owner(of: key)).map({ Endpoint($0, connectionOptions) }) else { return all }
    return [owner] + explicitEndpoints + all.filter { $0 != owner }
  }

  /// The nodes to try, in order, for a request about the cluster.
  var candidates: [Endpoint] { configuration.peers.isEmpty ? all : explicitEndpoints + all }

  /// Runs `ask` for all nodes concurrently, and returns the results in the order of `all`.
  func mapConcurrently<Answer: Sendable>(_ ask: @escaping @Sendable (Endpoint) async -> Answer) async -> [Answer] {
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

  /// This host's node, at the address given by `Listen=`.
  private var ownNode: Endpoint {
    var endpoint = Endpoint(ownAddress, connectionOptions)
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
  /// Whether the connection is encrypted, or nil if the address has no scheme.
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

  /// Parses one or more addresses separated by commas. Blanks do not separate addresses, because a blank within one
  /// argument is more likely a quoting mistake.
  static func list(parsing text: String) throws(SettingError) -> [NodeAddress] {
    let words = text.split(separator: ",").map { String($0.drop(while: \.isWhitespace)) }
    return try (words.isEmpty ? [text] : words).map { word throws(SettingError) in try NodeAddress(parsing: word) }
  }
}

/// A node that kvctl can connect to: a configured peer, or an address from the command line.
struct Endpoint: Equatable, Sendable, CustomStringConvertible {
  /// The credentials and encryption used for connections to a node.
  struct ConnectionOptions: Sendable {
    /// The access key that is sent as a bearer token.
    var token: String?
    /// Whether kvctl found the access key by itself. Such a key is sent only to a node that has presented its
    /// certificate.
    var isTokenFound = false
    /// Whether the access key is missing only because this user may not read root's key.
    var needsRoot = false
    /// The TLS context, or nil if connections are not encrypted.
    var tls: TLSContext?
    /// The advice shown if a node's certificate is from an unknown authority.
    var authorityAdvice = "name its authority with --ca FILE or KVNODE_CA"

    /// Returns these options adjusted for a node whose address may state whether to encrypt.
    func encrypting(_ isEncrypted: Bool?) -> ConnectionOptions {
      precondition(isEncrypted != true || tls != nil, "there is nothing to encrypt with")
      return isEncrypted == false ? ConnectionOptions(token: token) : self
    }
  }

  /// The node's name, if known.
  let name: String?
  let address: PeerAddress
  private let connectionOptions: ConnectionOptions
  /// The advice shown if the node cannot be reached.
  var advice: String?
  /// The host that the node's certificate must name, if that differs from the node's address.
  var certifiedHost: PeerAddress.Host?

  init(_ peer: Peer, _ connectionOptions: ConnectionOptions = .init()) {
    (name, address, self.connectionOptions) = (peer.name, peer.address, connectionOptions)
  }

  init(_ address: PeerAddress, _ connectionOptions: ConnectionOptions = .init()) {
    (name, self.address, self.connectionOptions) = (nil, address, connectionOptions)
  }

  /// The access key that is sent as a bearer token.
  var token: String? { connectionOptions.token }

  /// The advice shown if the node requires an access key.
  var tokenAdvice: String {
    connectionOptions.needsRoot
      ? "on this host, run it as root: \(SudoAdvice.command)" : "--token-file FILE, or \(TokenOption.fileVariable)"
  }

  /// The TLS context, or nil if the connection is not encrypted.
  var tls: TLSContext? { connectionOptions.tls }

  /// Returns advice for the user about a failed connection, if there is any.
  func advice(after error: any Error) -> String? {
    guard case .tls(let error)? = error as? StreamError else { return advice }
    return error.hasUntrustedIssuer ? connectionOptions.authorityAdvice : nil
  }

  /// Two endpoints are equal if they have the same name and address.
  static func == (one: Endpoint, other: Endpoint) -> Bool { (one.name, one.address) == (other.name, other.address) }

  /// `node2 (192.0.2.12:7776)`, or the address alone.
  var description: String { name.map { "\($0) (\(address))" } ?? "\(address)" }
}
