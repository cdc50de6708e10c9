import KVCore
import KVHTTP
import KVLinux
import KVWire
import Logging
import Testing
import TestSupport

@testable import KVReplica

@Suite(.hangLimit) struct PeerLinkTests {
  private static let loopback = PeerAddress.Host.address(.v4(0x7F00_0001))

  private let peer = Peer(name: "node2", address: PeerAddress(host: Self.loopback, port: ListeningPort.closed))
  private let certificates: Certificates
  private let connecting: TLSContext

  init() throws {
    certificates = try Certificates()
    try certificates.make("hosts", [("server", [Self.loopback])])
    connecting = try TLSContext(connectingTo: certificates.path("hosts.pem"))
  }

  /// A transfer may give its connection back after a reload that has changed how nodes speak to each other.
  @Test(arguments: [true, false]) func onlyConnectionsLikeNewOnesAreTakenFromThePool(isEncrypted: Bool) async throws {
    let context = isEncrypted ? connecting : nil
    try await Wire.test {
      let peers = client(tls: context)
      let plain = try await Loopback.streams()
      let encrypted = try await Loopback.encryptedStreams(connecting, try accepting(), to: Self.loopback)
      let link = PeerLink(peers: peers, peer: peer, limits: Limits(), subject: "GET a")
      peers.pool.put((isEncrypted ? encrypted : plain).near.take(), peer.address)
      peers.pool.put((isEncrypted ? plain : encrypted).near.take(), peer.address)
      let taken = try await link.connect(isRepeatable: true)
      let found = (taken.isReused, taken.stream.isEncrypted)
      #expect(found == (true, isEncrypted))
      // The peer does not listen for a new connection.
      await #expect(throws: ExchangeError.self) { _ = try await link.connect(isRepeatable: true) }
    }
  }

  @Test(arguments: [("503 Service Unavailable", true), ("503 Busy\r\nConnection: close", false), ("403 No", false)])
  func aConnectionIsPooledAfterStatus503UnlessThePeerClosesIt(response: String, isPooled: Bool) async throws {
    try await Wire.test {
      let peers = client(tls: nil)
      let pair = try await Loopback.streams()
      let server = pair.far.take()
      try await server.send(Array("HTTP/1.1 \(response)\r\nContent-Length: 3\r\n\r\nno\n".utf8))
      let link = PeerLink(peers: peers, peer: peer, limits: Limits(), subject: "MESSAGE")
      await #expect(throws: ExchangeError.self) {
        let connection = PeerConnection(
          pair.near.take(), isReused: false, acknowledgementTimeout: .seconds(60), signing: nil)
        let head = HTTPRequestHead(method: "POST", target: HTTPTarget(key: []), fields: HTTPFields())
        _ = try await link.text(head, [], bytesMax: 100, over: connection)
      }
      let isInPool = peers.pool.borrow(peer.address) != nil
      #expect(isInPool == isPooled)
      // This last use keeps the server's end open until here.
      _ = consume server
    }
  }

  private func client(tls: TLSContext?) -> PeerClient {
    PeerClient(
      watch: PeerWatch(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }),
      names: PeerAddressResolver(threads: Wire.executor), metrics: Metrics(),
      backgroundTasks: BackgroundTasks(on: [Wire.executor]), tls: { tls })
  }

  private func accepting() throws -> TLSContext {
    try TLSContext(
      accepting: certificates.certificate("server"), minimumVersion: .tls12, peerAuthoritiesFile: nil,
      clientAuthoritiesFile: nil)
  }

  /// A node that was killed announces nothing, and a request that it has not answered goes to it once more.
  @Test func anEncryptedConnectionThatEndsBeforeAnAnswerMayBeStale() async throws {
    try await Wire.test {
      let pair = try await Loopback.encryptedStreams(connecting, try accepting(), to: Self.loopback)
      var connection = PeerConnection(
        pair.near.take(), isReused: true, acknowledgementTimeout: .seconds(60), signing: nil)
      try pair.far.take().shutdownSending()
      do throws(PeerError) {
        _ = try await connection.receiveHead()
        Issue.record("an answer")
      } catch {
        #expect(error.mayBeStaleConnection, "\(error)")
      }
    }
  }
}
