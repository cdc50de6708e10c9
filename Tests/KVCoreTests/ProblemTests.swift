import Testing

@testable import KVCore

@Suite struct ProblemTests {
  private func status(health: String = "ok", _ members: String = "") throws -> NodeStatus {
    let text = """
      {"node":"a","version":"1","fingerprint":"f","peers":1,"values":0,"bytes":0,"free":5,"total":6,"uptime":7,
      "connections":8,"health":"\(health)"\(members)}
      """
    return try NodeStatus(parsing: Array(text.utf8))
  }

  @Test(arguments: Problem.Code.allCases.filter { $0 != .other })
  func everyCodeHasItsOwnWordsAndSurvivesTheStatus(code: Problem.Code) throws {
    #expect(Problem.Code.allCases.filter { Wording.of($0).singularPhrase == Wording.of(code).singularPhrase } == [code])
    #expect(!Problem(code).remedy(isManaged: true).advice.isEmpty)
    let problem = Problem(code, "why", figures: ["count": 2, "free": 3], host: "a")
    var status = try status()
    status.report([problem])
    #expect(try NodeStatus(parsing: status.json.bytes).problems == [problem])
  }

  @Test(arguments: [
    (["/mnt/disk1"], true), (["a.example", "*.b.example"], true), (["a b/"], false), (["a\u{1B}[J"], false),
    (["ä/"], false),
    ([String(repeating: "a", count: 301)], false),
  ])
  func aTargetArrivesUnchangedOrNotAtAll(targets: [String], arrives: Bool) throws {
    var status = try status()
    status.report([Problem(.following, targets: targets)])
    #expect(try NodeStatus(parsing: status.json.bytes).problems.map(\.targets) == [arrives ? targets : []])
  }

  @Test func aHostCannotHaveKvctlAdviseAnyCommand() throws {
    var status = try status()
    status.report([Problem(.commandUnfinished, targets: ["reset"]), Problem(.following, targets: ["--all"])])
    let remedies = try NodeStatus(parsing: status.json.bytes).problems.map { $0.remedy(isManaged: true).text }
    #expect(!remedies.contains { $0.contains("reset") || $0.contains("--all") })
  }

  @Test func manyKeepTheirOrderAndFigures() throws {
    let problems = (0..<12).map { Problem(.stranded, figures: ["count": $0], host: "a") }
    var status = try status()
    status.report(problems)
    #expect(try NodeStatus(parsing: status.json.bytes).problems == problems)
  }

  @Test func earlierReleasesGetTheirMembers() throws {
    var status = try status(health: "no space")
    let damage = Problem(.quarantined, figures: ["count": 2])
    status.report([Problem(.diskFull, "no space"), damage])
    #expect(status.attention == "2 damaged values lie in quarantine/")
    #expect(status.isAttentionInformational)
    status.report([Problem(.certificate, "the certificate has expired"), damage])
    #expect(status.attention == "the certificate has expired; 2 damaged values lie in quarantine/")
    #expect(!status.isAttentionInformational)
  }

  @Test func membersOfEarlierReleasesAreProblems() throws {
    #expect(try status().problems == [])
    #expect(
      try status(health: "bad", #","attention":"odd","noted":1,"behind":2,"repair":"slow""#).problems == [
        Problem(.unhealthy, "bad", host: "a"), Problem(.other, "odd", severity: .note, host: "a"),
        Problem(.copiesMissing, "slow", figures: ["count": 2], host: "a"),
      ])
  }

  @Test func anUnknownCodeIsShownAndPassedOn() throws {
    let members = #","problem.0.code":"slow","problem.0.severity":"dire","problem.0.reason":"\u001b","problem.0.ms":9"#
    let status = try status(members)
    #expect(status.problems.map(\.severity) == [.warning])
    #expect(status.problems.map(\.line) == ["slow ms=9: \\x1b"])
    #expect(try NodeStatus(parsing: status.json.bytes).problems.map(\.name) == ["slow"])
  }

  @Test func aLongReasonDoesNotMakeTheStatusUnreadable() throws {
    let reason = String(repeating: "x", count: NodeStatus.bytesMax / 2)
    var status = try status()
    status.report([Problem(.moveBlocked, reason)])
    #expect(status.json.bytes.count < NodeStatus.bytesMax)
    #expect(status.problems.map(\.line) == [reason])
  }

  @Test func aFullDiskWithFreeBytesShowsTheSystemsError() {
    let detail = { (free: Int) in Problem(.diskFull, "no inodes", figures: ["free": free, "reserved": 2048]).detail }
    #expect(detail(1024) == "1.0 KiB free, and 2.0 KiB must stay free (MinFree=)")
    #expect(detail(4096) == "no inodes")
  }

  @Test func aFailureLosesOnlyItsSubject() {
    #expect(Failure(.diskFull, "PUT a: b: no space").reason(about: "PUT a: b") == "no space")
    #expect(Failure(.unavailable, "node2: busy").reason(about: "PUT a") == "node2: busy")
  }
}
