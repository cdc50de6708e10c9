import KVCluster
import KVCore
import KVLinux
import Logging
import Testing
import TestSupport

@testable import KVReplica

/// What a disk keeps track of while one layout follows another.
@Suite struct LayoutFollowersTests {
  private let start = Layout(first: list(1), proposal: .none)
  private var moving: Layout { start.changing(to: Self.list(2), proposal: .none).moving([3, 4], proposal: .none) }
  private let moves = MoveTracker(
    progressChanged: Event(), logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
  private let sweeps = SweepQueue(FormerMemberLists())

  private static func list(_ number: UInt16) -> MemberList {
    let disk = DiskID(high: 0, low: UInt64(number))
    return MemberList([LayoutMember(member: Member(number), name: "node\(number)", disk: disk)], copies: 1)
  }

  @Test func arrivalsAndTroublesEndWithTheirMoves() {
    moves.follow(moving)
    moves.noteArrival(of: moves.pendingGroups(moving)[0])
    moves.note(trouble: "no answer", group: 4)
    #expect(moves.pendingGroups(moving).map(\.group) == [4])
    #expect(moves.firstGroupFailure?.group == 4)
    moves.follow(moving.switching([3, 4], proposal: .none))
    #expect(moves.synced.isEmpty && moves.firstGroupFailure == nil)
  }

  @Test func aLackOfRoomCountsOnlyForTheCurrentMove() {
    let goals = moves.pendingGroups(moving)
    moves.follow(moving.switching([3], proposal: .none))
    for goal in goals { moves.noteLackOfSpace("full", for: goal, roomBytes: 0, began: .now) }
    #expect(moves.groupsLackingSpace == [goals[1]])
  }

  @Test func aGroupWaitsFromItsSwitchToTheEndOfItsSweep() {
    #expect(sweeps.isEmpty)
    sweeps.follow(start)
    #expect(sweeps.begin().count == Slot.groupCount)
    sweeps.end()
    sweeps.follow(moving)
    #expect(sweeps.isEmpty)
    sweeps.follow(moving.switching([3], proposal: .none))
    #expect(sweeps.begin() == [3])
    #expect(!sweeps.isEmpty)
    sweeps.end()
    #expect(sweeps.isEmpty)
  }
}
