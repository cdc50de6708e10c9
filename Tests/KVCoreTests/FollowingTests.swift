import KVCore
import KVHTTP
import Testing

@Suite struct FollowingTests {
  private func terms(_ text: String) throws -> VersioningOptions {
    try VersioningOptions([SourceMetadata.field: text], isRelayed: false)
  }

  @Test(arguments: [
    "time=0", "time=1000000000074&null&writer=00000000000000ff&compliance=5&hold", "time=7&governance=9",
  ])
  func whatAFollowerStatesReachesTheOwners(text: String) throws {
    var fields = HTTPFields()
    try terms(text).append(to: &fields)
    #expect(try VersioningOptions(fields, isRelayed: true).originalText == text)
  }

  @Test(arguments: [
    "", "null", "time=-1", "time=1&time=2", "time=9223372036855", "time=1&id=2", "time=1&writer=ff", "time=1&hold=off",
    "time=1&governance=1&compliance=2",
  ])
  func refusesWhatItCannotKeep(text: String) { #expect(throws: HTTPSyntaxError.self) { try terms(text) } }

  @Test func theRuleIsStoredAndNeedsAllHosts() throws {
    var (settings, writer) = (SharedSettings(), ByteWriter())
    settings.set(.following(Following(source: "http://minio:9000", tokenName: "root")), for: Array("photos/".utf8))
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
    let isPending = settings.markPendingIfNeeded(Array("photos/".utf8), since: SharedSettings())
    #expect(isPending)
  }

  @Test func onlyNodesAreToldTheMillisecondOfAnImportedValue() throws {
    let (second, key) = (HTTPDate(secondsSince1970: 1_000_000_000), Array("photos/a".utf8))
    let mark = ImportMark(source: "minio:9000", key: key, storedAtMilliseconds: 1_000_000_000_074)
    let fields = try ValueFields([ValueFields.s3Name: "etag=x&origin=\(mark)"])
    #expect(fields.importMark == mark)
    #expect(fields.millisecond(storedAt: HTTPDate(secondsSince1970: 1_000_000_001)) == 0)
    var value = ListedValue(key: key, byteCount: 1, checksum: nil, modifiedAt: second)
    let plain = ListPage(entries: [.value(value)], next: nil)
    value.millisecond = fields.millisecond(storedAt: second)
    #expect(value.modifiedAtMilliseconds == mark.storedAtMilliseconds)
    let page = ListPage(entries: [.value(value)], next: nil)
    #expect(try ListPage(parsing: page.serialized(as: .lines)) == page)
    #expect(page.forClients == plain)
  }

  @Test func aSecondSiteKeepsItsTimeUntilItsSourceChanges() throws {
    let asked = Following(source: "https://first:7776").asSecondSite
    let first = asked.storedRule(to: "root", after: Following(source: asked.source), atMilliseconds: 5)
    #expect(first.sinceMilliseconds == 5)
    #expect(asked.storedRule(to: "root", after: first, atMilliseconds: 6) == first)
    #expect(
      Following(source: "https://other").asSecondSite.storedRule(to: "root", after: first, atMilliseconds: 6)
        .sinceMilliseconds
        == 6)
    var (settings, writer) = (SharedSettings(), ByteWriter())
    settings.set(.following(first), for: Array("photos/".utf8))
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
  }

  @Test(
    arguments: [
      (1990, 2000, nil, false), (nil, 2000, nil, false), (1990, 2000, "down", false), (1900, 2000, "down", true),
      (nil, 2000, "down", true), (1900, 1900, nil, true), (1000, 2000, nil, true),
    ] as [(Int64?, Int64, String?, Bool)])
  func aSiteThatFailsOrStandsStillIsInTrouble(
    completeSeconds: Int64?, receivedSeconds: Int64, failure: String?, isTold: Bool
  ) throws {
    var report = FollowerReport(sinceMilliseconds: 1)
    (report.completeUpToMilliseconds, report.receivedMilliseconds) = (
      completeSeconds.map { $0 * 1000 }, receivedSeconds * 1000
    )
    report.setFailure(failure)
    #expect(try FollowerReport(report.bytes) == report)
    let site = SecondSite(
      prefix: Array("photos/".utf8), source: "https://first:7776", sinceMilliseconds: 1, report: report)
    #expect([site].problems(atMilliseconds: 2_000_000).map(\.code) == (isTold ? [.followerBehind] : []))
  }
}
