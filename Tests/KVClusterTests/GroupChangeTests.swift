import KVCore
import Testing

@testable import KVCluster

/// Of five hosts the first is an owner of the group's first slots, and not of its last ones.
private let group = 0x33
private let staying = Slot(number: 0x3300)
private let leaving = Slot(number: 0x33ff)

private let three = Layout(first: memberList([1, 2, 3]), proposal: .none)
private let growing = three.changing(to: memberList([1, 2, 3, 4, 5]), proposal: ballot(1))
  .moving([group], proposal: ballot(2))

/// What counts as a move, and what is compared before it is over.
@Suite struct GroupChangeTests {
  /// A change from beginning to end.
  private func change(_ layout: Layout, to list: MemberList) -> Layout {
    let all = Array(0..<Slot.groupCount)
    return layout.changing(to: list, proposal: ballot(2)).moving(all, proposal: ballot(3))
      .switching(all, proposal: ballot(4)).finished(proposal: ballot(5))
  }

  /// Such changes do not make sure that the other owners have the values of the member that was away.
  @Test func whoMissesChangesThatMoveNothingKeepsWhatItHas() {
    var layout = three
    for order in [[2, 1, 3], [3, 2, 1], [1, 2, 3]] as [[UInt16]] {
      layout = change(layout, to: memberList(order))
      #expect(layout.groups.allSatisfy { $0.completedMoveCount == 0 })
      for member in members(1, 2, 3) { #expect(layout.mayKeepCopies(staying, at: member, since: three)) }
    }
    // One that moves all does not make those before it count.
    let moved = change(layout, to: memberList([1, 2, 4]))
    #expect(moved.mayKeepCopies(staying, at: Member(1), since: three))
    #expect(!change(moved, to: memberList([1, 2, 3])).mayKeepCopies(staying, at: Member(1), since: three))
  }

  @Test(
    arguments: [
      ([3, 1, 2], 3, false), ([1, 2], 3, true), ([1, 2, 3], 1, true), ([1, 2, 3, 4, 5], 3, true),
    ] as [([UInt16], Int, Bool)])
  func aGroupMovesWhereASlotGetsOtherOwners(hosts: [UInt16], copies: Int, isMove: Bool) {
    let changing = three.changing(to: memberList(hosts, copies: copies), proposal: ballot(1))
    #expect(GroupChange(of: group, changing).isMove == isMove)
  }

  /// A switch counts for all slots of a group, so the owners compare all of them.
  @Test func whatStaysInAGroupThatMovesIsComparedToo() {
    let view = growing.view(of: staying)
    #expect(view.nextOwners == view.owners)
    #expect(growing.view(of: leaving).nextOwners == members(2, 3, 4))
    let change = GroupChange(of: group, growing)
    #expect(change.sources(of: staying, for: Member(1))?.owners == members(1, 2, 3))
    #expect(change.sources(of: leaving, for: Member(1)) == nil)
    #expect(change.sources(of: leaving, for: Member(4))?.owners.count == 3)
    #expect(!change.isComplete(at: members(3, 4), absent: members(1, 2)))
    #expect(!change.isComplete(at: members(2, 3, 4), absent: []))
    #expect(change.isComplete(at: members(2, 3, 4), absent: members(1)))
  }

  /// No other member has anything that the only owner lacks, so its host may be down.
  @Test func theOnlyOwnerOfWhatStaysIsNotWaitedFor() {
    let alone = Layout(first: memberList([1, 2, 3, 4], copies: 1), proposal: .none)
    let growing = alone.changing(to: memberList([1, 2, 3, 4, 5], copies: 1), proposal: ballot(1))
      .moving([group], proposal: ballot(2))
    let change = GroupChange(of: group, growing)
    #expect(change.isMove)
    #expect(change.sources(of: staying, for: Member(1)) == nil)
    #expect(change.sources(of: leaving, for: Member(2))?.owners == members(1))
    #expect(change.isComplete(at: members(2), absent: []))
  }
}
