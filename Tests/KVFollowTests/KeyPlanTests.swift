import KVCore
import KVFollow
import TestSupport
import Testing

@Suite struct KeyPlanTests {
  private static let key = Array("photos/a".utf8)

  /// A version is a number: 0 is a marker, and equal numbers look alike. Histories are oldest first.
  private func histories(source: [Int], target: [Int]) -> KeyVersions {
    let fingerprint = { (number: Int) in
      Fingerprint(storedAtMilliseconds: Int64(number), byteCount: number, entityTag: number == 0 ? nil : "\(number)")
    }
    return KeyVersions(
      key: Self.key,
      source: source.reversed().enumerated().map {
        SourceVersion(key: Self.key, id: "\($0)", fingerprint($1), isCurrent: $0 == 0)
      },
      target: target.reversed().enumerated().map {
        TargetVersion(key: Self.key, name: .null, fingerprint($1), isCurrent: $0 == 0)
      })
  }

  private func plan(source: [Int], target: [Int]) -> KeyPlan { KeyPlan(histories(source: source, target: target)) }

  private func added(_ plan: KeyPlan) -> [Int] {
    plan.additions.map(\.fingerprint.byteCount) + (plan.deletes ? [0] : [])
  }

  @Test(
    arguments: [
      ([1, 2, 0, 3], [], [1, 2, 0, 3]), ([1, 2, 3], [1], [2, 3]), ([1, 1, 1], [1], [1, 1]), ([2, 3], [1, 2, 3], []),
      // The source has removed its current version.
      ([1], [1, 2], [1]), ([1, 3], [1, 2], [3]), ([1], [1, 0], [1]), ([], [1], [0]), ([], [1, 0], []), ([], [], []),
    ] as [([Int], [Int], [Int])])
  func addsWhatIsMissing(source: [Int], target: [Int], wanted: [Int]) {
    let plan = plan(source: source, target: target)
    #expect(added(plan) == wanted)
    #expect(plan.obstacle == nil)
  }

  @Test func namesVersionsThatAreMissingBeforeOthers() {
    let plan = plan(source: [1, 2, 3, 4, 5], target: [3, 4])
    #expect(plan.obstacle == .gap(count: 2))
    #expect(added(plan) == [5])
    let lacking = histories(source: [1, 2, 3, 4], target: [3, 4])
    #expect(KeyPlan(lacking, expiredBeforeMilliseconds: 3).obstacle == .gap(count: 1))
    #expect(KeyPlan(lacking, expiredBeforeMilliseconds: 4).isDone)
  }

  @Test func writesNothingByAHistoryThatCannotBeTrusted() {
    let whole = histories(source: [1, 2], target: [3])
    var damaged = whole.target
    damaged[0].isDamaged = true
    let long = histories(source: Array(0...KeyVersions.versionsMax), target: [])
    let cases: [(KeyVersions, KeyPlan.Obstacle)] = [
      (KeyVersions(key: Self.key, source: Array(whole.source.dropFirst()), target: whole.target), .unlisted),
      (KeyVersions(key: Self.key, source: whole.source + whole.source, target: whole.target), .unlisted),
      (KeyVersions(key: Self.key, source: whole.source, target: damaged), .unreadable), (long, .tooManyVersions),
    ]
    for (histories, obstacle) in cases {
      #expect(KeyPlan(histories).obstacle == obstacle)
      #expect(!KeyPlan(histories).writes)
    }
  }

  /// Runs break off at any version, and the source adds and removes versions in between.
  @Test(arguments: 0..<200 as Range<UInt64>)
  func onePlanThatIsCarriedOutLeavesNothingToDo(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var (source, target) = ([Int](), [Int]())
    for number in 1...12 {
      if Int.random(in: 0..<4, using: &random) == 0, !source.isEmpty {
        source.remove(at: Int.random(in: source.indices, using: &random))
      } else {
        source.append(number)
      }
      target += added(plan(source: source, target: target)).prefix(Int.random(in: 0...2, using: &random))
    }
    target += added(plan(source: source, target: target))
    #expect(plan(source: source, target: target).isDone)
    #expect(source.allSatisfy(target.contains))
    #expect(target.last ?? 0 == source.last ?? 0)
  }

  @Test(
    arguments: [
      ([1, 2], [1], false), ([1], [], false), ([1], [1], false), ([1], [1, 2], true), ([], [1], true),
    ] as [([Int], [Int], Bool)])
  func knowsWhetherItGoesBackInTime(source: [Int], target: [Int], goesBack: Bool) {
    #expect(plan(source: source, target: target).goesBackInTime == goesBack)
  }

  @Test(arguments: [(5, 3, true), (6, 3, false), (5, 4, false)] as [(Int64, Int, Bool)])
  func aValueWithoutAnETagIsKnownByItsTimeAndSize(time: Int64, byteCount: Int, isDone: Bool) {
    let untagged = Fingerprint(storedAtMilliseconds: time, byteCount: byteCount, entityTag: "")
    let copy = Fingerprint(storedAtMilliseconds: 5, byteCount: 3, entityTag: "computed")
    let histories = KeyVersions(
      key: Self.key, source: [SourceVersion(key: Self.key, id: "1", untagged, isCurrent: true)],
      target: [TargetVersion(key: Self.key, name: .null, copy, isCurrent: true)])
    #expect(KeyPlan(histories).isDone == isDone)
  }

  @Test func pairsTheCurrentValuesIfAnOlderCopyLooksAlike() {
    let pairs = histories(source: [0, 1], target: [1, 2, 1]).pairs
    #expect(pairs.map { [$0.source.isCurrent, $0.target.isCurrent] } == [[true, true]])
  }

  @Test(arguments: 1...4) func mergesListingsWhateverTheirPages(pageSize: Int) async {
    let fingerprint = Fingerprint(storedAtMilliseconds: 1)
    var source = "aabddd".utf8.map { SourceVersion(key: [$0], id: nil, fingerprint, isCurrent: true) }[...]
    var target = "bbcdee".utf8.map { TargetVersion(key: [$0], name: .null, fingerprint, isCurrent: true) }[...]
    func page<Version>(_ rest: inout ArraySlice<Version>) -> [Version]? {
      defer { rest = rest.dropFirst(pageSize) }
      return rest.isEmpty ? nil : Array(rest.prefix(pageSize))
    }
    let readers = (
      VersionListReader<SourceVersion, Never> { page(&source) },
      VersionListReader<TargetVersion, Never> { page(&target) }
    )
    var found: [String] = []
    while let next = await KeyVersions.next(of: readers.0, and: readers.1)?.histories {
      found.append("\(String(decoding: next.key, as: UTF8.self))\(next.source.count)\(next.target.count)")
    }
    #expect(found == ["a20", "b12", "c01", "d31", "e02"])
  }
}
