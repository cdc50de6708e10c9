import ArgumentParser
import KVCore
import Testing

@testable import kvctl

@Suite struct RuleOptionsTests {
  @Test func aQuotaIsSetAndRemovedUnderOneName() throws {
    #expect(try RuleOptions.parse(["--quota", "1M"]).effects() == [.quota(bytes: 1 << 20)])
    #expect(try RuleKindFlags.parse(["--quota"]).kinds == [.quota])
    #expect(throws: (any Error).self) { try RuleOptions.parse(["--size", "1M"]) }
  }

  @Test func aListedQuotaIsDescribedFromItsFields() {
    var row = ["kind": "size", "text": "size 8.0 KiB", "bytes": "8192"]
    #expect(PrefixRules.text(of: row) == "quota 8.0 KiB")
    (row["used"], row["incomplete"]) = ("4096", "1")
    #expect(PrefixRules.text(of: row) == "quota 8.0 KiB, at least 4.0 KiB used")
    #expect(PrefixRules.text(of: ["kind": "public", "text": "public: read"]) == "public: read")
  }
}
