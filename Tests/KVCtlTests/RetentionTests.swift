import KVStore
import TestSupport
import Testing

@testable import kvctl

@Suite struct RetentionTests {
  /// Day 4 was a Monday.
  private func name(day: Int, hour: Int = 2) -> BackupName {
    BackupName(nanosecondsSince1970: Int64((day * 24 + hour) * 3600) * 1_000_000_000)
  }

  @Test func keepsTheLatestBackupOfEachDayAndWeek() {
    let names = (4..<28).flatMap { [name(day: $0), name(day: $0, hour: 14)] }
    let kept = Retention(lastCount: 2, dayCount: 3, weekCount: 3).backupsToKeep(of: names)
    #expect(kept == Set([name(day: 27)] + [27, 26, 25, 24, 17].map { name(day: $0, hour: 14) }))
  }

  @Test func aPauseRemovesNoMoreThanADay() {
    let names = [1, 2, 3, 400].map { name(day: $0) }
    #expect(Retention(lastCount: 1, dayCount: 3).backupsToKeep(of: names) == Set(names.dropFirst()))
  }

  @Test(arguments: 0..<10) func removingAfterEachBackupKeepsTheSameAsRemovingOnce(round: Int) {
    var random = SeededGenerator(round: round, 0x6b65_6570)
    let retention = Retention(
      lastCount: .random(in: 1...3, using: &random), dayCount: .random(in: 0...8, using: &random),
      weekCount: .random(in: 0...4, using: &random))
    let names = Set((0..<60).map { _ in name(day: 0, hour: .random(in: 0..<1500, using: &random)) }).sorted()
    #expect(
      Set(names.reduce([]) { retention.backupsToKeep(of: $0 + [$1]).sorted() }) == retention.backupsToKeep(of: names))
  }

  @Test func aStepCarriesAllOfItsOptions() throws {
    let step = BackupStep(
      kind: .plan, host: "a", place: try BackupPlace(parsing: "b:/c"), name: name(day: 1),
      retention: Retention(lastCount: 3, dayCount: 7, weekCount: 4), hasAllHosts: false, backupToHold: name(day: 2),
      backupToRelease: name(day: 3),
      addresses: try ["a=192.0.2.1", "d=[2001:db8::1]:7"].map(ClusterList.peer(parsing:)),
      acceptsLostAttributes: true,
      command: UnfinishedCommand(host: "a", workingDirectory: "/", arguments: ["restore", "x y"]))
    #expect("\(try BackupStep(parsing: step.bytes))" == "\(step)")
  }

  @Test(arguments: [
    ("b:/c", "b"), ("u@b:c", "u@b"), ("u@[2001:db8::1]:/c", "u@2001:db8::1"), ("b::module/c", nil), ("/a:b", nil),
  ])
  func onlySomeTargetsAreReachedThroughSSH(text: String, login: String?) throws {
    #expect(try BackupPlace(parsing: text).remote?.login == login)
  }
}

@Suite struct BackupInventoryTests {
  @Test(arguments: 0..<5) func aSampleIsBoundedAndNoticesTheLossOfATenth(round: Int) {
    var random = SeededGenerator(round: round, 0x7361_6d70)
    let all = (0..<5000).map { _ in UInt64.random(in: 0...UInt64.max, using: &random) }
    var sample = ValueSample()
    // A host with several disks has copies of the same value.
    for fingerprint in all + all.prefix(100) { sample.add(fingerprint) }
    #expect(sample.fingerprints == Array(all.sorted().prefix(ValueSample.countMax)))
    #expect(sample.hasLostATenth(Set(all.prefix(750))) && !sample.hasLostATenth(Set(all.prefix(250))))
    #expect(!ValueSample().hasLostATenth(Set(all)))
  }

  @Test(arguments: 0..<20) func noDamageChangesItsMeaningAndNoTextBreaksItsReader(round: Int) {
    var random = SeededGenerator(round: round, 0x696e_7665)
    var inventory = BackupInventory(stores: [0: .init(attributes: 1, ownFiles: .max), 12: .init()])
    inventory.sample.add(7)
    #expect(BackupInventory(parsing: inventory.bytes) == inventory)
    for _ in 0..<50 {
      var (damaged, other) = (inventory.bytes, [UInt8](lines: inventory.bytes.settingLines.dropLast()))
      random.spoil(&damaged)
      #expect(BackupInventory(parsing: damaged) ?? inventory == inventory)
      random.spoil(&other)
      let read = BackupInventory(parsing: BackupManifest.checksummedFile(other.settingLines))
      #expect(read.flatMap { BackupInventory(parsing: $0.bytes) } == read)
    }
  }
}
