import KVCore
import KVHTTP
import Testing

@Suite struct FollowerDetailsTests {
  private static let accepted = SiteIdentity(cluster: "one", seenAtMilliseconds: 100, restoredAtMilliseconds: 50)

  @Test(
    arguments: [
      ("one", 50, nil), ("one", nil, nil), ("two", 50, .otherCluster), ("one", 101, .restored(atMilliseconds: 101)),
      // Another host of the cluster has its own time of the same restore.
      ("one", 60, nil), ("one", 40, nil),
    ] as [(String, Int64?, SiteIdentity.Break?)])
  func onlyALaterRestoreOrAnotherClusterBreaksTheHistory(cluster: String, restored: Int64?, wanted: SiteIdentity.Break?)
  {
    let present = SiteIdentity(cluster: cluster, seenAtMilliseconds: 200, restoredAtMilliseconds: restored)
    #expect(Self.accepted.breakOfHistory(in: present) == wanted)
  }

  @Test func aSingleHostThatFoundsAClusterContinuesItsHistory() {
    var present = SiteIdentity(cluster: "founded", seenAtMilliseconds: 200, restoredAtMilliseconds: nil)
    present.store = "one"
    #expect(Self.accepted.breakOfHistory(in: present) == nil)
    present.store = "two"
    #expect(Self.accepted.breakOfHistory(in: present) == .otherCluster)
  }

  @Test func aStoreWithoutAnIdentityIsAnotherCluster() {
    #expect(Self.accepted.breakOfHistory(in: nil) == .otherCluster)
  }

  @Test func anAcceptedRestoreThatIsDatedInTheFutureBreaksNothing() {
    let site = SiteIdentity(cluster: "one", seenAtMilliseconds: 100, restoredAtMilliseconds: 900)
    #expect(site.breakOfHistory(in: site) == nil)
  }

  private func report(_ edit: (inout FollowerDetails) -> Void = { _ in }) -> FollowerReport {
    var (report, details) = (FollowerReport(sinceMilliseconds: 1), FollowerDetails(host: "backup1"))
    edit(&details)
    (report.receivedMilliseconds, report.completeUpToMilliseconds, report.details) = (2_000_000, 1_990_000, details)
    return report
  }

  @Test func aReportWithoutDetailsHasFormat1() throws {
    let bytes: [UInt8] = [1] + [0, 0, 0, 0, 0, 0, 0, 7] + [UInt8](repeating: 0, count: 11)
    #expect(FollowerReport(sinceMilliseconds: 7).bytes == bytes)
    #expect(try FollowerReport(bytes).details == nil)
  }

  @Test func aReportWithDetailsReadsBackOnlyIfItIsWhole() throws {
    let report = report { details in
      (details.acceptedSite, details.isPaused) = (Self.accepted, true)
      (details.skippedKeyCount, details.unacceptedKeyCount, details.differenceCount) = (3, 2, 1)
      details.setRemarks(["differs: \u{1B}[2J\n", "é"])
    }
    let bytes = report.bytes
    #expect(bytes[0] == 2)
    #expect(try FollowerReport(bytes) == report)
    #expect(report.details?.remarks.joined().utf8.allSatisfy { $0 >= 0x20 } == true)
    for wrong in bytes.indices.map({ Array(bytes[..<$0]) }) + [bytes + [0], [1] + bytes[1...], [3] + bytes[1...]] {
      #expect(throws: ByteReader.Malformed.self) { try FollowerReport(wrong) }
    }
  }

  @Test func remarksThatDoNotFitAreCounted() throws {
    let lines = (0..<500).map { "remark \($0)" }
    let remarks = try #require(report { $0.setRemarks(lines) }.details).remarks
    #expect(remarks.dropLast() == lines.prefix(remarks.count - 1))
    #expect(remarks.last?.hasPrefix("and \(501 - remarks.count) more") == true)
  }

  private func problems(_ reports: FollowerReport...) -> [Problem] {
    reports.enumerated().map { index, report in
      SecondSite(prefix: Array("b\(index)/".utf8), source: "https://first:7776", sinceMilliseconds: 1, report: report)
    }.problems(atMilliseconds: 2_000_000)
  }

  @Test func skippedKeysWarnUntilTheyAreAccepted() {
    let skipping = { count in report { ($0.skippedKeyCount, $0.unacceptedKeyCount) = (5, count) } }
    #expect(problems(skipping(0)).isEmpty)
    let found = problems(skipping(2), skipping(0), skipping(3))
    #expect(found.map(\.code) == [.followerSkipping])
    #expect(found.first?.severity == .warning && found.first?.figures["count"] == 5)
    #expect(
      FollowerReport.text(ofComplete: 0, skippedKeyCount: 1) == "complete up to 1970-01-01T00:00:00Z, except for 1 key")
  }

  @Test func differingSettingsAreOnlyANote() {
    let found = problems(report { $0.differenceCount = 2 })
    #expect(found.map(\.code) == [.followerDiffers])
    #expect(found.first?.severity == .note)
  }

  @Test func aPauseWarnsAtOnceAndAlsoCountsAsBehindOnlyIfTheFollowerIsSilent() {
    var paused = report { $0.isPaused = true }
    #expect(problems(paused).map(\.severity) == [.warning])
    paused.completeUpToMilliseconds = 1
    paused.setFailure("the first site was restored")
    #expect(problems(paused).map(\.code) == [.followerPaused])
    paused.receivedMilliseconds = 1
    #expect(problems(paused).map(\.code) == [.followerBehind, .followerPaused])
  }

  @Test(arguments: [nil, 0, 1_000_000_000_074] as [Int64?])
  func theSettingsKeepTheTimeOfTheLastRestore(time: Int64?) throws {
    var (settings, writer) = (SharedSettings(), ByteWriter())
    settings.restoredAtMilliseconds = time
    settings.write(to: &writer)
    var reader = ByteReader(writer.bytes)
    #expect(try SharedSettings(reading: &reader) == settings)
  }
}
