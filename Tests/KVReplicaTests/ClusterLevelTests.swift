import KVCluster
import KVCore
import KVLinux
import Testing

@testable import KVReplica

@Suite struct ClusterLevelTests {
  private let level = ClusterLevel()

  private func topology(isStandalone: Bool = false) throws -> Topology {
    let peers = try (1...3).map { Peer(name: "node\($0)", address: try PeerAddress(parsing: "192.0.2.\($0)")) }
    return Topology(nodeName: "node1", peers: peers, digest: MD5.digest, isStandalone: isStandalone)
  }

  private func hear(_ host: String, at supported: ProtocolLevel) {
    level.note(LevelAgreement.Report(HostLevels(supported: supported), cluster: nil), of: host)
  }

  @Test func aHostThatHasNotAnsweredIsNotOutdatedButDelaysTheLevel() throws {
    hear("node2", at: .current)
    #expect(level.problem == nil && level.reasonToRefuse("node3") == nil)
    #expect(level.dueRecord(try topology()) == LevelRecord())
    hear("node3", at: .current)
    #expect(level.dueRecord(try topology()) == LevelRecord(store: .current))
  }

  @Test func aHostBeforeThePreviousReleaseMakesThisOnePauseUntilItStops() {
    hear("node2", at: ProtocolLevel(ProtocolLevel.previous.number - 1))
    hear("node3", at: .previous)
    let steps = "there, stop kvnode, install release \(Version.current), and start it"
    #expect(level.reasonToPause == "node2 runs a release before \(Version.previous): \(steps)")
    #expect(level.reasonToRefuse("node2") != nil && level.reasonToRefuse("node3") == nil)
    level.noteSilence(of: "node2")
    #expect(level.reasonToPause == nil && level.problem == nil)
  }

  @Test func onlyAStandaloneHostServesBesideAnOutdatedOne() throws {
    hear("node2", at: ProtocolLevel(ProtocolLevel.previous.number - 1))
    #expect(level.reasonNotServing(try topology())?.hasPrefix("node2 runs a release before") == true)
    #expect(level.reasonNotServing(try topology(isStandalone: true)) == nil)
  }

  @Test func thePreviousReleaseIsRefusedWithoutAPauseOnceTheLevelIsInForce() {
    hear("node2", at: .previous)
    level.noteRecorded(LevelRecord(store: .current, cluster: .current))
    #expect(level.problem?.reason == "node2 runs a release before \(Version.current)")
    #expect(level.reasonToRefuse("node2") != nil && level.reasonToPause == nil)
  }

  @Test func aHostThatIsNoLongerListedIsForgotten() throws {
    hear("node9", at: .unstated)
    _ = level.dueRecord(try topology())
    #expect(level.problem == nil)
  }

  @Test func aRequestThatNeedsTheLevelIsRefusedUntilItIsInForce() throws {
    let (listed, alone) = (try topology(), try topology(isStandalone: true))
    level.noteRecorded(LevelRecord(store: .current))
    let failure = #expect(throws: Failure.self) { try level.require(for: "RULES", listed) }
    #expect(failure?.kind == .unavailable && failure?.outcome == WriteOutcome.none)
    try level.require(for: "RULES", alone)
    level.noteRecorded(LevelRecord(store: .current, cluster: .current))
    try level.require(for: "RULES", listed)
  }
}
