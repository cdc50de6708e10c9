import KVCore
import KVHTTP
import KVLinux
import TestSupport
import Testing

@testable import kvctl

/// A follower's files read back, at their limits and with multi-byte text.
@Suite struct FollowerFilesTests {
  @Test(arguments: 0..<Rounds.count(6)) func wordsKeysAndTheAcceptedSiteReadBack(round: Int) throws {
    var random = SeededGenerator(round: round, 0xf11e)
    let temporary = try TemporaryDirectory()
    let directory = FollowerDirectory(path: temporary.path)
    let words = (0..<10).map { _ in random.text(byteCount: random.extreme(in: 1...5000)) }
    try directory.writeWords(.copied, words)
    #expect(try directory.readWords(.copied) == words)

    let keys = Set(try (0..<10).map { _ in try random.extremeKey().bytes })
    let reason = PrintableText.sanitize(random.text(byteCount: 1000).utf8)
    try directory.writeKeys(.skipped, Dictionary(uniqueKeysWithValues: keys.map { ($0, reason) }))
    #expect(try directory.readKeys(.skipped) == keys)

    let site = SiteIdentity(
      cluster: random.text(byteCount: 300), seenAtMilliseconds: random.extremeTime(),
      restoredAtMilliseconds: random.extremeTime())
    try directory.writeAcceptedSite(site)
    #expect(try directory.readAcceptedSite() == site)
  }
}
