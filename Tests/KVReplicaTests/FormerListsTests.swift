import KVCluster
import KVCore
import KVStore
import TestSupport
import Testing

@testable import KVReplica

/// Which values a host may take for handed over.
@Suite struct FormerListsTests {
  private let first = Slot(number: 0)
  private let last = Slot(number: Slot.count - 1)
  private let start = Layout(first: list(1, 2), proposal: .none)

  private static func disk(_ number: UInt16) -> DiskID { DiskID(high: 0, low: UInt64(number)) }

  private static func list(_ numbers: UInt16...) -> MemberList {
    MemberList(numbers.map { LayoutMember(member: Member($0), name: "node\($0)", disk: disk($0)) }, copies: 1)
  }

  /// The layout at the end of a change.
  private func changed(_ layout: Layout, to list: MemberList) -> Layout {
    let groups = Array(0..<Slot.groupCount)
    return layout.changing(to: list, proposal: .none).moving(groups, proposal: .none)
      .switching(groups, proposal: .none).finished(proposal: .none)
  }

  private func following(_ layouts: Layout...) -> FormerMemberLists {
    var lists = FormerMemberLists()
    for layout in layouts { lists.follow(layout) }
    return lists
  }

  @Test func aHostThatMissedTwoChangesKnowsWhatItOwnedAndNoMore() {
    let lists = following(start, changed(changed(start, to: Self.list(1, 3)), to: Self.list(1, 4)))
    #expect(lists.hasOwned(last, Self.disk(2)))
    #expect(!lists.hasOwned(first, Self.disk(2)))
    #expect(!lists.hasOwned(last, Self.disk(1)))
  }

  @Test func theLastChangeIsKnownAfterARestart() {
    #expect(following(changed(start, to: Self.list(1, 3))).hasOwned(last, Self.disk(2)))
  }

  @Test func missedChangesAreKnownAfterARestart() throws {
    let fixture = try StoreFixture()
    try FormerListsFile(following(start).lists, upTo: start).write(in: fixture.store.dataDirectory.root)
    let saved = FormerListsFile(in: fixture.store.dataDirectory.root)
    func hasOwned(restartingAt layout: Layout, _ saved: FormerListsFile?) -> Bool {
      var lists = FormerMemberLists(saved, before: layout)
      lists.follow(layout)
      return lists.hasOwned(last, Self.disk(2))
    }
    let later = changed(changed(start, to: Self.list(1, 3)), to: Self.list(1, 4))
    #expect(hasOwned(restartingAt: later, saved))
    #expect(!hasOwned(restartingAt: later, nil))
    #expect(!hasOwned(restartingAt: changed(later.givingUp([Member(4)], proposal: .none), to: Self.list(1)), saved))
    // The layout was restored from a backup, and the file was not.
    #expect(!hasOwned(restartingAt: later, FormerListsFile(start.lists, upTo: changed(later, to: Self.list(1)))))
  }

  @Test func nothingCountsOnceAHostWasGivenUp() {
    let forced = changed(start.givingUp([Member(2)], proposal: .none), to: Self.list(1))
    let later = changed(forced, to: Self.list(1, 3))
    #expect(!following(forced).hasOwned(last, Self.disk(2)))
    #expect(!following(start, forced).hasOwned(last, Self.disk(2)))
    #expect(!following(start, later).hasOwned(last, Self.disk(2)))
    #expect(!following(start, forced, later).hasOwned(last, Self.disk(2)))
  }

  @Test func aChangeInWhichAHostWasGivenUpDoesNotCountButTheNextOneDoes() {
    let groups = Array(0..<Slot.groupCount)
    let moved = start.changing(to: Self.list(1, 3), proposal: .none).moving(groups, proposal: .none)
      .switching(groups, proposal: .none)
    let substituted = moved.givingUp([Member(3)], proposal: .none).substituting(
      Member(3), by: Self.disk(4), proposal: .none)
    let goingOn = substituted.clearingRefused(proposal: .none)
    let finished = goingOn.finished(proposal: .none)
    #expect(goingOn.lost.isEmpty)
    #expect(!following(moved, substituted, goingOn, finished, finished).hasOwned(last, Self.disk(2)))
    #expect(!following(goingOn, finished).hasOwned(last, Self.disk(2)))
    #expect(following(goingOn, finished, changed(finished, to: Self.list(1))).hasOwned(last, Self.disk(4)))
  }
}
