import Testing

@testable import KVCore

@Suite struct ProtocolLevelTests {
  @Test func aReleaseAddsAtMostOneLevel() {
    #expect((0...1).contains(ProtocolLevel.current.number - ProtocolLevel.previous.number))
  }

  @Test(arguments: [("", 0, 0), (#","level":15"#, 15, 0), (#","level":17,"cluster_level":16"#, 17, 16)])
  func aStatusPassesOnOnlyTheLevelsThatWereStated(members: String, level: Int, clusterLevel: Int) throws {
    let figures = ["peers", "values", "bytes", "free", "total", "uptime", "connections"].map { "\"\($0)\":0," }.joined()
    let status = try NodeStatus(
      parsing: Array(#"{"node":"a","fingerprint":"f",\#(figures)"version":"1","health":"ok"\#(members)}"#.utf8))
    #expect(status.level.number == level && status.clusterLevel.number == clusterLevel)
    #expect(status.json.description.hasSuffix(#""health":"ok"\#(members)}"#))
  }
}
