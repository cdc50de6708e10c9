import KVHTTP
import TestSupport
import Testing

@testable import KVCore

@Suite struct SettingsHistoryTests {
  private static let author = AdministrativeChange.Author(tokenName: "alice", address: "192.0.2.1", host: "node1")

  private func token(_ name: String, _ secret: UInt8) -> Token {
    Token(name: name, digest: Array(repeating: secret, count: 32), grants: .all, signingSecret: "the-secret")
  }

  private func changed(
    _ earlier: SharedSettings, revision: UInt64 = 1, bytesMax: Int = 1 << 20,
    _ edit: (inout SharedSettings) throws -> Void
  ) rethrows -> SharedSettings {
    var settings = earlier
    try edit(&settings)
    let origin = SettingsHistory.Origin(
      Self.author, time: HTTPDate(secondsSince1970: 1_800_000_000), revision: revision)
    settings.recordChanges(since: earlier, origin, bytesMax: bytesMax)
    return settings
  }

  private func bytes(_ settings: SharedSettings) -> [UInt8] {
    var writer = ByteWriter()
    settings.write(to: &writer)
    return writer.bytes
  }

  private func rules(_ count: Int, prefixBytes: Int) -> [PrefixRule] {
    (0..<count).map { PrefixRule(prefix: Array(repeating: 0x61, count: prefixBytes) + "\($0)".utf8, .keep(seconds: 1)) }
  }

  @Test func saysWhatWasBeforeAndAfterWithoutASecret() throws {
    let first = try changed(SharedSettings()) { settings in
      try settings.add(token("carol", 1))
      settings.set(.keep(seconds: 604_800), for: Array("a \"b/".utf8))
    }
    let second = changed(first) { _ = $0.remove([.keep], of: Array("a \"b/".utf8)) }
    #expect(
      second.history.entries.map(\.change.line) == [
        #"changed key carol from "none" to "allows all, S3""#,
        #"changed keep rule of a%20%22b/ from "none" to "keeps replaced and deleted values for 7d""#,
        #"changed keep rule of a%20%22b/ from "keeps replaced and deleted values for 7d" to "none""#,
      ])
  }

  @Test func aMakerOutlastsTheEntriesAndEndsWithTheKey() throws {
    let made = try changed(SharedSettings()) { try $0.add(token("carol", 1)) }
    let flooded = changed(made, revision: 2) { $0.replaceRules(where: { _ in false }, by: rules(300, prefixBytes: 1)) }
    #expect(flooded.history.entries.count == SettingsHistory.entriesMax)
    #expect(flooded.history.origin(of: token("carol", 1))?.author == Self.author)
    #expect(flooded.history.origin(of: token("carol", 2)) == nil)
    #expect(changed(flooded) { _ = $0.revoke("carol") }.history.origin(of: token("carol", 1)) == nil)
  }

  @Test(arguments: 0..<20)
  func readsBackAndGivesWayInAFullRecord(round: Int) throws {
    var random = SeededGenerator(round: round, 0x4157)
    let added = rules(.random(in: 1...200, using: &random), prefixBytes: .random(in: 1...1000, using: &random))
    let bare = changed(SharedSettings(), bytesMax: 0) { $0.replaceRules(where: { _ in false }, by: added) }
    let bytesMax = bytes(bare).count + 64 + .random(in: 0...100_000, using: &random)
    let settings = changed(SharedSettings(), bytesMax: bytesMax - 64) {
      $0.replaceRules(where: { _ in false }, by: added)
    }
    #expect(bytes(settings).count <= min(bytesMax, bytes(bare).count + 64 + SettingsHistory.entriesBytesMax))
    var reader = ByteReader(bytes(settings))
    #expect(try SharedSettings(reading: &reader) == settings)
    var damaged = settings.history.bytes
    damaged[.random(in: damaged.indices, using: &random)] = .random(in: 0...255, using: &random)
    #expect((try? SettingsHistory(damaged))?.entries.allSatisfy { !$0.change.line.contains("\n") } ?? true)
  }

  /// Reads settings that consist of the given history.
  private func settings(withHistory history: [UInt8]) throws -> SharedSettings {
    var reader = ByteReader(bytes(SharedSettings(tokens: TokenList([]), rules: [], policyTexts: ["/history": history])))
    return try SharedSettings(reading: &reader)
  }

  @Test func overlongTextOfAnEarlierReleaseIsReadAndWrittenSoThatItCanReadItToo() throws {
    var writer = ByteWriter()
    writer.write(["short", "e" + String(repeating: "\u{20D0}", count: 10_000)]) { writer, after in
      for text in ["expiry rule of b/", "none", after, "alice", "192.0.2.1", "node1"] { writer.write(text) }
      for number: UInt64 in [1_800_000_000, 1] { writer.write(number) }
    }
    writer.write(UInt32(0))
    let read = try settings(withHistory: writer.bytes)
    #expect(read.unreadableHistories.isEmpty)
    #expect(read.history.entries.map(\.origin.author) == [Self.author, Self.author])
    #expect(read.history.entries.last?.change.after.unicodeScalars.last == "…")
    #expect(read.history.bytes.count < 16 << 10)
    #expect(try settings(withHistory: read.history.bytes) == read)
  }

  @Test func anUnreadableHistoryOutlastsChangesUntilItIsDiscarded() throws {
    let unreadable: [UInt8] = [0, 0, 0, 1, 0xFF]
    var reader = ByteReader(bytes(try changed(settings(withHistory: unreadable)) { try $0.add(token("carol", 1)) }))
    let later = try SharedSettings(reading: &reader)
    #expect(later.unreadableHistories == [unreadable])
    #expect(later.policyTexts.isEmpty)
    let discarded = changed(later) { $0.unreadableHistories = [] }
    #expect(discarded.history.entries.map(\.change.subject) == ["key carol", "unreadable history"])
  }

  @Test(arguments: [(400, true, true), (600, true, false), (600, false, true), (700, false, false)])
  func rulesLeaveRoomAndCanAlwaysShrink(count: Int, isConfined: Bool, fits: Bool) throws {
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: rules(count, prefixBytes: 1000))
    #expect(((try? settings.checkCapacity(after: SharedSettings(), isConfined: isConfined, "RULES")) != nil) == fits)
    var fewer = settings
    _ = fewer.remove([.keep], of: settings.rules[0].prefix)
    try fewer.checkCapacity(after: settings, isConfined: isConfined, "RULES")
  }
}
