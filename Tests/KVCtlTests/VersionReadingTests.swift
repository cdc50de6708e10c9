import KVCore
import KVHTTP
import TestSupport
import Testing

@testable import kvctl

/// Times, listings of versions and keep rules, as kvctl reads them.
@Suite struct VersionReadingTests {
  private static let page = Array(
    """
    {"versions":[{"key":"a%20b","version":"fffffffffffffffefffe","time":"2026-01-31T12:00:00.123Z","size":5,\
    "created":true,"hold":false,"later":[1],"replaced":"2026-01-31T12:00:01.000Z","writer":"00"}],"prefixes":[]}
    """.utf8)

  @Test(arguments: [
    "2026-01-31T12:00:00Z", "2026-01-31 12:00Z", "2026-01-31T13:30+01:30", "2026-01-31T07:00:00.0009-05:00",
  ])
  func aTimeIsReadInItsZone(text: String) {
    #expect(Moment(Array(text.utf8))?.description == "2026-01-31T12:00:00.000Z")
  }

  @Test(arguments: [
    "", "2", "0s", "-2h", "2026-01-31", "2026-01-31T12:00:00", "2026-02-30T12:00Z", "2026-01-31T12:00:00.Z",
  ])
  func whatMayMeanSeveralTimesIsRefused(text: String) {
    #expect(throws: SettingError.self) { try PastTime(parsing: text) }
  }

  @Test func theClustersClockCountsIfThisOneDiffers() {
    let now = { (local: Int64) in
      let clock = Moment(milliseconds: local)
      return Moment(date: HTTPDate(secondsSince1970: 100), askedAt: clock, answeredAt: clock).milliseconds
    }
    #expect([100_250, 99_999, 101_000, 9_000_000].map(now) == [100_250, 100_500, 100_500, 100_500])
  }

  @Test func aPageIsRead() throws {
    let version = try #require(try KeyVersionPage(parsing: Self.page).versions.first)
    #expect(
      version.key.bytes == Array("a b".utf8) && version.byteCount == 5 && version.isCreation && !version.hasLegalHold)
    #expect(version.replacedAt?.milliseconds == version.time.milliseconds + 877)
    #expect(throws: JSONError.self) { try KeyVersionPage(parsing: Array(#"{"values":[]}"#.utf8)) }
  }

  @Test(arguments: 0..<20) func timesReadBackAndCutPagesAreRefused(round: Int) {
    var random = SeededGenerator(round: round, 0x7469_6d65)
    for _ in 0..<100 {
      let moment = Moment(milliseconds: .random(in: 0...HTTPDate.millisecondsMax, using: &random))
      var text = Array(moment.description.utf8)
      #expect(Moment(text) == moment)
      #expect(Moment(Array(text.dropLast(.random(in: 1...text.count, using: &random)))) == nil)
      text[.random(in: text.indices, using: &random)] = .random(in: 0x7B...0xFF, using: &random)
      #expect(Moment(text) == nil)
      let cut = Array(Self.page.dropLast(.random(in: 1...Self.page.count, using: &random)))
      #expect(throws: JSONError.self) { try KeyVersionPage(parsing: cut) }
    }
  }

  @Test func onlyPrefixesWithRulesAreListed() {
    let bytes = { (text: String) in Array(text.utf8) }
    let rules = PrefixRules(
      keepSecondsByPrefix: [bytes("a/"): 5, bytes("a/b/"): 9], versioning: [bytes("c/"): true],
      now: Moment(milliseconds: 0))
    let parts = ["", "a/b/c", "b"].map {
      rules.versionedSubrequests(of: VersionListRequest(prefix: bytes($0))).map(\.prefix)
    }
    #expect(parts == [[bytes("a/"), bytes("c/")], [bytes("a/b/c")], []])
    #expect(["a/x", "a/b/x", "c/x"].map { rules.knownRetentionSeconds(of: bytes($0)) } == [5, 9, nil])
  }

  @Test func onlyAVersionsIdIsRenamed() {
    #expect(
      Invocation.renamingVersion(in: ["rm", "--version=1", "--", "--version"]) == [
        "rm", "--version-id=1", "--", "--version",
      ])
    for same in [["--version"], ["get", "--version"], ["ls", "a", "--version"]] {
      #expect(Invocation.renamingVersion(in: same) == same)
    }
  }
}
