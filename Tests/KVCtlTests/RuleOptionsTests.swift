import ArgumentParser
import KVCore
import Testing

@testable import kvctl

@Suite struct RuleOptionsTests {
  @Test(arguments: ["--quota", "--size"])
  func bothSpellingsSetAndRemoveAQuota(option: String) throws {
    #expect(try RuleOptions.parse([option, "1M"]).effects() == [.quota(bytes: 1 << 20)])
    #expect(try RuleKindFlags.parse([option]).kinds() == [.quota])
  }

  @Test func bothSpellingsTogetherAreRefused() throws {
    let options = try RuleOptions.parse(["--quota", "1M", "--size", "1M"])
    let flags = try RuleKindFlags.parse(["--quota", "--size"])
    #expect(throws: CommandError.self) { try options.effects() }
    #expect(throws: CommandError.self) { try flags.kinds() }
  }

  @Test func theHelpShowsOnlyTheNewSpelling() {
    for help in [SetRule.helpMessage(), RuleCommand.Remove.helpMessage()] {
      #expect(help.contains("--quota") && !help.contains("--size"))
    }
  }

  @Test func aListedQuotaIsDescribedFromItsFields() {
    var row = ["kind": "size", "text": "size 8.0 KiB", "bytes": "8192"]
    #expect(PrefixRules.text(of: row) == "quota 8.0 KiB")
    (row["used"], row["incomplete"]) = ("4096", "1")
    #expect(PrefixRules.text(of: row) == "quota 8.0 KiB, at least 4.0 KiB used")
    #expect(PrefixRules.text(of: ["kind": "public", "text": "public: read"]) == "public: read")
  }
}
