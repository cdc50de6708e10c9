import KVCore
import TestSupport
import Testing

@testable import KVCluster

@Suite struct NewGoalTests {
  private static let ballot = DiskFixture.ballot
  private static let wish = DesiredMembers(hosts: (0..<4).map { DesiredHost(name: "h\($0)") }, copies: 3, rule: .ranges)

  private static func disk(_ number: Int) -> DiskID { DiskID(high: 1, low: UInt64(number)) }

  /// Hosts h0, h1, … with these disks.
  private static func list(_ disks: some Sequence<Int>) -> MemberList {
    MemberList(
      disks.enumerated().map { LayoutMember(member: Member(UInt16($1)), name: "h\($0)", disk: disk($1)) }, copies: 3)
  }

  /// A fourth host joins. Group 0 has arrived, and group 100 moves to it.
  private static var running: Layout {
    Layout(first: list(1...3), proposal: ballot).changing(to: list(1...4), proposal: ballot)
      .moving([0, 100], proposal: ballot).switching([0], proposal: ballot)
  }

  private static func plan(_ layout: Layout, answering disks: [Int]) -> LayoutPlan {
    let all = disks.enumerated().map { Hello(name: "h\($0)", disk: disk($1), cluster: layout.cluster, desired: wish) }
    return LayoutPlan(known: layout, ownHeartbeat: all[0], heartbeats: Array(all[1...])) { $0 }
  }

  private static func groups(_ phase: GroupState.Phase, of layout: Layout) -> [Int] {
    layout.groups.indices.filter { layout.groups[$0].phase == phase }
  }

  @Test func aReplacementJoinsTheGoal() throws {
    let following = try #require(
      Self.plan(Self.running, answering: [1, 9, 3, 4]).nextLayout(Self.running, Self.ballot))
    #expect(following.next?.members[1].disk == Self.disk(9))
    #expect(!following.superseded.isEmpty)
  }

  @Test func noGroupSwitchesToASupersededGoalThatHasLostItsMajority() throws {
    let layout = Layout(first: Self.list(1...3), proposal: Self.ballot).changing(
      to: Self.list([1, 4, 5]), proposal: Self.ballot
    )
    .moving([0], proposal: Self.ballot).givingUp([Member(4), Member(5)], proposal: Self.ballot)
    .redirecting(to: Self.list([1, 6, 7]), proposal: Self.ballot)
    let synced = SyncedGroup(group: 0, epoch: layout.groups[0].epoch)
    let own = Hello(name: "h0", disk: Self.disk(1), desired: Self.wish, synced: [synced])
    let plan = LayoutPlan(known: layout, ownHeartbeat: own, heartbeats: []) { $0 }
    #expect(plan.nextLayout(layout, Self.ballot) == layout.cancelling([0], proposal: Self.ballot))
  }

  @Test func aChangeHasALimitedNumberOfGoals() throws {
    var layout = Self.running
    for number in 10..<20 {
      layout = try #require(Self.plan(layout, answering: [1, number, 3, 4]).nextLayout(layout, Self.ballot))
      layout = layout.cancelling(Self.groups(.moving, of: layout), proposal: Self.ballot)
      layout = layout.moving([100 + number], proposal: Self.ballot).switching([100 + number], proposal: Self.ballot)
    }
    #expect(layout.superseded.count == SupersededGoal.countMax)
    #expect(Self.plan(layout, answering: [1, 20, 3, 4]).progress?.text.hasSuffix("must go on first") == true)
  }

  /// That is all that the rules about moves need.
  @Test(arguments: UInt64(1)...8)
  func ownersChangeOnlyByASwitchAndVotersOnlyWithTheEpoch(seed: UInt64) throws {
    var (generator, layout) = (SeededGenerator(seed: seed), Self.running)
    for _ in 0..<60 {
      let following = Self.randomStep(from: layout, &generator)
      for group in 0..<8 {
        let slot = Slot(group: group, indexInGroup: 0)
        let (before, after) = (layout.view(of: slot), following.view(of: slot))
        let isSwitched = following.groups[group].completedMoveCount > layout.groups[group].completedMoveCount
        #expect(before.epoch < after.epoch || before == after)
        #expect(Set(after.owners) == Set(isSwitched ? before.nextOwners ?? [] : before.owners))
        #expect(Set(after.voters).isSubset(of: following.members.map(\.member)))
      }
      var writer = ByteWriter()
      following.write(to: &writer)
      var reader = ByteReader(writer.bytes)
      layout = try Layout(reading: &reader)
      #expect(layout == following)
    }
    for _ in 0..<2 {
      layout = layout.moving(Self.groups(.old, of: layout), proposal: Self.ballot)
      layout = layout.switching(Self.groups(.moving, of: layout), proposal: Self.ballot)
    }
    #expect(layout.finished(proposal: Self.ballot).lists == [layout.next])
  }

  private static func randomStep(from layout: Layout, _ generator: inout SeededGenerator) -> Layout {
    let chosen = (0..<8).filter { _ in Bool.random(using: &generator) }
    let some = { groups($0, of: layout).filter(chosen.contains) }
    return switch Int.random(in: 0..<10, using: &generator) {
    case 0...2 where layout.canTakeNewGoal:
      layout.redirecting(to: list((1...6).shuffled(using: &generator).prefix(4)), proposal: ballot)
    case 3: layout.reversing(proposal: ballot)
    case 4: layout.cancelling(some(.moving), proposal: ballot)
    case 5, 6: layout.switching(some(.moving), proposal: ballot)
    default: layout.moving(some(.old), proposal: ballot)
    }
  }
}
