import KVHTTP
import KVLinux
import KVPage
import Testing

@Suite struct PageTests {
  private let page = Page(digest: SHA256.digest)
  private var text: String { String(decoding: page.text(values: .here), as: UTF8.self) }
  private var policy: String { page.fields["Content-Security-Policy"] ?? "" }

  private func contents(of tag: String) -> Substring? {
    guard let start = text.firstRange(of: "<\(tag)>"), let end = text.firstRange(of: "</\(tag)>") else { return nil }
    return text[start.upperBound..<end.lowerBound]
  }

  /// A browser would take neither, if it came to another sum.
  @Test(arguments: ["style", "script"]) func thePolicyAllowsWhatStandsInIt(tag: String) throws {
    let content = try #require(contents(of: tag))
    let hash = Base64.encode(SHA256.digest(Array(content.utf8)))
    #expect(content.utf8.count > 1000)
    #expect(policy.contains("\(tag)-src 'sha256-\(hash)'"))
    #expect(text.components(of: "<\(tag)").count == 2)
  }

  @Test func allowsNothingElse() {
    #expect(policy.hasPrefix("default-src 'none'; "))
    #expect(!policy.contains("unsafe"))
    #expect(policy.contains("frame-ancestors 'none'"))
  }

  @Test func isSmallAndNamesNoOtherHost() {
    #expect(text.utf8.count < 180 << 10)
    let addresses = text.components(of: "://").dropFirst().filter {
      !$0.hasPrefix("www.w3.org/2000/svg") && !$0.hasPrefix("$")
    }
    #expect(addresses.isEmpty)
  }

  @Test func commentsAndIndentationAreLeftOut() {
    let source = """
      // A file.

      /** One line. */
      function f() {
        /**
         * Several lines.
         */
        return "a // b /* c */"; // After code.
      }
      * { margin: 0; }
      """
    let expected = "function f() {\nreturn \"a // b /* c */\"; // After code.\n}\n* { margin: 0; }\n"
    #expect(SourceText.compacted(Array(source.utf8)) == Array(expected.utf8))
    #expect(!text.contains("/**"))
  }

  @Test func saysWhereTheValuesAre() {
    let beginning = { (values: Page.Values) in String(decoding: page.text(values: values).prefix(60), as: UTF8.self) }
    #expect(beginning(.here).hasPrefix("<!DOCTYPE html>\n<html lang=\"en\" data-values=\"here\">\n"))
    #expect(beginning(.atPort(7776)).contains(" data-values=\"7776\">\n"))
    #expect(beginning(.nowhere).contains(" data-values=\"nowhere\">\n"))
  }
}

extension String {
  fileprivate func components(of separator: String) -> [Substring] {
    split(separator: separator, omittingEmptySubsequences: false)
  }
}
