import KVCluster
import KVCore
import KVDialect
import KVHTTP
import KVLinux
import KVWire

/// The client for all requests to other nodes: it pools connections, resolves names, batches reads, and knows which
/// peers fail.
package final class PeerClient: Sendable {
  package let pool: PeerPool
  let handshakes: HandshakeTurns
  package let local: LocalPort
  package let calls: LocalCalls
  package let watch: PeerWatch
  package let level: ClusterLevel
  package let slow: SlowPeers
  /// Returns the `MemberName` of the disk that sends the requests.
  private let ownName: @Sendable () -> String
  /// Returns the host's current topology, for transfers that outlast the snapshot with which they began.
  package let topology: @Sendable () -> Topology?
  package let names: PeerAddressResolver
  package let metrics: Metrics
  /// Returns the cluster secret with which requests are signed, or nil if there is none.
  package let secret: @Sendable () -> ClusterSecret?
  /// Returns the TLS context for connections to peers, or nil if they are not encrypted.
  package let tls: @Sendable () -> TLSContext?
  /// Opens a connection. Simulations replace this function.
  let dial: Dialer
  /// Runs batches, and requests that outlive their callers.
  let backgroundTasks: BackgroundTasks
  let valueReads: Batcher<ReadRequest, SmallValueResponse>
  let votes: VoteBatches
  package let forecast = SmallValueForecast()

  /// Connects to the first of the addresses that responds within `timeout`, and returns a stream with the given idle
  /// timeout.
  package typealias Dialer =
    @Sendable (_ addresses: [SocketAddress], _ timeout: Duration, _ idleTimeout: Duration) async throws(StreamError) ->
    Stream

  package init(
    watch: PeerWatch, level: ClusterLevel = ClusterLevel(), names: PeerAddressResolver, metrics: Metrics,
    backgroundTasks: BackgroundTasks,
    secret: @escaping @Sendable () -> ClusterSecret? = { nil },
    tls: @escaping @Sendable () -> TLSContext? = { nil }, dial: @escaping Dialer = Stream.connect,
    ownName: @escaping @Sendable () -> String = { "" }, localHandlers: @escaping LocalCalls.Handlers = { _ in nil },
    topology: @escaping @Sendable () -> Topology? = { nil }, beside host: PeerClient? = nil
  ) {
    (pool, local, slow, self.ownName) = (
      host?.pool ?? PeerPool(), host?.local ?? LocalPort(), host?.slow ?? SlowPeers(), ownName
    )
    handshakes = host?.handshakes ?? HandshakeTurns()
    calls = host?.calls ?? LocalCalls(backgroundTasks, handlers: localHandlers)
    (self.secret, self.tls, self.dial, self.topology) = (secret, tls, dial, topology)
    (self.watch, self.level) = (watch, level)
    self.names = names
    self.metrics = metrics
    self.backgroundTasks = backgroundTasks
    votes = host?.votes ?? VoteBatches(backgroundTasks)
    // For a single client, a relayed GET is just as fast and never wastes a round trip.
    valueReads = Batcher(backgroundTasks: backgroundTasks, readersMin: 2)
  }

  /// Returns a client for one of the host's additional disks. It shares this client's connections and its knowledge of
  /// other hosts.
  package func forDisk(_ name: @escaping @Sendable () -> String, backgroundTasks: BackgroundTasks) -> PeerClient {
    PeerClient(
      watch: watch, level: level, names: names, metrics: metrics, backgroundTasks: backgroundTasks, secret: secret,
      tls: tls,
      dial: dial, ownName: name, topology: topology, beside: self)
  }

  package var health: PeerHealth { PeerHealth(watch: watch, slow: slow, ownName: ownName) }

  /// Returns whether the peer is a disk of this host.
  package func isLocal(_ peer: Peer) -> Bool { peer.host == MemberName.host(of: ownName()) }

  /// Discards the pooled connections and the recorded state of peers. Called when the peer list changes.
  package func clear() {
    pool.clear()
    watch.clear()
    names.clear()
    forecast.clear()
  }
}

/// A request to another node whose response is a text.
package struct PeerTextRequest: Sendable {
  /// The subject that error messages name, such as `LIST`.
  package let subject: String
  package let head: HTTPRequestHead
  package let answerBytesMax: Int
  /// Whether the request is sent even to a host whose release is too old.
  fileprivate var reachesOutdatedHosts = false
  /// Whether no client waits for the response.
  fileprivate var isBackground = false

  package init(subject: String, head: HTTPRequestHead, answerBytesMax: Int) {
    (self.subject, self.head, self.answerBytesMax) = (subject, head, answerBytesMax)
  }
}

/// Sends text requests to other nodes. This is a protocol so that tests can replace it.
package protocol PeerTextClient: Sendable {
  /// Sends the request, and returns the body of the response.
  func ask(_ request: PeerTextRequest, of peer: Peer, _ limits: Limits) async throws(ExchangeError) -> [UInt8]
  /// Returns the error to throw for a response that violates the protocol.
  func malformed(_ error: HTTPSyntaxError, _ request: PeerTextRequest, of peer: Peer) -> ExchangeError
  /// Returns whether the named host is much slower than the others.
  func isSlow(_ name: String) -> Bool
}

extension PeerTextClient {
  package func isSlow(_ name: String) -> Bool { false }

  /// Asks a host for its status, even if its release is too old for other requests.
  package func status(of peer: Peer, _ cluster: Cluster, within timeout: Duration, isBackground: Bool = false)
    async throws(ExchangeError) -> NodeStatus
  {
    var request = PeerTextRequest(
      subject: "STATUS", head: StatusRequest.head(to: peer, mark: cluster.topology.relayMark),
      answerBytesMax: NodeStatus.bytesMax)
    (request.reachesOutdatedHosts, request.isBackground) = (true, isBackground)
    var limits = cluster.limits
    limits.idleTimeout = min(limits.idleTimeout, timeout)
    let text = try await ask(request, of: peer, limits)
    do throws(NodeStatusError) { return try NodeStatus(parsing: text) } catch {
      throw malformed(.bad("a status with \(error.reason)"), request, of: peer)
    }
  }
}

extension PeerClient: PeerTextClient {
  package func isSlow(_ name: String) -> Bool { slow.isSlow(name) }

  package func ask(_ request: PeerTextRequest, of peer: Peer, _ limits: Limits) async throws(ExchangeError) -> [UInt8] {
    var link = PeerLink(
      peers: self, peer: peer, limits: limits, subject: request.subject, isBackground: request.isBackground)
    link.reachesOutdatedHosts = request.reachesOutdatedHosts
    return try await link.text(request.head, bytesMax: request.answerBytesMax)
  }

  package func malformed(_ error: HTTPSyntaxError, _ request: PeerTextRequest, of peer: Peer) -> ExchangeError {
    metrics.countFailure(of: peer.name, .malformed)
    return .refused(PeerError.malformed(error).failure(request.subject, peer))
  }
}
