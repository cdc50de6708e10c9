import KVCore
import KVHTTP
import Testing

@testable import KVCluster

@Suite struct VersionExpiryTests {
  private static let enabled = PrefixRule.Effect.versioning(BucketVersioning(isEnabled: true))

  private static func lifecycle(_ edit: (inout Expiry) -> Void) -> PrefixRule.Effect {
    var expiry = Expiry(nil)
    edit(&expiry)
    return .expiry(expiry)
  }

  private func expiry(_ effects: [PrefixRule.Effect]) -> VersionExpiry {
    var settings = SharedSettings()
    settings.replaceRules(where: { _ in false }, by: effects.map { PrefixRule(prefix: Array("b/".utf8), $0) })
    return VersionExpiry(of: Array("b/k".utf8), settings)
  }

  private func record(isNull: Bool = false) -> VersionRecord {
    var record = VersionRecord(number: VersionID(Ballot(counter: 1, member: Member(1))), storedAtMilliseconds: 0)
    (record.isNull, record.replacedAtMilliseconds) = (isNull, 1_000_000)
    return record
  }

  /// How many seconds after its replacement a version is first due; nil if not within 1000.
  private func age(
    _ record: VersionRecord, _ effects: PrefixRule.Effect..., current: VersionRecord? = nil, newerCount: Int = 0
  ) -> Int? {
    let old = ListedValue(
      key: [1], byteCount: 1, checksum: nil, modifiedAt: .init(secondsSince1970: 0), versionRecord: record)
    return (0..<1000).first { seconds in
      let now = HTTPDate(secondsSince1970: 1000 + ExpirySchedule.marginSeconds + seconds)
      return !expiry(effects).tagLists(removing: old, current: current, newerCount: newerCount, at: now).isEmpty
    }
  }

  @Test func aHiddenVersionStaysForTheLongestKeepRule() {
    #expect(age(record(isNull: true), .keep(seconds: 30), .keep(seconds: 70)) == 70)
    #expect(
      age(record(isNull: true), .versioning(BucketVersioning(isEnabled: false)))
        == VersionExpiry.ruleRemovalGraceSeconds)
  }

  @Test(arguments: [("b/", true), ("b", true), ("other/", false)])
  func onlyTheRemovalOfItsRuleLetsAHiddenVersionGo(prefix: String, isReleased: Bool) throws {
    var settings = SharedSettings()
    settings.set(.keep(seconds: 5000), for: Array(prefix.utf8))
    _ = settings.remove([.keep], of: Array(prefix.utf8))
    let expiry = VersionExpiry(
      of: Array("b/k".utf8), try SettingsVersion(SettingsVersion(settings, .none).bytes).settings)
    let (hidden, now) = (record(isNull: true), HTTPDate(secondsSince1970: 2000))
    let old = ListedValue(key: [1], byteCount: 1, checksum: nil, modifiedAt: now, versionRecord: hidden)
    #expect(expiry.tagLists(removing: old, current: nil, newerCount: 0, at: now).isEmpty != isReleased)
    #expect(expiry.removesLoneMarker(hidden, at: now) == isReleased)
    #expect(expiry.lacksRule(hidden, current: nil) != isReleased)
  }

  @Test func whatS3ShowsGoesOnlyByALifecycleAndNotBeforeTheKeepRuleAllows() {
    let old = Self.lifecycle { $0.oldVersionSeconds = 50 }
    #expect(age(record(), Self.enabled, .keep(seconds: 30)) == nil)
    #expect(age(record()) == nil)
    #expect(age(record(), Self.enabled, old) == 50)
    #expect(age(record(), Self.enabled, old, .keep(seconds: 70)) == 70)
    var current = record()
    current.nullNumber = current.number
    #expect(age(record(isNull: true), Self.enabled, current: current) == nil)
  }

  @Test(arguments: [(1200, 230), (99_000, 30)])
  func aVersionThatWasReplacedBeforeItsDateWaitsOnlyForANearOne(storedAtSeconds: Int64, dueSeconds: Int) {
    var old = VersionRecord(number: record().number, storedAtMilliseconds: storedAtSeconds * 1000)
    (old.isNull, old.replacedAtMilliseconds) = (true, 1_000_000)
    #expect(age(old, .keep(seconds: 30)) == dueSeconds)
  }

  /// The version is replaced at 1,000,000. A rule that was closed long before has no claim to it.
  @Test(arguments: [(nil, true), (1_000_000, true), (995_000, true), (900_000, false)] as [(Int64?, Bool)])
  func aTemporaryKeepRuleHoldsWhatWasReplacedWhileItWasOpen(closedAt: Int64?, isHeld: Bool) {
    let rule = PrefixRule.Effect.temporaryKeep(TemporaryKeep(seconds: 300, closedAtMilliseconds: closedAt))
    let seconds = isHeld ? 300 : VersionExpiry.ruleRemovalGraceSeconds
    #expect(age(record(isNull: true), rule) == seconds)
    #expect(expiry([rule]).possibleDueTimes(of: record()).contains(1000 + seconds + ExpirySchedule.marginSeconds))
    #expect(age(record(), Self.enabled, Self.lifecycle { $0.oldVersionSeconds = 50 }, rule) == (isHeld ? 300 : 50))
    #expect(age(record(), Self.enabled, rule) == nil)
    #expect(VersionExpiry.periodSeconds(of: PrefixRule(prefix: [], rule)) != nil)
  }

  @Test func aClosedKeepRuleHoldsALoneMarkerForItsTime() {
    let expiry = expiry([.temporaryKeep(TemporaryKeep(seconds: 100, closedAtMilliseconds: 0))])
    let times = [99, 100].map { HTTPDate(secondsSince1970: $0 + ExpirySchedule.marginSeconds) }
    #expect(times.map { expiry.removesLoneMarker(record(isNull: true), at: $0) } == [false, true])
  }

  @Test func theNewestAndTheLockedStay() {
    let old = Self.lifecycle { ($0.oldVersionSeconds, $0.newerVersionCount) = (50, 2) }
    #expect(age(record(), Self.enabled, old, newerCount: 1) == nil)
    var locked = record()
    locked.lock = VersionLock(.init(.governance, untilMilliseconds: 1_502_000))
    #expect(age(locked, Self.enabled, old, newerCount: 2) == 500)
  }

  @Test func aLoneMarkerStaysAsLongAsItsValueWouldHave() {
    let now = HTTPDate(secondsSince1970: 100 + ExpirySchedule.marginSeconds)
    #expect(expiry([.keep(seconds: 100)]).removesLoneMarker(record(isNull: true), at: now))
    #expect(!expiry([.keep(seconds: 101)]).removesLoneMarker(record(isNull: true), at: now))
    let rule = Self.lifecycle { $0.removesLoneMarkers = true }
    #expect(!expiry([Self.enabled, rule, .keep(seconds: 101)]).removesLoneMarker(record(), at: now))
  }

  @Test func aLoneMarkerOfS3GoesOnlyByARule() {
    let now = HTTPDate(secondsSince1970: 100)
    #expect(!expiry([Self.enabled]).removesLoneMarker(record(), at: now))
    #expect(
      expiry([Self.enabled, Self.lifecycle { $0.removesLoneMarkers = true }]).removesLoneMarker(record(), at: now))
    #expect(!expiry([Self.enabled, .expiry(Expiry(.after(seconds: 100)))]).removesLoneMarker(record(), at: now))
    #expect(expiry([Self.enabled, .expiry(Expiry(.after(seconds: 99)))]).removesLoneMarker(record(), at: now))
  }
}
