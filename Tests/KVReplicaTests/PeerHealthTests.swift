import KVCore
import Logging
import Testing

@testable import KVReplica

@Suite struct PeerHealthTests {
  private let health = PeerHealth(
    watch: PeerWatch(logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }), slow: SlowPeers(),
    ownName: { "local" })

  private func disk(of host: String) -> Peer {
    Peer(name: "\(host)/1", address: PeerAddress(host: .name(host), port: 7776))
  }

  @Test func ownersComeFromBestToWorst() {
    health.slow.state.withLock { $0.names = ["slow/1"] }
    health.watch.silentNames = ["silent/1"]
    let order = health.order(["silent", "slow", "first", "second", "local"].map(disk))
    #expect(order.map(\.host) == ["local", "first", "second", "slow", "silent"])
  }

  @Test func aSlowLocalDiskComesAfterHealthyHosts() {
    health.slow.state.withLock { $0.names = ["local/1"] }
    #expect(health.order(["local", "other"].map(disk)).map(\.host) == ["other", "local"])
  }

  @Test func aFailureCountsForOneDiskUntilItAnswers() {
    let peer = disk(of: "other")
    health.watch.recordFailure(peer)
    #expect([peer, peer.disk(2), peer.disk(0)].map(health.state) == [.failing, .healthy, .healthy])
    health.watch.noteResponse(peer)
    #expect(health.state(of: peer) == .healthy)
  }
}
