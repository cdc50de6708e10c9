import Testing

@testable import KVCore

struct DiskSettingsTests {
  private func parse(_ lines: String) throws -> Configuration {
    try ConfigurationTests.parse(["[Node]\n" + lines]).configuration
  }

  @Test func patternsAddUpUntilAnEmptyValue() throws {
    #expect(
      try parse("Disks=/old\nDisks=\nDisks=/mnt//d*/ /a\nDisks=/b[12]").diskPatterns == ["/mnt/d*", "/a", "/b[12]"])
  }

  @Test(
    arguments: [("", .seconds(1800)), ("DiskGrace=2h", .seconds(7200)), ("DiskGrace=infinity", nil)]
      as [(String, Duration?)])
  func readsTheGrace(line: String, grace: Duration?) throws { #expect(try parse(line).diskGrace == grace) }

  @Test(arguments: [
    "Disks=mnt/d", "Disks=/", "Disks=/mnt/../d", "Disks=/mnt/%i", "Disks=/mnt/$d", "Disks=/d{1...4}", "DiskGrace=0",
    "DiskGrace=soon",
  ])
  func refuses(line: String) { #expect(throws: ConfigurationError.self) { try parse(line) } }

  @Test func onlyDisksAllowMoreCopiesThanHosts() throws {
    #expect(try parse("Disks=/d*\n[Cluster]\nReplicas=3").cluster.copies == 3)
    #expect(throws: ConfigurationError.self) { try parse("[Cluster]\nReplicas=3") }
  }

  @Test func aDiskHasOneName() {
    #expect(
      ["a", "a/1", "a/60", "a/0", "a/01", "a/61", "a/", "/1", "a/1/1", "a/-1"].filter(MemberName.isValid) == [
        "a", "a/1", "a/60",
      ])
  }

  @Test func aStatusThatIsNotUnderstoodCountsAsFailedAndStaysText() throws {
    let status = try #require(DiskStatus(parsing: #"{"disk":2,"state":"asleep","serial":"\u001b[2J","free":7}"#))
    #expect(status.state == .failed && status.freeBytes == 7)
    #expect(status.locationText.hasSuffix("[2J") && !status.locationText.contains("\u{1b}"))
    #expect(DiskStatus(parsing: #"{"state":"ok"}"#) == nil)
  }
}
