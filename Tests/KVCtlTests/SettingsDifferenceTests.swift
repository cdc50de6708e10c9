import KVCore
import KVLinux
import Testing

@testable import kvctl

@Suite struct SettingsDifferenceTests {
  /// A host's settings as kvctl reads them from its status.
  private func settings(_ text: String = "", tokens: [(name: String, text: String)] = []) throws -> AgreedSettings {
    let file = Array("[Access]\nTokens=/t\n\(text)\n".utf8)
    var configuration = try Configuration.parse(files: [("kvnode.conf", file)], hostName: "a").configuration
    configuration.access.tokens = TokenList(
      tokens.map { Token(name: $0.name, digest: SHA256.digest(Array($0.text.utf8)), grants: .all) })
    return AgreedSettings(configuration, digest: SHA256.digest)
  }

  private func report(_ hosts: AgreedSettings?...) throws -> ClusterReport {
    let entries = try hosts.enumerated().map { index, settings in
      var status = NodeStatus(
        node: "node\(index + 1)", version: "1", fingerprint: "a", peers: 0, values: 0, bytes: 0, freeBytes: 1,
        totalBytes: 1, uptimeSeconds: 0, connections: 0, health: "ok")
      status.settings = settings
      return ClusterReport.Entry(
        endpoint: Endpoint(try PeerAddress(parsing: status.node)),
        answer: .up(try NodeStatus(parsing: status.json.bytes)))
    }
    return ClusterReport(entries: entries, fingerprint: nil)
  }

  @Test func findsATokenThatWasLeftOrReplaced() throws {
    let usual = try settings(tokens: [("a", "1"), ("b", "2")])
    #expect(try report(usual, settings(tokens: [("b", "2"), ("a", "1")])).problems == [])
    for other in [try settings(tokens: [("a", "1")]), try settings(tokens: [("a", "1"), ("b", "3")])] {
      let problems = try report(usual, usual, other).problems
      #expect(problems.count == 1)
      #expect(problems.allSatisfy { $0.hasPrefix("a setting differs: Tokens= is #") && $0.hasSuffix(" on node3") })
    }
  }

  @Test func onlyNotesWhatIsNoMatterOfSecurity() throws {
    let report = try report(settings(), settings("[S3]\nEntityTag=xxh3"))
    #expect(report.problems == [])
    #expect(report.notes == ["a setting differs: EntityTag= is md5 on node1; xxh3 on node2"])
  }

  @Test func allowsOneHostToRefuseItsLocalClients() throws {
    #expect(try report(settings(), settings("Anonymous=none")).problems == [])
  }

  @Test func blamesNoHostOfAnotherRelease() throws {
    let report = try report(settings(), nil, AgreedSettings(parsing: "Peers=no Later=yes = x"))
    #expect(report.problems + report.notes == [])
  }
}
