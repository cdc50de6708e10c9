import KVCore
import Testing

@testable import KVCluster

@Suite struct DiskChoiceTests {
  /// Which disks the next list lacks after something has happened to hosts with so many disks, and what hinders.
  private func leaving(_ counts: [Int], copies: Int = 3, after change: (inout DiskFixture) -> Void) throws -> [String] {
    var fixture = DiskFixture(counts.map { Array(repeating: 1000, count: $0) }, copies: copies, rule: .ranges)
    let layout = try fixture.roughLayout
    change(&fixture)
    let choice = try DiskChoice(fixture.plan(layout), fixture.wish, layout)
    let staying = try #require(choice.hosts).flatMap(\.disks).map(\.id)
    return layout.members.filter { $0.storesValues && !staying.contains($0.disk) }.map(\.name)
      + [choice.hindrance].compactMap(\.self)
  }

  @Test func silenceAloneChangesNothing() throws {
    #expect(try leaving([4]) { $0.hellos["h0/2"] = nil } == [])
    #expect(try leaving([2, 2, 2]) { $0.hellos = $0.hellos.filter { !$0.key.hasPrefix("h1") } } == [])
  }

  @Test func overdueDisksAreGivenUpOneAtATimeAndNeverWithOneCopy() throws {
    #expect(try leaving([4, 4, 4]) { $0.fail(["h1/2", "h1/3"]) } == ["h1/2"])
    #expect(try leaving([4], copies: 1) { $0.fail(["h0/2"]) } == [])
  }

  @Test(arguments: [
    ([3], ["h0/1"], "Replicas=3 needs as many disks"), ([2, 1, 2], ["h1/1"], "its host has no other disk"),
    ([2, 2, 2], ["h0/1", "h1/1"], "too few of the disks with its values answer"),
    ([3, 3, 3], ["h1/1", "h1/2"], "most disks of its host have failed"),
  ])
  func anOverdueDiskStaysForAReason(counts: [Int], failed: [String], reason: String) throws {
    let name = try #require(failed.last)
    #expect(try leaving(counts) { $0.fail(failed) } == ["\(name) has failed, and is not given up: \(reason)"])
  }

  @Test(arguments: [
    (101, "h0/4"),
    (
      99,
      """
      h0/4 has failed, and is not given up: h0/1 has no free space for its values: delete values, grow the file \
      system, or add a disk
      """
    ),
  ])
  func theOthersNeedRoomForAThirdMore(roomBytes: Int, outcome: String) throws {
    let found = try leaving([4]) {
      for number in 1...3 {
        $0.hellos["h0/\(number)"]?.space = DiskSpace(mebibytes: 1000, usedBytes: 300, freeBytes: roomBytes)
      }
      $0.fail(["h0/4"])
    }
    #expect(found == [outcome])
  }

  @Test func readOnlyDisksWithOnlyCopiesLeaveTogether() throws {
    func remove(_ numbers: Set<Int>) throws -> [String] {
      try leaving([3], copies: 1) {
        $0.makeReadOnly(["h0/1", "h0/2"])
        $0.hellos["h0"]?.leavingDiskNumbers.formUnion(numbers)
      }
    }
    let obstacle = #expect(throws: LayoutPlan.Obstacle.self) { try remove([1]) }
    #expect(obstacle?.text.contains("h0/2 cannot write") == true)
    #expect(try remove([1, 2]) == ["h0/1", "h0/2"])
  }

  /// Each value has one copy on h0 now, and may have two there afterwards.
  @Test func noHostLeavesIfReadOnlyDisksWouldHaveMostCopies() throws {
    var fixture = DiskFixture([[1000, 1000, 1000], [1000, 1000], [1000]], copies: 3, rule: .ranges)
    let layout = try fixture.roughLayout
    fixture.makeReadOnly(["h0/1", "h0/2"])
    let wish = DesiredMembers(hosts: fixture.wish.hosts.dropLast(), copies: 3, rule: .ranges)
    let obstacle = #expect(throws: LayoutPlan.Obstacle.self) { try DiskChoice(fixture.plan(layout), wish, layout) }
    #expect(obstacle?.text.contains("h0/1, h0/2 cannot write") == true)
  }

  @Test func theOnlyCopyLeavesOnlyADiskThatAnswers() throws {
    #expect(try leaving([2], copies: 1) { $0.hellos["h0"]?.leavingDiskNumbers = [0, 2] } == ["h0/2"])
    let found = try leaving([2], copies: 1) {
      $0.hellos["h0"]?.leavingDiskNumbers = [0, 2]
      $0.hellos["h0/2"] = nil
    }
    #expect(found == ["h0/2 cannot leave: too few of the disks with its values answer"])
  }

  @Test(arguments: [(1090, 1000), (910, 1000), (1200, 1200), (800, 800)])
  func aSizeThatWaversMovesNothing(reported: Int, counted: Int) throws {
    var fixture = DiskFixture([[1000]], copies: 1, rule: .ranges)
    let layout = try fixture.roughLayout
    fixture.mount(1, on: 0, mebibytes: reported)
    #expect(try DiskChoice(fixture.plan(layout), fixture.wish, layout).hosts?.map(\.sizes) == [[0, counted]])
  }

  @Test func aHostThatAnswersIsNotGivenUpWithItsDisks() throws {
    let layout = try DiskFixture([[1, 1], [1]], copies: 1, rule: .ranges).roughLayout
    #expect(layout.members(meantBy: "h0", answering: ["h1"]).map(\.name) == ["h0", "h0/1", "h0/2"])
    #expect(layout.members(meantBy: "h0", answering: ["h0"]).map(\.name) == ["h0"])
    #expect(layout.members(meantBy: "h0/2", answering: []).map(\.name) == ["h0/2"])
  }

  @Test func theAdviceAgainstGivingUpADiskIsACompleteCommand() throws {
    let layout = try DiskFixture([[1, 1], [1, 1], [1, 1]], copies: 3, rule: .ranges).roughLayout
    let gone = Set(layout.members(meantBy: "h1/2", answering: []).map(\.member))
    let advice = layout.adviceAgainstLoss(of: gone, reported: layout.members.map(\.disk))
    #expect(advice.hasSuffix("on h1, run kvctl disk remove h1/2"))
  }
}
