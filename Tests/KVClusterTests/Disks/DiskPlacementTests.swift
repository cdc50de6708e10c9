import KVCore
import Testing

@testable import KVCluster

@Suite struct DiskPlacementTests {
  private static func equalDisks(_ counts: [Int]) -> [[Int]] { counts.map { Array(repeating: 1000, count: $0) } }

  @Test(arguments: [([[1000, 4000], [2000, 8000]], 1), ([[3000, 3000, 4000, 4000]], 3)])
  func disksFillInProportionToTheirSize(sizes: [[Int]], copies: Int) throws {
    let list = try #require(DiskFixture(sizes, copies: copies).plan().foundingMemberList())
    let counts = Dictionary(list.ownerNames(every: 1).joined().map { ($0, 1.0) }, uniquingKeysWith: +)
    let slotsPerMebibyte = Double(copies * Slot.count) / Double(sizes.joined().reduce(0, +))
    for member in list.members {
      let due = slotsPerMebibyte * Double(try #require(member.size).mebibytes)
      #expect(abs(counts[member.name, default: 0] - due) <= 0.03 * due, "\(member.name)")
    }
  }

  @Test(
    arguments: [
      ([4], [3]), ([3, 3], [1, 2]), ([1, 8], [1, 2]), ([8, 1, 1], [1, 1, 1]), ([2, 3, 1, 2], [1, 1, 1]),
    ],
    [PlacementRule.ranges, .rendezvous])
  func copiesLieOnDifferentHostsAndThenOnDifferentDisks(counts: (disks: [Int], copies: [Int]), rule: PlacementRule)
    throws
  {
    let list = try DiskFixture(Self.equalDisks(counts.disks), copies: 3, rule: rule).roughLayout.current
    for owners in list.ownerNames(every: 101) {
      try #require(Set(owners).count == 3 && owners.allSatisfy { MemberName.disk(of: $0) > 0 })
      try #require(Dictionary(grouping: owners, by: MemberName.host).values.map(\.count).sorted() == counts.copies)
    }
  }

  @Test func aFirstListIsWeighedAgainOnlyForOtherDisks() throws {
    let fixture = DiskFixture([[1000, 4000]], copies: 1)
    let rough = try fixture.roughLayout.current
    try #require(fixture.plan().foundingMemberList() != rough)
    #expect(fixture.plan().foundingMemberList(reusing: rough) == rough)
    let other = DiskFixture([[1000, 2000]], copies: 1).plan()
    #expect(other.foundingMemberList(reusing: rough) == other.foundingMemberList())
  }

  @Test func aNewDiskTakesItsShareFromItsOwnHostAndRangesStay() throws {
    let owners = { (counts: [Int]) in
      try #require(DiskFixture(Self.equalDisks(counts), copies: 1, rule: .ranges).plan().foundingMemberList())
        .ownerNames(every: 16).map { $0[0] }
    }
    let (before, after) = (try owners([2, 2]), try owners([3, 2]))
    let half = after.count / 2 + 1
    #expect(after[..<half].allSatisfy { $0.hasPrefix("h0/") } && after[half...] == before[half...])
    // A third of the first half, and a few for the correction of weights.
    #expect((30...36).contains(100 * zip(before, after).count { $0 != $1 } / half))
  }

  /// Every host computes owners from the stored weights, so a release that draws otherwise would not find the values.
  @Test func theDrawIsPartOfTheFormat() throws {
    let list = try DiskFixture([[1000, 2000, 3000], [4000, 1000]], copies: 3, rule: .ranges).roughLayout.current
    #expect(
      list.ownerNames(every: 8191).map { $0.joined(separator: " ") } == [
        "h0/3 h1/2 h1/1", "h0/3 h1/1 h0/1", "h0/2 h1/1 h1/2", "h0/3 h1/1 h0/1", "h0/3 h1/2 h1/1", "h1/1 h0/3 h0/2",
        "h1/1 h0/3 h0/2", "h1/1 h0/3 h0/2", "h1/1 h0/2 h0/3",
      ])
  }

  @Test(
    arguments: [
      ([4], 3, nil, "any one disk"), ([2, 2], 3, nil, "any one disk, but not of a whole host"),
      ([2, 2, 1], 3, nil, "any one host"), ([2, 2, 2], 5, nil, "any one host or any 2 disks"),
      ([2, 1, 1], 3, ["x", "y", "z"], "any one zone"), ([2, 1, 1], 3, ["x", "x", "y"], "any one host"),
    ] as [([Int], Int, [String]?, String)])
  func saysWhatIsSurvived(counts: [Int], copies: Int, zones: [String]?, loss: String) throws {
    let layout = try DiskFixture(Self.equalDisks(counts), copies: copies, zones: zones).roughLayout
    #expect(layout.current.faultToleranceDescription == "Survives the loss of \(loss)")
  }

  /// More votes never spoil a majority, so it is enough that no set and all the others are both one.
  @Test(arguments: [[1], [2], [3], [1, 2], [3, 3], [1, 2, 3], [1, 1, 1, 1]])
  func anyTwoMajoritiesShareADisk(counts: [Int]) throws {
    let list = try DiskFixture(Self.equalDisks(counts), copies: 1, rule: .ranges).roughLayout.current
    let disks = list.members.map(\.disk)
    #expect(list.isMajority(Set(disks)))
    for bits in 0..<1 << disks.count {
      let chosen = Set(disks.indices.filter { bits >> $0 & 1 == 1 }.map { disks[$0] })
      try #require(!list.isMajority(chosen) || !list.isMajority(Set(disks).subtracting(chosen)))
    }
  }

  @Test func votesCountHostsAndAHostOfTwoDisksSparesOne() throws {
    let list = try DiskFixture(Self.equalDisks([24, 2, 2]), copies: 3, rule: .ranges).roughLayout.current
    #expect(!list.isMajority(Set(list.members.filter { $0.host == "h0" }.map(\.disk))))
    for silent in 0...2 {
      #expect(list.isMajority(Set(list.members.filter { $0.host != "h0" && $0.diskNumber != silent }.map(\.disk))))
    }
  }
}
