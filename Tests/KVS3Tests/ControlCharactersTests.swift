import KVCore
import KVLinux
import TestSupport
import Testing

@testable import KVS3

struct ControlCharactersTests {
  private static func text(of document: String) throws -> String {
    let controls = ControlCharacters(Array(document.utf8))
    return controls.restored(try XMLDocument.parse(controls.document).text)
  }

  @Test(arguments: ["\u{1}", "&#1;", "&#x1;", "&#x01;", "&#0001;"]) func comeBackAsTheyWere(written: String) throws {
    #expect(try Self.text(of: "<a>b\(written)c</a>") == "b\u{1}c")
  }

  @Test(arguments: ["&#9;", "\t", "&#65;", "&lt;", "\u{F0000}A", "&amp;#1;"]) func othersStay(written: String) throws {
    let document = "<a>\(written)</a>"
    #expect(ControlCharacters(Array(document.utf8)).document == Array(document.utf8))
    #expect(try Self.text(of: document) == (try XMLDocument.parse(Array(document.utf8)).text))
  }

  @Test(arguments: ["&#+1;", "&#;", "&#1", "&1;"]) func whatIsNoReferenceIsRefused(written: String) {
    #expect(throws: XMLError.self) { try Self.text(of: "<a>\(written)</a>") }
  }

  @Test func anyTextComesBack() throws {
    var random = SeededGenerator(round: 0, 40)
    let scalars =
      (0..<0x20).compactMap { Unicode.Scalar($0 as UInt32) }
      + "Aa@_é\u{FFFD}\u{FFFE}\u{FFFF}\u{F0000}\u{F0001}".unicodeScalars
    for _ in 0..<300 {
      let text = (0..<Int.random(in: 0...12, using: &random)).compactMap { _ in scalars.randomElement(using: &random) }
      let written = text.map { $0.value < 0x20 && Bool.random(using: &random) ? "&#\($0.value);" : "\($0)" }.joined()
      // The parser itself makes a line feed of a carriage return.
      guard !text.contains("\r") else { continue }
      let meant = String(String.UnicodeScalarView(text))
      #expect(try Self.text(of: "<a>\(written)</a>") == meant)
    }
  }
}
