import KVCore
import Testing
import TestSupport

@testable import KVCluster

@Suite struct LevelAgreementTests {
  private typealias Report = LevelAgreement.Report

  private static let cluster = ClusterID(high: 0, low: 1)
  private static let (stored, inForce) = (LevelRecord(store: .current), LevelRecord(store: .current, cluster: .current))
  private static let previous = Report(HostLevels(supported: .previous), cluster: cluster)

  private static func upgraded(_ record: LevelRecord = LevelRecord(), in cluster: ClusterID? = cluster) -> Report {
    Report(HostLevels(record: record), cluster: cluster)
  }

  private func due(_ own: Report = upgraded(), _ others: [Report?], hearsAllHosts: Bool = true) -> LevelRecord {
    LevelAgreement(own: own, others: others, hearsAllHosts: hearsAllHosts).dueRecord
  }

  @Test func nothingIsRecordedWhileAHostIsUnheardOrNotUpgraded() {
    #expect(due(Self.upgraded(), [Self.upgraded(), nil]) == LevelRecord())
    #expect(due(Self.upgraded(), [Self.upgraded(Self.stored), Self.previous]) == LevelRecord())
    #expect(due(Self.previous, [Self.upgraded(Self.stored)]) == LevelRecord())
  }

  @Test func theLevelTakesEffectOnlyAfterAllHostsHaveStoredIt() {
    #expect(due(Self.upgraded(), [Self.upgraded(Self.stored), Self.upgraded()]) == Self.stored)
    #expect(due(Self.upgraded(), [Self.upgraded(Self.stored), Self.upgraded(Self.stored)]) == Self.inForce)
    #expect(due(Self.upgraded(Self.inForce), [nil, Self.previous]) == Self.inForce)
  }

  @Test func theLevelIsLearnedOnlyFromAMemberOfTheSameCluster() {
    #expect(due(Self.upgraded(), [Self.upgraded(Self.inForce), nil]) == Self.inForce)
    #expect(due(Self.upgraded(), [Self.upgraded(Self.inForce, in: ClusterID(high: 0, low: 2)), nil]) == LevelRecord())
  }

  @Test func aHostWithoutALayoutCanStillJoinAClusterOfThePreviousLevel() {
    #expect(due(Self.upgraded(in: nil), []) == Self.stored)
    #expect(Self.stored.requiredOfPeers == .previous)
  }

  @Test func aHostThatOnlyRelaysDoesNotDecide() {
    #expect(due(Self.upgraded(), [Self.upgraded(Self.stored)], hearsAllHosts: false) == Self.stored)
  }

  /// Hosts are upgraded, restarted and taken back at random, and heartbeats arrive late.
  @Test(arguments: 1...20 as ClosedRange<UInt64>)
  func noHostCanRunThePreviousReleaseOnceTheLevelIsInForce(seed: UInt64) {
    var generator = SeededGenerator(seed: seed)
    var hosts = [HostLevels](repeating: HostLevels(supported: .previous), count: 3)
    var heard = [[Report?]](repeating: [nil, nil, nil], count: 3)
    for step in 0..<600 {
      let (host, other) = (Int.random(in: 0..<3, using: &generator), Int.random(in: 0..<3, using: &generator))
      switch Int.random(in: 0..<(step < 300 ? 8 : 6), using: &generator) {
      case 0: hosts[host].supported = .current
      case 1, 2, 3: heard[host][other] = Report(hosts[other], cluster: Self.cluster)
      case 4, 5:
        let others = heard[host].indices.filter { $0 != host }.map { heard[host][$0] }
        hosts[host].record = due(Report(hosts[host], cluster: Self.cluster), others)
      case 6: heard[host] = [nil, nil, nil]
      default: if hosts[host].record.store == .unstated { hosts[host].supported = .previous }
      }
      guard hosts.contains(where: { $0.record.cluster == .current }) else { continue }
      #expect(hosts.allSatisfy { $0.supported == .current && $0.record.store == .current })
    }
    #expect(hosts.allSatisfy { $0.record == Self.inForce })
  }
}
