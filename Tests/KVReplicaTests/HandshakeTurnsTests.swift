import KVCluster
import KVCore
import KVLinux
import KVWire
import Logging
import Synchronization
import TestSupport
import Testing

@testable import KVReplica

/// Messages to a host open one encrypted connection at a time.
@Suite(.hangLimit) struct HandshakeTurnsTests {
  private static let loopback = PeerAddress.Host.address(.v4(0x7F00_0001))
  private static let peer = Peer(name: "node2", address: PeerAddress(host: loopback, port: 2))
  private static let otherPeer = Peer(name: "node3", address: PeerAddress(host: loopback, port: 3))

  /// A dialer whose attempts hang until the test makes them fail.
  private final class HangingDialer: Sendable {
    private let state = Mutex((timeouts: [Duration](), isFailing: false))
    private let changed = Event()

    /// The timeout of each attempt so far.
    var timeouts: [Duration] { state.withLock { $0.timeouts } }

    func dial(timeout: Duration) async throws(StreamError) -> Stream {
      state.withLock { $0.timeouts.append(timeout) }
      changed.signal()
      _ = await changed.wait(until: .after(.seconds(3600))) { state.withLock { $0.isFailing } }
      throw .stopped
    }

    func failAttempts() {
      state.withLock { $0.isFailing = true }
      changed.signal()
    }

    func reaches(attemptCount: Int) async -> Bool {
      await changed.wait(until: .after(.seconds(60))) { timeouts.count >= attemptCount }
    }
  }

  /// A request that must not wait for a message's handshake with `peer`.
  enum IndependentRequest: CaseIterable {
    case transfer, messageToOtherHost, unencryptedMessage
  }

  private let certificates: Certificates
  private let connecting: TLSContext
  private let dialer = HangingDialer()

  init() throws {
    certificates = try Certificates()
    try certificates.make("hosts", [("server", [Self.loopback])])
    connecting = try TLSContext(connectingTo: certificates.path("hosts.pem"))
  }

  @Test func aWaitingMessageUsesAConnectionThatWasPooledMeanwhile() async throws {
    let accepting = try TLSContext(
      accepting: certificates.certificate("server"), minimumVersion: .tls12, peerAuthoritiesFile: nil,
      clientAuthoritiesFile: nil)
    let peers = client(tls: connecting)
    try await Wire.test {
      async let first: Void = sendMessage(peers)
      #expect(await dialer.reaches(attemptCount: 1))
      async let second: Void = sendMessage(peers.forDisk({ "node1/1" }, backgroundTasks: peers.backgroundTasks))
      let pair = try await Loopback.encryptedStreams(connecting, accepting, to: Self.loopback)
      peers.pool.put(pair.near.take(), Self.peer.address)
      dialer.failAttempts()
      try #require(dialer.timeouts.count == 1)
      var server = pair.far.take()
      #expect(try await server.fill(bytesMax: 1 << 16))
      try await server.send(Array("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n".utf8))
      _ = await (first, second)
      #expect(dialer.timeouts.count == 1)
    }
  }

  @Test func aFailedAttemptPassesTheTurnOn() async throws {
    let peers = client(tls: connecting)
    try await Wire.test {
      async let first: Void = sendMessage(peers)
      async let second: Void = sendMessage(peers)
      #expect(await dialer.reaches(attemptCount: 1))
      dialer.failAttempts()
      #expect(await dialer.reaches(attemptCount: 2))
      _ = await (first, second)
    }
  }

  @Test func theWaitForATurnIsLimitedAndCountsTowardsTheConnectTimeout() async throws {
    let peers = client(tls: connecting)
    try await Wire.test {
      async let first: Void = sendMessage(peers)
      #expect(await dialer.reaches(attemptCount: 1))
      async let second: Void = sendMessage(peers, connectTimeout: .milliseconds(30))
      try #require(await dialer.reaches(attemptCount: 2))
      #expect(dialer.timeouts[1] <= .milliseconds(20))
      dialer.failAttempts()
      _ = await (first, second)
    }
  }

  @Test(arguments: IndependentRequest.allCases) func otherRequestsDoNotWait(request: IndependentRequest) async throws {
    let peers = client(tls: request == .unencryptedMessage ? nil : connecting)
    try await Wire.test {
      async let first: Void = sendMessage(peers)
      #expect(await dialer.reaches(attemptCount: 1))
      async let second: Void = send(request, peers)
      #expect(await dialer.reaches(attemptCount: 2))
      dialer.failAttempts()
      _ = await (first, second)
    }
  }

  private func client(tls: TLSContext?) -> PeerClient {
    PeerClient(
      watch: PeerWatch(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }),
      names: PeerAddressResolver(threads: Wire.executor), metrics: Metrics(),
      backgroundTasks: BackgroundTasks(on: [Wire.executor]), tls: { tls },
      dial: { [dialer] (_, timeout, _) async throws(StreamError) -> Stream in try await dialer.dial(timeout: timeout) })
  }

  private func send(_ request: IndependentRequest, _ peers: PeerClient) async {
    switch request {
    case .transfer:
      var limits = Limits()
      limits.connectTimeout = .seconds(3600)
      _ = try? await PeerLink(peers: peers, peer: Self.peer, limits: limits, subject: "GET a")
        .connect(isRepeatable: true)
    case .messageToOtherHost: await sendMessage(peers, to: Self.otherPeer)
    case .unencryptedMessage: await sendMessage(peers)
    }
  }

  private func sendMessage(_ peers: PeerClient, to peer: Peer = peer, connectTimeout: Duration = .seconds(3600)) async {
    var configuration = Configuration(nodeName: "node1")
    configuration.limits.connectTimeout = connectTimeout
    _ = await peers.ask(.tokenUses, of: peer, Cluster(configuration))
  }
}
