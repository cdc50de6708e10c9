import KVCore
import TestSupport
import Testing

@testable import KVCluster

/// Values that are due at some second, of which only the tagged ones are deleted; and a worker that follows an agenda.
private struct Model {
  static let pageSize = 8
  static let periodSeconds = 5

  var values: [Int: (dueSeconds: Int, isTagged: Bool)] = [:]
  var agenda = ExpiryScanSchedule(periodSeconds: periodSeconds)
  var (listedCount, judgedCount) = (0, 0)

  static func key(_ number: Int) throws -> Key { try Key("\(10_000 + number)".utf8) }

  mutating func store(_ number: Int, dueSeconds: Int, isTagged: Bool) throws {
    let key = try Self.key(number)
    values[number] = (dueSeconds, isTagged)
    agenda.noteChange(of: key.bytes, in: key.slot, dueAt: dueSeconds)
  }

  mutating func work(at now: Int, fails: () -> Bool = { false }) throws {
    while let from = agenda.dueRangeStart(at: now) {
      let rest = try values.keys.sorted().map { (number: $0, key: try Self.key($0)) }
        .filter { !$0.key.bytes.lexicographicallyPrecedes(from) }
      var visit = ExpiryScanSchedule.Visit()
      for (number, key) in rest.prefix(Self.pageSize) {
        let value = try #require(values[number])
        listedCount += 1
        visit.recordDueTimes([value.dueSeconds], after: now)
        guard value.dueSeconds <= now, agenda.needsEvaluation(key.bytes, in: key.slot, [value.dueSeconds], at: now)
        else {
          continue
        }
        judgedCount += 1
        if fails() { visit.retry(key.slot, at: now + 1) } else if value.isTagged { values[number] = nil }
      }
      agenda.record(visit, from: from, before: rest.dropFirst(Self.pageSize).first?.key.bytes, at: now)
    }
  }

  func overdue(at now: Int) -> [Int] { values.filter { $1.isTagged && $1.dueSeconds <= now }.map(\.key) }
}

@Suite struct ExpiryAgendaTests {
  @Test(arguments: 1...30 as ClosedRange<UInt64>)
  func whateverChangesOrFailsAllThatIsDueGoes(seed: UInt64) throws {
    var (model, random) = (Model(), SeededGenerator(seed: seed))
    for now in 0..<100 {
      for _ in 0..<Int.random(in: 0...6, using: &random) {
        try model.store(
          .random(in: 0..<80, using: &random), dueSeconds: now + .random(in: -30...30, using: &random),
          isTagged: .random(using: &random))
      }
      if Int.random(in: 0..<40, using: &random) == 0 { model.agenda.noteUnknownChanges() }
      try model.work(at: now) { Int.random(in: 0..<5, using: &random) == 0 }
    }
    for now in 100..<140 {
      try model.work(at: now)
      if now > 100 + Model.periodSeconds { #expect(model.overdue(at: now - Model.periodSeconds).isEmpty) }
    }
  }

  @Test func whatIsNotDueOrLacksItsTagCostsNothingAfterTheFirstVisit() throws {
    var model = Model()
    for number in 0..<200 { try model.store(number, dueSeconds: number % 2 * 5000, isTagged: number % 2 == 1) }
    for now in 0..<1000 { try model.work(at: now) }
    #expect(model.listedCount == 200 && model.judgedCount == 100)
    try model.store(100, dueSeconds: 0, isTagged: true)
    try model.work(at: 1000)
    #expect(model.values[100] == nil)
    #expect(model.listedCount == 200 + Model.pageSize && model.judgedCount == 101)
  }

  @Test func aFailedStretchTakesTurnsWithALongScan() {
    var (agenda, failed) = (ExpiryScanSchedule(periodSeconds: 100), ExpiryScanSchedule.Visit())
    failed.retry(nil, at: 1, after: "why")
    agenda.record(failed, from: [], before: [1], at: 0)
    #expect(agenda.dueRangeStart(at: 2) == [1])
    agenda.record(ExpiryScanSchedule.Visit(), from: [1], before: [2], at: 2)
    #expect(agenda.dueRangeStart(at: 2) == [] && agenda.failure == "why")
    agenda.record(ExpiryScanSchedule.Visit(), from: [], before: [1], at: 2)
    #expect(agenda.dueRangeStart(at: 2) == [2] && agenda.failure == nil)
  }

  @Test func aChangeOfAHistoryReachesAllItsStretches() throws {
    var agenda = ExpiryScanSchedule(periodSeconds: 1)
    let (names, slot) = (["", "b1", "b2", "c"].map { Array($0.utf8) }, try Model.key(0).slot)
    for (index, name) in names.enumerated() {
      agenda.record(ExpiryScanSchedule.Visit(), from: name, before: names.dropFirst(index + 1).first, at: 0)
    }
    agenda.noteChange(of: Array("b".utf8), in: slot)
    #expect(names.map { agenda.needsEvaluation($0, in: slot, [], at: 1) } == [true, true, true, false])
  }

  @Test func tooManyChangesHaveTheWholeStretchJudged() throws {
    var agenda = ExpiryScanSchedule(periodSeconds: 1)
    agenda.record(ExpiryScanSchedule.Visit(), from: [], before: nil, at: 0)
    let untouched = try Model.key(9999)
    #expect(!agenda.needsEvaluation(untouched.bytes, in: untouched.slot, [], at: 1))
    for key in try (0..<2 * ExpiryScanSchedule.changedSlotsMax).map(Model.key) {
      agenda.noteChange(of: key.bytes, in: key.slot)
    }
    #expect(agenda.needsEvaluation(untouched.bytes, in: untouched.slot, [], at: 1))
  }
}
