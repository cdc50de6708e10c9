import KVCore
import TestSupport
import Testing

@testable import kvctl

/// The planner never names another state than the true one, whatever a history lacks.
@Suite struct UndoPlannerTests {
  /// The whole history of a key, oldest first.
  private struct History {
    let key: Key
    var versions: [KeyVersion] = []

    var hasValue: Bool { versions.last?.isMarker == false }

    /// A value is known by its size; nil is a deletion.
    mutating func write(_ size: Int?, at seconds: Int, by writer: String = "other") {
      let number = VersionID(Ballot(counter: UInt64(versions.count + 1), member: Member(1)))
      var version = KeyVersion(key: key, name: .number(number), time: at(seconds), byteCount: size ?? 0, writer: writer)
      (version.isCurrent, version.isMarker, version.isCreation) = (true, size == nil, !hasValue)
      if let last = versions.indices.last {
        (versions[last].isCurrent, versions[last].replacedAt) = (false, version.time)
      }
      versions.append(version)
    }

    func action(_ goal: UndoGoal, lacking: Set<Int> = [], _ rules: PrefixRules = weekRule) -> UndoStep.Action {
      var planner = UndoPlanner(key, goal, rules)
      for index in versions.indices.reversed() where !lacking.contains(index) { planner.add(versions[index]) }
      return planner.step.action
    }
  }

  private static let weekRule = PrefixRules(keepSecondsByPrefix: [Array("d/".utf8): 7 * 86_400], now: at(1000))

  private static func at(_ seconds: Int) -> Moment { Moment(milliseconds: Int64(seconds) * 1000) }

  /// Versions at the seconds 10, 20 and so on.
  private func history(_ writes: (size: Int?, writer: String)..., key: String = "d/k") throws -> History {
    var history = History(key: try Key(Array(key.utf8)))
    for (index, write) in writes.enumerated() { history.write(write.size, at: 10 * index + 10, by: write.writer) }
    return history
  }

  /// The last version has come at second 33, with a time that the first site has made up.
  @Test(arguments: [1, 5000])
  func aSecondSiteGoesByTheArrivalOfAMisdatedVersion(statedSeconds: Int) throws {
    let (follower, misdated) = (
      VersionWriter.follower.description, VersionWriter.followerWithUnreliableTime.description
    )
    var history = try history((1, follower), (2, follower))
    history.write(nil, at: statedSeconds, by: misdated)
    (history.versions[0].replacedAt, history.versions[1].replacedAt) = (Self.at(22), Self.at(33))
    let actions = [15, 32, 33].map { history.action(.state(at: Self.at($0))) }
    #expect(actions == [.restore(history.versions[0]), .restore(history.versions[1]), .none])
    #expect(history.action(.undeleted) == .restore(history.versions[1]))
  }

  @Test func aFirstCopyDoesNotProveThatItsKeyWasNew() throws {
    let history = try history((1, VersionWriter.followerWithUnreliableTime.description))
    #expect([5, 10].map { history.action(.state(at: Self.at($0))) } == [.impossible(.missing), .none])
  }

  @Test func aSecondSiteUndeletesAlthoughItsMarkerCameLater() throws {
    var history = try history((1, VersionWriter.follower.description), (nil, VersionWriter.follower.description))
    history.versions[0].replacedAt = Self.at(25)
    #expect(history.action(.undeleted) == .restore(history.versions[0]))
    history.versions[0].replacedAt = Self.at(5)
    #expect(history.action(.undeleted) == .impossible(.missing))
  }

  @Test func aKeyGoesBackToItsStateAtTheTime() throws {
    let history = try history((1, "a"), (nil, "a"), (2, "a"), (3, "a"))
    let actions = [5, 10, 25, 39, 40].map { history.action(.state(at: Self.at($0))) }
    #expect(actions == [.delete, .restore(history.versions[0]), .delete, .restore(history.versions[2]), .none])
  }

  @Test func aHistoryMayBeginWithAMarker() throws {
    var history = try history((nil, "thief"))
    #expect(history.action(.undeleted) == .staysDeleted)
    #expect(history.action(.state(at: Self.at(5))) == .staysDeleted)
    history.write(1, at: 20, by: "thief")
    #expect(history.action(.before(writer: "thief", since: Self.at(5))) == .delete)
  }

  @Test(arguments: [1000, 9000]) func noDateOfAWrongClockIsBelievedAlsoOnceItHasPassed(now: Int) throws {
    var (history, rules) = (try history((1, "a")), Self.weekRule)
    history.write(2, at: 5000, by: "a")
    #expect(history.action(.state(at: Self.at(25))) == .impossible(.misdated))
    history.write(3, at: 30, by: "a")
    rules.now = Self.at(now)
    for goal in [{ UndoGoal.state(at: $0) }, { .before(writer: "a", since: $0) }] {
      #expect(history.action(goal(Self.at(35)), rules) == .none)
      #expect(history.action(goal(Self.at(25)), rules) == .impossible(.misdated))
    }
  }

