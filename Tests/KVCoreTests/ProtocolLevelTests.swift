import Testing

@testable import KVCore

@Suite struct ProtocolLevelTests {
  @Test(arguments: [
    (#""version":"0.1.0""#, 1), (#""version":"0.1.0","layout":2"#, 2), (#""version":"0.2.0""#, 3),
    (#""version":"0.2.0","settings":"Peers=no""#, 4), (#""version":"0.3.0","level":5"#, 5),
    (#""version":"1","level":9"#, 9),
  ])
  func aLevelIsStatedOrGuessedAndOnlyAStatedOneIsPassedOn(members: String, number: Int) throws {
    let figures = ["peers", "values", "bytes", "free", "total", "uptime", "connections"].map { "\"\($0)\":0," }.joined()
    let status = try NodeStatus(
      parsing: Array(#"{"node":"a","fingerprint":"f","health":"ok",\#(figures)\#(members)}"#.utf8))
    #expect(status.level == ProtocolLevel(number))
    #expect(status.level.has(.parts) == (number >= 3))
    #expect(status.json.description.contains("level") == (number >= 5))
  }
}
