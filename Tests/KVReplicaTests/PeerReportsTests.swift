import KVCluster
import KVCore
import KVLinux
import Testing

@testable import KVReplica

@Suite struct PeerReportsTests {
  private static let other = DiskID(high: 0, low: 2)

  private func hosts() -> PeerReports {
    PeerReports(ownDisk: DiskID(high: 0, low: 1), rememberedDisks: [], isWithheld: false)
  }

  private func hello(process: UInt64, boots: UInt64, used: UInt64 = 0) -> Hello {
    Hello(
      name: "b", disk: Self.other, process: process,
      progress: DiskProgress(bootCount: boots, ballotCounterAtStart: 0, highestUsedCounter: used),
      desired: DesiredMembers(hosts: [], copies: 1, rule: .ranges))
  }

  @Test func remembersHowFarADiskHadCome() {
    let hosts = hosts()
    #expect(hosts.receive(hello(process: 1, boots: 5), isMember: true) == nil)
    #expect(hosts.receive(hello(process: 2, boots: 5), isMember: true)?.bootCount == 5)
    #expect(hosts.hasLostVotes(Self.other))
    #expect(hosts.restoredNames == ["b"])
    #expect(hosts.receive(hello(process: 2, boots: 6), isMember: true) == nil)
    #expect(!hosts.hasLostVotes(Self.other))
  }

  @Test func onlyAReportThatMayChangeThePlanIsNews() {
    let hosts = hosts()
    func isNews(_ hello: Hello) -> Bool {
      let subscription = Event.Subscription(to: [hosts.reportsChanged])
      _ = hosts.receive(hello, isMember: true)
      return subscription.cancel()
    }
    var report = hello(process: 1, boots: 5)
    #expect(isNews(report))
    (report.progress, report.valueCount) = (
      DiskProgress(bootCount: 5, ballotCounterAtStart: 0, highestUsedCounter: 9), 3
    )
    #expect(!isNews(report))
    report.synced = [SyncedGroup(group: 1, epoch: 2)]
    #expect(isNews(report))
    report.hasCheckedLeftoverValues = false
    #expect(isNews(report))
  }

  @Test func remembersNothingOfStrangersOrOfWhatCannotBe() {
    let hosts = hosts()
    _ = hosts.receive(hello(process: 1, boots: 5), isMember: false)
    _ = hosts.receive(hello(process: 1, boots: 1, used: 1 << 61 + 1), isMember: true)
    _ = hosts.receive(hello(process: 1, boots: 1 << 32 + 1), isMember: true)
    #expect(hosts.rememberedDisks.isEmpty)
  }

  /// As a copy of its data directory does that was started elsewhere.
  @Test func noOtherProcessSpeaksForADiskWhoseHostAnswers() {
    let hosts = hosts()
    _ = hosts.receive(hello(process: 1, boots: 5), isMember: true)
    #expect(hosts.receive(hello(process: 2, boots: 6), isMember: true, by: .call) == nil)
    #expect(hosts.receive(hello(process: 3, boots: 5), isMember: true, by: .call)?.bootCount == 5)
    #expect(hosts.recent().map(\.process) == [1])
    #expect(!hosts.hasLostVotes(Self.other))
    #expect(hosts.receive(hello(process: 1, boots: 5), isMember: true, by: .call) == nil)
    // The host has started anew.
    #expect(hosts.receive(hello(process: 2, boots: 6), isMember: true) == nil)
    #expect(hosts.recent().map(\.process) == [2])
    #expect(hosts.receive(hello(process: 1, boots: 5), isMember: true, by: .call)?.bootCount == 6)
  }

  @Test func isFoundOnceAnotherHostHasCalled() {
    let members = [DiskID(high: 0, low: 1), Self.other].enumerated().map { index, disk in
      LayoutMember(member: Member(UInt16(index + 1)), name: "\(index)", disk: disk)
    }
    let layout = Layout(first: MemberList(members, copies: 2), proposal: .none)
    let hosts = hosts()
    // No peer has answered yet, so none is expected to call.
    #expect(hosts.isReachableByPeers(in: layout))
    _ = hosts.receive(hello(process: 1, boots: 5), isMember: true)
    #expect(!hosts.isReachableByPeers(in: layout))
    #expect(hosts.recordIncomingMessage(hello(process: 1, boots: 5)))
    #expect(!hosts.recordIncomingMessage(hello(process: 1, boots: 5)))
    #expect(hosts.isReachableByPeers(in: layout))
  }

  @Test func forgetsDisksThatNoLayoutHasAnyMore() {
    let hosts = hosts()
    _ = hosts.receive(hello(process: 1, boots: 5), isMember: true)
    hosts.forgetAll(but: [])
    #expect(hosts.receive(hello(process: 2, boots: 1), isMember: true) == nil)
  }
}