  @Test func noOlderVersionStandsInForAMissingOne() throws {
    let history = try history((1, "a"), (2, "a"), (3, "thief"), (nil, "thief"))
    #expect(history.action(.state(at: Self.at(25)), lacking: [1]) == .impossible(.missing))
    #expect(history.action(.state(at: Self.at(25)), lacking: [0, 1]) == .impossible(.missing))
    #expect(history.action(.before(writer: "thief", since: Self.at(0)), lacking: [1]) == .impossible(.missing))
    #expect(history.action(.undeleted, lacking: [2]) == .impossible(.missing))
    #expect(history.action(.undeleted, lacking: [3]) == .restore(history.versions[2]))
  }

  @Test func aCreationProvesNothingBeyondTheRule() throws {
    let history = try history((1, "a"), (nil, "a"), (2, "a"))
    let rules = PrefixRules(keepSecondsByPrefix: [Array("d/".utf8): 5], now: Self.at(31))
    #expect(history.action(.state(at: Self.at(15)), lacking: [0, 1], rules) == .impossible(.missing))
    #expect(history.action(.state(at: Self.at(27)), lacking: [0, 1], rules) == .delete)
  }

  @Test func aValueThatNoRuleWouldKeepIsNotReplaced() throws {
    let history = try history((1, "a"), (2, "a"))
    let suspended = PrefixRules(versioning: [Array("d/".utf8): false], now: Self.at(100))
    for time in [5, 15] { #expect(history.action(.state(at: Self.at(time)), suspended) == .impossible(.unkept)) }
  }

  @Test func onlyTheWritersNewestVersionsAreTakenBack() throws {
    var history = try history((1, "thief"), (2, "a"), (3, "thief"), (4, "thief"))
    let goal = UndoGoal.before(writer: "thief", since: Self.at(0))
    #expect(history.action(goal) == .restore(history.versions[1]))
    #expect(history.action(.before(writer: "thief", since: Self.at(30))) == .restore(history.versions[2]))
    #expect(history.action(.before(writer: "b", since: Self.at(0))) == .none)
    history.write(5, at: 50)
    #expect(history.action(goal) == .overwritten(before: history.versions[1]))
  }

  @Test func aHistoryMaySpanPages() throws {
    let (one, other) = (try history((1, "a"), (2, "a")), try history((3, "a"), key: "d/l"))
    var plan = UndoPlan(.state(at: Self.at(15)), Self.weekRule)
    let pages: [[KeyVersion]?] = [[one.versions[1]], [], [one.versions[0], other.versions[0]], nil]
    let actions = pages.map { plan.add($0).map(\.action) }
    #expect(actions == [[], [], [.restore(one.versions[0])], [.none]])
  }

  @Test(arguments: 0..<40) func aPlanIsRightOrRefusesAndItsRepetitionChangesNothing(round: Int) throws {
    var random = SeededGenerator(round: round, 0x756e_646f)
    for _ in 0..<50 {
      var history = try history()
      for index in 1...Int.random(in: 1...8, using: &random) {
        let deletes = history.hasValue && Int.random(in: 0..<3, using: &random) == 0
        history.write(deletes ? nil : index, at: 10 * index, by: Bool.random(using: &random) ? "thief" : "other")
      }
      let (all, time) = (history.versions, Self.at(5 * Int.random(in: 0...17, using: &random)))
      let byWriter = Bool.random(using: &random)
      let goal = byWriter ? UndoGoal.before(writer: "thief", since: time) : .state(at: time)
      let right = all.lastIndex { $0.time <= time || byWriter && $0.writer != "thief" }
      let value = right.map { all[$0] }.flatMap { $0.isMarker ? nil : $0 }
      // Versions are removed by id or expire. If all before a creation are gone, no trace of them is left.
      var lacking = Set(all.indices.dropLast().filter { _ in round % 2 == 1 && Bool.random(using: &random) })
      if all.indices.first(where: { !lacking.contains($0) }).map({ all[$0].isCreation }) == true { lacking.remove(0) }
      switch history.action(goal, lacking: lacking) {
      case .none, .overwritten: #expect(right == all.count - 1)
      case .impossible: #expect(!lacking.isEmpty)
      case .staysDeleted: #expect(value == nil && !history.hasValue)
      case .delete:
        #expect(value == nil && history.hasValue)
        history.write(nil, at: 200, by: "admin")
        #expect(history.action(goal, lacking: lacking) == .staysDeleted)
      case .restore(let version):
        #expect(version == value)
        history.write(version.byteCount, at: 200, by: "admin")
        #expect(
          history.action(goal, lacking: lacking) == (byWriter ? .overwritten(before: version) : .restore(version)))
      }
    }
  }
}
