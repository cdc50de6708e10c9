import KVHTTP
import Testing

@testable import KVCore

@Suite struct CompositionTests {
  private static let checksum = ValueChecksum(high: 0x99AA_06D3_0147_98D8, low: 0x6001_C324_468D_497F)
  private static let tag = "xxh3-99aa06d3014798d86001c324468d497f"

  @Test func isReadAsItWasWritten() throws {
    let composition = Composition([
      .init(of: try Key("\0kvnode/a b\n".utf8), Self.checksum, 0..<5),
      .init(of: try Key("c".utf8), Self.checksum, 7..<8),
    ])
    let text = "%00kvnode/a%20b%0A \(Self.tag) 0-4\nc \(Self.tag) 7-7\n"
    #expect(String(decoding: composition.encoded, as: UTF8.self) == text)
    #expect(try Composition(parsing: Array(text.utf8)) == composition)
    #expect(composition.byteCount == 6)
    #expect(try Composition(parsing: []) == Composition([]))
  }

  @Test(arguments: [
    "a \(tag) 0-4", "a \(tag) 4-3\n", "a \(tag) 0\n", "a \(tag)\n", "a  \(tag) 0-4\n", "a \"\(tag)\" 0-4\n",
    "a \(tag) -1-4\n", "a \(tag) 0-4 \n", "%0 \(tag) 0-4\n", " \(tag) 0-4\n", "a b 0-4\n", "\n",
    "a \(tag) 0-9223372036854775807\n", "a \(tag) 0-4\r\n",
  ])
  func refusesOtherLines(text: String) {
    #expect(throws: HTTPSyntaxError.self) { try Composition(parsing: Array(text.utf8)) }
  }

  @Test func hasALimit() throws {
    let line = "a \(Self.tag) 0-0\n"
    #expect(try Composition(parsing: Array(String(repeating: line, count: 10_000).utf8)).byteCount == 10_000)
    #expect(throws: HTTPSyntaxError.bad("more than 10000 parts")) {
      try Composition(parsing: Array(String(repeating: line, count: 10_001).utf8))
    }
  }
}
