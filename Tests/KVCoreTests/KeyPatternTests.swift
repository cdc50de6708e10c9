import KVCore
import TestSupport
import Testing

struct KeyPatternTests {
  /// The definition, by characters and with backtracking.
  private func fits(_ pattern: Substring, _ text: Substring) -> Bool {
    guard let first = pattern.first else { return text.isEmpty }
    if first == "*" { return fits(pattern.dropFirst(), text) || !text.isEmpty && fits(pattern, text.dropFirst()) }
    return !text.isEmpty && (first == "?" || first == text.first) && fits(pattern.dropFirst(), text.dropFirst())
  }

  private func pattern(_ text: String) throws -> KeyPattern {
    try #require(
      KeyPattern(
        text.utf8.map { $0 == UInt8(ascii: "*") ? .anyText : $0 == UInt8(ascii: "?") ? .anyCharacter : .byte($0) }))
  }

  @Test(arguments: 0..<100)
  func itMatchesAsTheDefinitionSays(round: Int) throws {
    var random = SeededGenerator(round: round, 0x9a77)
    func draw(_ alphabet: String) -> String {
      String((0..<Int.random(in: 0...6, using: &random)).compactMap { _ in alphabet.randomElement(using: &random) })
    }
    let wanted = draw("aä€**??")
    for text in (0..<100).map({ _ in draw("aäö€") }) {
      #expect(try pattern(wanted).matches(ArraySlice(text.utf8)) == fits(wanted[...], text[...]), "\(wanted) \(text)")
    }
  }

  /// Backtracking would not end.
  @Test func theLongestPatternTakesOnePass() throws {
    let stars = try pattern(String(repeating: "*a", count: KeyPattern.lengthMax - 1) + "*b")
    let many = [UInt8](repeating: UInt8(ascii: "a"), count: Key.bytesMax)
    #expect(!stars.matches(many[...]) && stars.matches(many + [UInt8(ascii: "b")]))
    #expect(KeyPattern(stars.elements + [.anyCharacter]) == nil)
  }
}
