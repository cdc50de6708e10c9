import KVCore
import KVFollow
import KVHTTP
import TestSupport
import Testing

@Suite struct SecondSiteTests {
  private static let key = Array("photos/a".utf8)
  private let policy = SitePolicy(keepSeconds: 10, nowMilliseconds: 100_000)

  private func value(_ milliseconds: Int64) -> Fingerprint {
    Fingerprint(storedAtMilliseconds: milliseconds, byteCount: 1, entityTag: "x")
  }

  private func here(_ fingerprint: Fingerprint, replacedAt: Int64? = nil, lock: VersionLock = VersionLock())
    -> TargetVersion
  {
    var version = TargetVersion(key: Self.key, name: .null, fingerprint, isCurrent: replacedAt == nil)
    (version.replacedAtMilliseconds, version.lock) = (replacedAt, lock)
    return version
  }

  private func histories(source: Fingerprint?, _ target: [TargetVersion]) -> KeyVersions {
    KeyVersions(
      key: Self.key, source: source.map { [SourceVersion(key: Self.key, id: nil, $0, isCurrent: true)] } ?? [],
      target: target)
  }

  private func upkeep(_ histories: KeyVersions, missingSince time: Int64 = 0) -> KeyUpkeep {
    KeyUpkeep(histories, policy) { versions in versions.map { _ in time } }
  }

  @Test func aVersionThatTheSourcePurgesLateStaysForTheWholeKeepTime() {
    let histories = histories(source: value(5), [here(value(5)), here(value(1), replacedAt: 1)])
    #expect(upkeep(histories, missingSince: 99_000).dueMilliseconds == 109_000)
    #expect(upkeep(histories, missingSince: 90_000).removals.count == 1)
  }

  @Test func anOldVersionGoesAfterItsKeepTimeAndItsLock() {
    var hold = VersionLock()
    hold.hasLegalHold = true
    let olds = [
      here(value(4), replacedAt: 95_000), here(value(3), replacedAt: 90_000), here(value(2), replacedAt: 1, lock: hold),
      here(value(1), replacedAt: 1, lock: VersionLock(.init(.governance, untilMilliseconds: 99_000))),
    ]
    let upkeep = self.upkeep(histories(source: value(5), [here(value(5))] + olds))
    #expect(upkeep.removals == [olds[1]])
    #expect(upkeep.dueMilliseconds == 105_000)
  }

  @Test func aCurrentValueIsNeverRemovedAndAMarkerOnlyLast() {
    let marker = here(Fingerprint(storedAtMilliseconds: 1))
    #expect(upkeep(histories(source: nil, [here(value(1))])).removals.isEmpty)
    #expect(upkeep(histories(source: nil, [marker, here(value(1), replacedAt: 99_000)])).removals.isEmpty)
    #expect(upkeep(histories(source: nil, [marker])).removals == [marker])
  }

  @Test func aFormerFirstSiteKnowsItsValueByTheWholeSecond() {
    #expect(KeyPlan(histories(source: value(7000), [here(value(7654))])).isDone)
    #expect(KeyPlan(histories(source: value(7654), [here(value(7000))])).isDone)
    #expect(KeyPlan(histories(source: value(7000), [here(value(8000))])).writes)
    #expect(KeyPlan(histories(source: value(7001), [here(value(7654))])).writes)
  }

  @Test func aDamagedCopyIsStoredAgain() {
    var damaged = here(Fingerprint(storedAtMilliseconds: 5, byteCount: 1, entityTag: ""))
    damaged.isDamaged = true
    #expect(KeyPlan(histories(source: value(5), [damaged]), isSecondSite: true).additions.count == 1)
  }

  @Test func aLockIsOnlyExtended() {
    let lock = { (mode: VersionLock.Mode, until: Int64) in VersionLock(.init(mode, untilMilliseconds: until)) }
    #expect(lock(.governance, 9).parts(stricterThan: lock(.governance, 8), at: 5) == [.retention])
    #expect(lock(.compliance, 8).parts(stricterThan: lock(.governance, 8), at: 5) == [.retention])
    #expect(lock(.governance, 7).parts(stricterThan: lock(.governance, 8), at: 5).isEmpty)
    #expect(lock(.governance, 9).parts(stricterThan: lock(.compliance, 8), at: 5).isEmpty)
    #expect(lock(.governance, 4).parts(stricterThan: VersionLock(), at: 5).isEmpty)
  }

  @Test(arguments: [
    (99, 500, false), (100, 500, true), (999, 10_000, false), (1000, 10_000, true), (9, 9, false), (20, 20, true),
  ])
  func manyDeletionsAreNoticed(count: Int, valueCount: Int, isTooMany: Bool) {
    var watch = MassDeletionDetector()
    #expect(watch.isTooMany(count, of: valueCount, atMilliseconds: 0) == isTooMany)
  }

  @Test func aLockFileThatComesAndGoesIsNoAlarm() {
    var watch = MassDeletionDetector()
    let verdicts = (0..<50).map { watch.isTooMany(1, of: 3, atMilliseconds: $0 * 10_000) }
    #expect(!verdicts.contains(true))
  }

  @Test func deletionsAddUpForAnHour() {
    var watch = MassDeletionDetector()
    let verdicts = [0, 61, 122, 150].map { watch.isTooMany(60, of: 1000, atMilliseconds: $0 * 60_000) }
    #expect(verdicts == [false, false, false, true])
  }
}
