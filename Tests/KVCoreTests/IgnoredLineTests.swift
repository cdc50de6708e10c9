import Testing

@testable import KVCore

struct IgnoredLineTests {
  private static func parse(_ texts: String...) throws(ConfigurationError) -> Configuration {
    try ConfigurationTests.parse(texts).configuration
  }

  @Test func namesAndWordsCountInAnyCase() throws {
    let text = """
      [Node]
      Name=a
      [Peers]
      a=10.0.0.1 weight=2 zone=x
      b=10.0.0.2
      [Cluster]
      Replicas=2
      Placement=rendezvous
      [Access]
      AllowedPeers=10.0.0.0/8
      Anonymous=read,list
      [TLS]
      MinimumVersion=1.3
      """
    let configuration = try Self.parse(text)
    #expect(configuration.cluster.copies == 2 && configuration.access.checksPermissions)
    #expect(try Self.parse(text.lowercased()) == configuration)
    let shouted = text.uppercased().replacing("=A\n", with: "=a\n").replacing("\nA=", with: "\na=")
      .replacing("\nB=", with: "\nb=").replacing("=X", with: "=x").replacing("[ACCESS]", with: "[ Access ]")
    #expect(try Self.parse(shouted) == configuration)
  }

  @Test func settingsInAnotherCaseAreCheckedTogetherAndKeepTheirSecrets() {
    let error = #expect(throws: ConfigurationError.self) { try Self.parse("[cluster]\nreplicas=3\nsecret=a b") }
    #expect(error?.problems.map { $0.message.prefix { $0 != ":" } } == ["Secret=…", "Replicas=3"])
  }

  @Test(arguments: [
    ("[Cluster]\nReplcas=3", "did you mean Replicas=?", false),
    ("[Limits]\nmax_value_size=1G", "did you mean MaxValueSize=?", false),
    ("[Node]\nreplicas=3", "did you mean Replicas= in [Cluster]?", false),
    ("[Clutser]\nReplicas=3", "did you mean [Cluster]?", false),
    ("[Storage]\nDataDirectory=/srv", "did you mean [Node]?", false),
    ("[DNS]\nServer=a", "[S3]", false),
    ("[Node]\nOwner=me", "Cache", false),
    ("[Backup]\nPeer=a", "?", false),
    ("[Monitoring]\nRequired=yes", "?", false),
    ("[Cluster]\nSecret: W62060123vvvvvvvvvvvvvvvvvvvvvvvvvvvvvv7M=", "did you mean Secret=?", true),
    ("[Acess]", "did you mean [Access]?", true),
    ("[TSL]", "did you mean [TLS]?", true),
    ("[SSL]", "did you mean [TLS]?", true),
    ("[Login]\nTokens=/a", "did you mean [Access]?", true),
    ("[Access]\nToken=kvnode_0123", "did you mean Tokens=?", true),
    ("[Access]\nPassword=kvnode_0123", "Anonymous", true),
    ("[Node]\nTokensFile=/a", "did you mean Tokens= in [Access]?", true),
    ("[HTTP]\nCertificate=/a", "did you mean Certificate= in [TLS]?", true),
    ("[Cluster]\nSecert=kvnode_0123", "did you mean Secret=?", true),
    ("[Node]\nDataDirectory=/a\nDataDirectory=/b", "line 3 sets it again; only the last one counts", false),
    ("[Node]\nDataDirectory=/a # large", "part of the value; it needs a line of its own", false),
    ("[Peers]\nhost=10.0.0.1 zone=a", "has no effect without Placement=rendezvous in [Cluster]", false),
  ])
  func isReportedWithTheNearestName(text: String, ending: String, isAboutSecurity: Bool) throws {
    let lines = try Self.parse(text).ignoredLines
    #expect(lines.map(\.isAboutSecurity) == [isAboutSecurity])
    #expect(lines.allSatisfy { $0.problem.message.hasSuffix(ending) && !$0.problem.message.contains("0123") })
  }

  @Test func aLaterFileOverridesWithoutAWord() throws {
    let configuration = try Self.parse("[Node]\nDataDirectory=/a", "[Node]\nDataDirectory=/b")
    #expect(configuration.dataDirectory == "/b" && configuration.ignoredLines.isEmpty)
  }

  @Test func manyOthersDoNotHideOneAboutSecurity() throws {
    let lines = try Self.parse(String(repeating: "[X]\n", count: 500) + "[Acess]\n[TSL]").ignoredLines
    #expect(lines.count == 101 && lines.last?.isAboutSecurity == true)
  }

  @Test func linesInAnotherCaseAreFoundWithTheDataDirectoryThatHeldWithoutThem() {
    let text = "[Node]\nDataDirectory=/a\ndatadirectory=/b\n[access]\nopen=yes\n[Peers]\nname=192.0.2.1\n[ Limits]"
    let lines = MiscasedLines([("main", Array(text.utf8))])
    #expect(lines.dataDirectory == "/a")
    #expect(lines.problems(in: nil).map(\.line) == [3, 4, 8])
    #expect(lines.problems(in: ["Access", "TLS"]).map(\.line) == [4])
    #expect(lines.problems(in: []).isEmpty)
  }
}
