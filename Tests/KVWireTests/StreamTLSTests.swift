import Glibc
import KVCore
import KVLinux
import Synchronization
import Testing
import TestSupport

@testable import KVWire

@Suite(.timeLimit(.minutes(10))) struct StreamTLSTests {
  private static let host = PeerAddress.Host.address(.v4(0x7F00_0001))

  private let certificates: Certificates

  init() throws {
    certificates = try Certificates()
    try certificates.make(
      "hosts", [("server", [Self.host, .name("server")]), ("second", [.name("second")]), ("person", [])])
    try certificates.make("people", [("client", []), ("impostor", [.name("second")])])
  }

  private func accepting(now: @escaping TLSContext.Clock = TLSContext.wallClock) throws -> TLSContext {
    try TLSContext(
      accepting: certificates.certificate("server"), minimumVersion: .tls12,
      peerAuthoritiesFile: certificates.path("hosts.pem"), clientAuthoritiesFile: certificates.path("people.pem"),
      now: now)
  }

  private func connecting(
    as name: String?, now: @escaping TLSContext.Clock = TLSContext.wallClock
  ) throws -> TLSContext {
    try TLSContext(
      connectingTo: certificates.path("hosts.pem"), showing: name.map(certificates.certificate), now: now)
  }

  private func pair(
    _ client: TLSContext, _ server: TLSContext, to host: PeerAddress.Host = host, resuming earlier: TLSResumption? = nil
  ) async throws -> (near: Handoff<KVWire.Stream>, far: Handoff<KVWire.Stream>) {
    try await Loopback.encryptedStreams(client, server, to: host, resuming: earlier)
  }

  /// How the server identifies the holder of each certificate: as a node, and as a client.
  @Test(
    arguments: [
      ("second", true, nil), ("person", false, nil), ("client", false, "client"), ("impostor", false, "impostor"),
      (nil, false, nil),
    ] as [(String?, Bool, String?)])
  func aCertificateIsWorthWhatItsAuthorityIs(_ name: String?, isNode: Bool, client: String?) async throws {
    try await onExecutor {
      let server = try accepting()
      let context = try connecting(as: name)
      var earlier: TLSResumption?
      for isResumed in [false, true] {
        let pair = try await pair(context, server, resuming: earlier)
        let far = pair.far.take()
        var near = pair.near.take()
        #expect(far.hasPeerCertificateFor([.name("second")]) == isNode)
        #expect(far.hasPeerCertificateFor([.name("third")]) == false)
        #expect(far.clientName == client)
        #expect(far.session?.isResumed == isResumed)
        // The ticket comes with the first bytes.
        try await far.send(Array("hello".utf8))
        #expect(try await near.fill(bytesMax: 100))
        earlier = near.resumption
        #expect(earlier != nil)
      }
    }
  }

  @Test func aSessionOfOtherSettingsIsNotTakenUpAgain() async throws {
    try await onExecutor {
      let server = try accepting()
      let first = try await pair(try connecting(as: "second"), server)
      var near = first.near.take()
      let far = first.far.take()
      try await far.send([1])
      #expect(try await near.fill(bytesMax: 100))
      let next = try await pair(try connecting(as: "second"), server, resuming: near.resumption)
      let isResumed = next.near.take().session?.isResumed
      #expect(isResumed == false)
      let afterReload = try await pair(try connecting(as: "second"), try accepting(), resuming: near.resumption)
      let isResumedAfterwards = afterReload.far.take().session?.isResumed
      #expect(isResumedAfterwards == false)
    }
  }

  /// It would count for ever: each session that is taken up gives another one.
  @Test(arguments: [true, false]) func noSessionOutlivesACertificate(isServersClock: Bool) async throws {
    try await onExecutor {
      let later = Mutex(0)
      let clock: TLSContext.Clock = { TLSContext.wallClock() + later.withLock(\.self) }
      let server = try accepting(now: isServersClock ? clock : TLSContext.wallClock)
      let client = try connecting(as: "client", now: isServersClock ? TLSContext.wallClock : clock)
      var earlier: TLSResumption?
      for (seconds, isResumed) in [(0, false), (80_000, true), (87_000, false)] {
        later.withLock { $0 = seconds }
        let pair = try await pair(client, server, resuming: earlier)
        let far = pair.far.take()
        var near = pair.near.take()
        #expect(far.session?.isResumed == isResumed)
        try await far.send([1])
        #expect(try await near.fill(bytesMax: 100))
        earlier = near.resumption
      }
    }
  }

  /// A key makes tickets for a day, and is known for another.
  @Test func theKeysOfTicketsAreChangedDaily() async throws {
    try await onExecutor {
      let later = Mutex(0)
      let server = try TLSContext(
        accepting: certificates.certificate("server"), minimumVersion: .tls12, peerAuthoritiesFile: nil,
        clientAuthoritiesFile: nil, now: { 1_000_000 + later.withLock(\.self) })
      let client = try connecting(as: nil)
      var tickets: [TLSResumption?] = []
      for (hours, ticket, isResumed) in [
        (0, nil, false), (23, 0, true), (25, 0, true), (47, 0, true), (49, 0, false), (49, 2, true),
      ]
        as [(Int, Int?, Bool)]
      {
        later.withLock { $0 = hours * 3600 }
        let pair = try await pair(client, server, resuming: ticket.flatMap { tickets[$0] })
        let far = pair.far.take()
        var near = pair.near.take()
        #expect(far.session?.isResumed == isResumed, "after \(hours) hours")
        try await far.send([1])
        #expect(try await near.fill(bytesMax: 100))
        tickets.append(near.resumption)
      }
    }
  }

  @Test func aHostMustShowACertificateOfItsOwn() async throws {
    try await onExecutor {
      await #expect(throws: StreamError.self) {
        _ = try await pair(try connecting(as: nil), try accepting(), to: .name("second"))
      }
      _ = try await pair(try connecting(as: nil), try accepting(), to: .name("server"))
    }
  }

  @Test func bytesOfManyRecordsArriveAsTheyWereSent() async throws {
    try await onExecutor {
      let pair = try await pair(try connecting(as: nil), try accepting())
      var near = pair.near.take()
      let sent = Loopback.bytes(1_000_000)
      async let sending: Void = send(sent, over: pair.far)
      var received: [UInt8] = []
      while try await near.fill(bytesMax: 70_000) { received += near.takeUnread(.max) }
      try await sending
      #expect(received == sent)
    }
  }

  /// The socket takes less than one record at a time, so every batch leaves a rest.
  @Test(arguments: [1, 5000, 16_385, 32_768, 300_001], [false, true])
  func batchesOfRecordsPassASmallSocket(byteCount: Int, announcesMore: Bool) async throws {
    try await onExecutor {
      let pair = try await pair(try connecting(as: nil), try accepting())
      var near = pair.near.take()
      let far = pair.far.take()
      far.socket.shrink(SO_SNDBUF, to: 4096)
      let (sent, sender) = (Loopback.bytes(byteCount), Handoff(far))
      async let sending: Void = {
        let stream = sender.take()
        for index in 0..<8 { try await stream.send(sent, more: announcesMore && index < 7) }
        _ = await stream.sendCloseNotify(by: nil)
      }()
      var received: [UInt8] = []
      while try await near.fill(bytesMax: 5000) { received += near.takeUnread(.max) }
      try await sending
      #expect(received == Array(repeatElement(sent, count: 8).joined()))
    }
  }

  private func send(_ bytes: [UInt8], over stream: Handoff<KVWire.Stream>) async throws {
    let stream = stream.take()
    try await stream.send(bytes)
    await stream.trySendCloseNotify()
  }

  @Test func anEndThatNobodyAnnouncesIsAFailure() async throws {
    try await onExecutor {
      let pair = try await pair(try connecting(as: nil), try accepting())
      var near = pair.near.take()
      let far = pair.far.take()
      try await far.send([7])
      try far.shutdownSending()
      #expect(try await near.fill(bytesMax: 100))
      await #expect(throws: StreamError.self) { _ = try await near.fill(bytesMax: 100) }
    }
  }

  @Test func aResetIsTheSystemsError() async throws {
    try await onExecutor {
      let pair = try await pair(try connecting(as: nil), try accepting())
      var near = pair.near.take()
      reset(pair.far.take())
      await #expect(throws: StreamError.failed(SystemError(call: "TLS", code: ECONNRESET))) {
        _ = try await near.fill(bytesMax: 100)
      }
    }
  }

  private func reset(_ stream: consuming KVWire.Stream) { stream.setResetOnClose(true) }

  @Test func whatBeginsWithNoHandshakeStaysAsItIs() async throws {
    try await onExecutor {
      let pair = try await Loopback.streams()
      let near = pair.near.take()
      try await near.send(Array("GET".utf8))
      var far = try await Loopback.accepted(pair.far, try accepting()).take()
      #expect(far.isEncrypted == false)
      #expect(try await far.fill(bytesMax: 100))
      #expect(Array(far.unread) == Array("GET".utf8))
    }
  }
}
