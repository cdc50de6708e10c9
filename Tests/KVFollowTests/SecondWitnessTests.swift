import KVFollow
import Testing

/// The comparison of a key's versions with its entry in the plain listing.
@Suite struct SecondWitnessTests {
  /// Creates a version that was stored in the given second. A negative number stands for a delete marker.
  private static func version(_ number: Int, isCurrent: Bool = false, key: UInt8 = 1) -> SourceVersion {
    let fingerprint = Fingerprint(
      storedAtMilliseconds: Int64(abs(number)) * 1000 + 74, byteCount: 5, entityTag: number < 0 ? nil : "\(number)")
    return SourceVersion(key: [key], id: "\(number)", fingerprint, isCurrent: isCurrent)
  }

  /// Creates the plain listing's entry, which has no id and only whole seconds.
  private static func plain(_ number: Int, key: UInt8 = 1) -> SourceVersion {
    let fingerprint = Fingerprint(storedAtMilliseconds: Int64(number) * 1000, byteCount: 5, entityTag: "\(number)")
    return SourceVersion(key: [key], id: nil, fingerprint, isCurrent: true)
  }

  private func history(_ numbers: [Int], latest: [Int]) -> [SourceVersion] {
    numbers.map { Self.version($0, isCurrent: latest.contains($0)) }
  }

  /// The plain listing may lack a key or lag behind, so neither is a reason to change the history.
  @Test(
    arguments: [([2, 1], 2), ([2, 1], nil), ([2, 1], 1), ([-2, 1], nil), ([-2, 1], 1), ([], nil)] as [([Int], Int?)])
  func aHistoryThatIsNotBehindAgrees(numbers: [Int], current: Int?) {
    #expect(history(numbers, latest: Array(numbers.prefix(1))).agrees(withCurrent: current.map { Self.plain($0) }))
  }

  @Test(
    arguments: [
      // The listing of versions omits the key, or its newest version.
      ([], [], 1, ["plain"]), ([1], [1], 2, ["plain", "1"]), ([-1], [-1], 2, ["plain", "-1"]),
      // Two versions are marked as the latest, or none is.
      ([2, 1], [2, 1], 2, ["2", "1"]), ([2, 1], [2, 1], 1, ["1", "2"]), ([2, 1], [], 2, ["2", "1"]),
      ([2, -1], [2, -1], nil, ["-1", "2"]),
    ] as [([Int], [Int], Int?, [String])])
  func thePlainListingDecidesWhichVersionIsCurrent(numbers: [Int], latest: [Int], current: Int?, ids: [String]) {
    let (listed, current) = (history(numbers, latest: latest), current.map { Self.plain($0) })
    let corrected = listed.corrected(byCurrent: current)
    #expect(!listed.agrees(withCurrent: current))
    #expect(corrected.map { $0.id ?? "plain" } == ids)
    #expect(corrected.map(\.isCurrent) == ids.indices.map { $0 == 0 })
    #expect(corrected.agrees(withCurrent: current))
  }

  @Test func aKeyThatThePlainListingLacksIsNotTakenForDeleted() {
    let listed = history([2, 1], latest: [2, 1])
    #expect(listed.corrected(byCurrent: nil) == listed)
    #expect(KeyPlan(KeyVersions(key: [1], source: listed, target: [])).obstacle == .unlisted)
  }

  @Test(arguments: [(5, "", true), (0, "other", true), (5, "other", false)])
  func aMissingETagOrThatOfAnEmptyValueIsNoDisagreement(byteCount: Int, tag: String, agrees: Bool) {
    let both = ["listed", tag].map { tag in
      let fingerprint = Fingerprint(storedAtMilliseconds: 1000, byteCount: byteCount, entityTag: tag)
      return SourceVersion(key: [1], id: nil, fingerprint, isCurrent: true)
    }
    #expect([both[0]].agrees(withCurrent: both[1]) == agrees)
  }

  @Test func theMergeIncludesKeysThatOnlyThePlainListingHas() async {
    func reader<Version: KeyedVersion>(_ versions: [Version]) -> VersionListReader<Version, Never> {
      var rest = versions[...]
      return VersionListReader { rest.popFirst().map { [$0] } }
    }
    let source = reader([1, 3].map { Self.version(1, isCurrent: true, key: $0) })
    let (witness, target) = (reader([1, 2, 4].map { Self.plain(1, key: $0) }), reader([TargetVersion]()))
    var found: [String] = []
    while let next = await KeyVersions.next(of: source, and: target, witness: witness) {
      found.append("\(next.histories.key[0]) \(next.histories.source.count) \(next.isConfirmed)")
    }
    #expect(found == ["1 1 true", "2 1 false", "3 1 true", "4 1 false"])
  }
}
