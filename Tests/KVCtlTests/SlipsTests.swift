import KVCore
import Testing

@testable import kvctl

@Suite struct SlipsTests {
  @Test(arguments: [
    "/photos/", "photos/*", "./photos/", "photos", "s3://photos/", " photos/", "photos//", "/photos/*.jpg",
  ])
  func aPrefixThatLooksLikeASlipGetsItsLikelyForm(prefix: String) {
    #expect(ArgumentWarnings.of(prefix: Array(prefix.utf8))?.hasSuffix("did you mean photos/?") == true)
  }

  @Test(arguments: ["*", "/", "./", " "])
  func noPrefixStandsForAllKeys(prefix: String) {
    #expect(ArgumentWarnings.of(prefix: Array(prefix.utf8))?.contains("name each bucket") == true)
  }

  @Test(arguments: ["photos/", "photos/2026-", ".cache/", "my photos/a/"])
  func aUsualPrefixGetsNoWarning(prefix: String) { #expect(ArgumentWarnings.of(prefix: Array(prefix.utf8)) == nil) }

  @Test(arguments: [
    ("7", "--expire 7 is 7 seconds; for days write 7d"),
    ("6m", "--expire 6m is 6 minutes; for months write 180d, and for minutes 6min"),
    ("1d 12", "--expire 1d12 is 1 day and 12 seconds; give its last number a unit: s, min, h or d"),
    ("7d", nil), ("6min", nil), ("1h 30m", nil),
  ])
  func aSpanThatMayMeanSomethingElseIsSpelledOut(span: String, warning: String?) {
    #expect(ArgumentWarnings.of(span: span, option: "--expire") == warning)
  }

  @Test func digitsWithABlankBetweenThemAreRefused() throws {
    #expect(throws: SettingError.self) { try Expiry.seconds(in: "1 000d") }
    #expect(try Expiry.seconds(in: "1 h 30 min") == 5400)
  }

  @Test(arguments: [
    ("rule set a/ --expire 7d --expire=1h", ["--expire is given 2 times, and only the last counts: --expire=1h"]),
    (
      "access-key new a --allow read --allow list", ["--allow is given 2 times, and only the last counts: --allow list"]
    ),
    ("access-key new a --bucket one --bucket two", []), ("ls --node a --node b", []),
    ("rule set --yes a/ --yes --keep 1d --keep 1d", []),
  ])
  func onlyARepeatThatIsDroppedGetsAWarning(line: String, warnings: [String]) {
    #expect(
      ArgumentWarnings.repeatedOptionWarnings(
        in: line.split(separator: " ").map(String.init), meaning: Kvctl.parsedDescription)
        == warnings)
  }
}
