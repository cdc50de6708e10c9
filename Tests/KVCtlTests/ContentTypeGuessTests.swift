import KVCore
import Testing

@testable import kvctl

@Suite struct ContentTypeGuessTests {
  @Test(arguments: [
    ("photos/a.jpg", "image/jpeg"), ("A.JPEG", "image/jpeg"), ("a.tar.gz", "application/gzip"), ("a.b/c", nil),
    (".jpg", nil), ("a.", nil), ("a", nil), ("", nil),
  ])
  func followsTheEnding(name: String, type: String?) {
    #expect(ContentTypeGuess.type(ofName: Array(name.utf8)) == type)
  }

  @Test func prefersTheKey() throws {
    #expect(ContentTypeGuess.type(of: try Key("a.png".utf8), from: "b.jpg") == "image/png")
    #expect(ContentTypeGuess.type(of: try Key("a".utf8), from: "b.jpg") == "image/jpeg")
  }

  @Test(arguments: [("a/b.c", "a/b.c"), ("a b", "'a b'"), ("it's", #"'it'\''s'"#), ("", "''")])
  func quotesWordsForShells(word: String, quoted: String) { #expect(ShellWord(word).description == quoted) }
}
