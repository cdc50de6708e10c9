import KVCore
import KVHTTP
import Testing

@Suite struct TemporaryKeepTests {
  private static let prefix = Array("b/".utf8)
  private static let closed = TemporaryKeep(seconds: 100, closedAtMilliseconds: 50_000)
  private static let lastHeld = 50_000 + VersionRecord.clockSkewMillisecondsMax

  private func policy(_ settings: SharedSettings) -> VersionPolicy {
    VersionPolicy(of: Self.prefix + [1], settings.rules)
  }

  @Test func itIsClosedOnceWhenItsPrefixStopsFollowing() throws {
    var settings = SharedSettings()
    settings.set(.following(Following(source: "http://a")), for: Self.prefix)
    settings.set(.temporaryKeep(TemporaryKeep(seconds: 100)), for: Self.prefix)
    settings.closeTemporaryKeeps(atMilliseconds: 1)
    #expect(policy(settings).keepSeconds == 100)
    _ = settings.remove([.following], of: Self.prefix)
    for time: Int64 in [50_000, 90_000] { settings.closeTemporaryKeeps(atMilliseconds: time) }
    #expect(settings.rules.map(\.temporaryKeep) == [Self.closed])
    #expect(policy(settings).isOff && policy(settings).holdsOldVersions)
    var writer = ByteWriter()
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
  }

  @Test func aClosedRuleHoldsOnlyWhatWasReplacedBeforeAndShortensNoOtherRule() {
    var settings = SharedSettings()
    let spans = { (settings: SharedSettings) in
      [Self.lastHeld, Self.lastHeld + 1].map(policy(settings).keepSeconds(ifReplacedAtMilliseconds:))
    }
    settings.set(.temporaryKeep(Self.closed), for: Self.prefix)
    #expect(spans(settings) == [100, nil])
    settings.set(.keep(seconds: 30), for: Self.prefix)
    #expect(spans(settings) == [100, 30])
    settings.set(.keep(seconds: 300), for: Self.prefix)
    #expect(spans(settings) == [300, 300])
  }

  @Test func itEndsOnlyAfterTheTimeOfItsLastVersion() {
    let last = Int(Self.lastHeld / 1000) + 100
    #expect([last, last + 1].map { Self.closed.hasEnded(at: HTTPDate(secondsSince1970: $0)) } == [false, true])
    #expect(!TemporaryKeep(seconds: 1).hasEnded(at: HTTPDate(secondsSince1970: 2_000_000_000)))
  }
}
