import KVCluster
import Testing

@Suite struct GreetingTurnsTests {
  @Test(arguments: 0...4)
  func aSmallClusterGreetsAllInEachRound(count: Int) {
    var turns = HeartbeatSchedule(position: 77)
    for _ in 0..<5 { #expect(turns.next(of: Array(0..<count)) { _ in true } == (Array(0..<count), [])) }
  }

  @Test(arguments: [5, 8, 19, 49])
  func eachHostGetsItsTurnAtAConstantCost(count: Int) {
    var turns = HeartbeatSchedule(position: 77)
    let rounds = (0..<(count + 3) / 4).map { _ in turns.next(of: Array(0..<count)) { _ in true } }
    #expect(rounds.allSatisfy { $0.due.count == 4 && ($0.due + $0.spared).sorted() == Array(0..<count) })
    #expect(Set(rounds.flatMap(\.due)).count == count)
  }

  @Test func aHostInDoubtIsGreetedInEachRoundAlsoWhileTheListShrinks() {
    var turns = HeartbeatSchedule(position: 45)
    for count in (4...50).reversed() { #expect(turns.next(of: Array(0..<count)) { $0 != 3 }.due.contains(3)) }
  }
}
