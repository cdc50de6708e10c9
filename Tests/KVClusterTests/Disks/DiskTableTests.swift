import KVCore
import Testing

@testable import KVCluster

@Suite struct DiskTableTests {
  private var table = DiskTable()

  init() { table.entries = [1: .init(id: "one"), 2: .init(.removed, id: "two")] }

  private static func store(_ name: String, _ id: String) -> DiskContent { .store(DiskLabel(name: name, id: id)) }

  private static let claims: [(DiskContent, DiskTable.Intent, DiskTable.Claim)] = [
    (store("h0/1", "one"), .none, .known(1)), (store("h0/1", "one"), .replace(2), .known(1)),
    (store("h0/2", "two"), .takeIfEmpty, .removed(2)), (store("h0/2", "two"), .add, .known(2)),
    (store("h0/7", "forgotten"), .none, .known(7)),
    (store("h0/1", "old"), .add, .unused(reason: "was h0/1, and has been replaced")),
    (store("h1/3", "far"), .replace(1), .unused(reason: "is h1/3, a disk of another host")),
    (.otherFiles, .replace(1), .unused(reason: "is not empty")),
    (.empty, .none, .unused(reason: "is empty, and has not been added")),
    (.empty, .takeIfEmpty, .new(3)), (.empty, .replace(1), .new(1)),
    (.labelled(DiskLabel(name: "h1/1", id: "far")), .add, .new(3)),
  ]

  @Test(arguments: claims)
  func onlyAnEmptyDiskGetsALabel(content: DiskContent, intent: DiskTable.Intent, claim: DiskTable.Claim) {
    #expect(table.claim(content, intent, host: "h0") == claim)
  }

  @Test mutating func numbersAreUsedAgainWhenNoneIsLeft() {
    for number in 3...60 { table.entries[number] = .init() }
    #expect(table.claim(.empty, .add, host: "h0") == .new(2))
    table.entries[2] = .init()
    #expect(table.claim(.empty, .add, host: "h0") == .unused(reason: "is one too many: a host has at most 60 disks"))
  }

  @Test mutating func aPathMeansTheDiskThatIsThereNow() {
    table.entries[3] = .init()
    for number in [2, 3] { table.entries[number]?.path = "/mnt/b" }
    #expect(["/mnt/b", "2", "h0/1", "h1/1", ""].map { table.number(of: $0, host: "h0") } == [3, 2, 1, nil, nil])
  }

  @Test(arguments: [false, true]) mutating func aDiskIsRemovedOnceNothingNeedsIt(isOverdue: Bool) throws {
    let with = try DiskFixture([[1, 1]], copies: 1, rule: .ranges).roughLayout
    let without = try DiskFixture([[1]], copies: 1, rule: .ranges).roughLayout
    table.entries[2]?.role = isOverdue ? .storing : .leaving
    let steps: [(Layout, Set<Int>, DiskTable.Role)] = [
      (with, [], isOverdue ? .storing : .leaving),
      (with.changing(to: without.current, proposal: DiskFixture.ballot), [], .leaving),
      (without, [2], .leaving), (without, [], .removed),
    ]
    for (layout, busy, role) in steps {
      table.updateRoles(layout, host: "h0", working: [:], busy: busy, overdue: isOverdue ? [2] : [])
      #expect(table.entries.mapValues(\.role) == [1: .storing, 2: role])
    }
    #expect(table.entries[2]?.isGivenUp == isOverdue)
  }
}
