import FuzzSupport
import KVCore

/// The input is the text of the tokens' file, or the cluster's keys and rules as they are stored.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
  let bytes = input(start, count)
  var reader = ByteReader(bytes)
  if let settings = try? SharedSettings(reading: &reader) { check(settings) }
  do throws(ConfigurationError) {
    check(try TokenList(parsing: bytes, named: "tokens"), bytes)
  } catch {
    require(!error.problems.isEmpty, "what is refused is told")
    for problem in error.problems {
      require(isOneLine(problem.description), "a problem is told in one line: \(problem.description.debugDescription)")
      require(!problem.description.contains(Token.textPrefix), "no token that was put there is told")
    }
  }
  return 0
}

private func check(_ settings: SharedSettings) {
  var writer = ByteWriter()
  settings.write(to: &writer)
  var reader = ByteReader(writer.bytes)
  require((try? SharedSettings(reading: &reader)) == settings, "written again, they are the same keys and rules")
  for rule in settings.rules { require(isOneLine(rule.text), "a rule is shown in one line") }
  _ = settings.publicGrants()
  for rule in settings.rules { _ = rule.temporaryKeep?.hasEnded(at: Fixture.now) }
}

private func check(_ list: TokenList, _ bytes: [UInt8]) {
  require(list.count <= TokenList.countMax, "there is a limit to tokens")
  let words = bytes.split { (try? AccessKeyName.parse(String(decoding: [$0], as: UTF8.self))) == nil }
  let tokens = Set(words.map { String(decoding: $0, as: UTF8.self) }).compactMap(list.token(named:))
  require(tokens.count == list.count, "each token has a name that stands there")
  for token in tokens { require(list.token(digest: token.digest) == token, "each is known by its hash") }
  let text = tokens.map { $0.line + "\n" }.joined()
  let again = mustSucceed("a file of our own can be read") { () throws(ConfigurationError) in
    try TokenList(parsing: Array(text.utf8), named: "written")
  }
  require(again == TokenList(tokens), "written anew, they are the same tokens")
}
