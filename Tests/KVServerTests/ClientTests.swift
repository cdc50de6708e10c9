import KVCore
import KVHTTP
import KVWire
import Testing
import TestSupport

@testable import KVLinux
@testable import KVReplica
@testable import KVServer

/// What the kernel is given of an answer.
@Suite(.hangLimit) struct ClientTests {
  /// The head of a value may wait for the first bytes. Nothing follows an answer to HEAD that it could wait for.
  @Test func anAnswerToHeadGoesOutAtOnce() async throws {
    try await Wire.test {
      let (near, far) = try await Loopback.pair()
      let wire = Wire(Stream(near.take(), idleTimeout: .seconds(60)))
      try await wire.send("HEAD /mykey HTTP/1.1\r\nHost: a\r\n\r\n")
      let socket = far.take()
      let number = socket.descriptor.number
      guard let place = Admission().acquirePermit(Admission.Limits(clientsMax: 1, peersMax: 1)) else { throw Missing() }
      var client = Client(
        Stream(socket, idleTimeout: .seconds(60)), place, CurrentCluster(Cluster(Configuration(nodeName: "node1"))))
      guard case .request = await client.nextRequest() else { throw Missing() }
      try await client.send(
        .value(ValueHead(byteCount: 5, checksum: nil, modifiedAt: HTTPDate(nanosecondsSince1970: 0))))
      #expect(Loopback.unsentByteCount(of: number) == 0)
    }
  }

  private struct Missing: Error {}
}
