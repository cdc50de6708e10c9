import KVFollow
import TestSupport
import Testing

@Suite struct CopyBacklogTests {
  /// A follower and its source. Each event has its own time.
  private struct Model {
    static let keys: [[UInt8]] = [[1], [2], [3]]

    var backlog = CopyBacklog()
    private(set) var now: Int64 = 0
    /// The times of the writes that the second site lacks. Every key begins with one.
    private var uncopied = Dictionary(uniqueKeysWithValues: keys.map { ($0, [Int64(0)]) })
    /// The time at which each running copy has listed its key.
    private var listedAt: [[UInt8]: Int64] = [:]

    var oldestUncopied: Int64 { uncopied.values.joined().min() ?? .max }

    private mutating func tick() -> Int64 {
      now += 1
      return now
    }

    mutating func write(_ key: [UInt8]) {
      let time = tick()
      uncopied[key]?.append(time)
    }

    mutating func beginPass() {
      let time = tick()
      backlog.beginPass(at: time)
    }

    /// Does what a pass does with a key: it leaves a running copy alone, and otherwise copies what is missing.
    mutating func visit(_ key: [UInt8], isLarge: Bool) {
      guard !backlog.isRunning(key), uncopied[key] != [] else { return }
      guard isLarge else { return uncopied[key] = [] }
      let time = tick()
      listedAt[key] = time
      backlog.beginCopy(of: key, at: time)
    }

    mutating func endCopy(of key: [UInt8], isComplete: Bool) {
      guard let time = listedAt.removeValue(forKey: key) else { return }
      if isComplete { uncopied[key]?.removeAll { $0 < time } }
      backlog.endCopy(of: key, isComplete: isComplete)
    }

    /// Lets clients write, and copies end.
    mutating func disturb(_ random: inout SeededGenerator) {
      for key in Self.keys {
        if random.once(in: 6) { write(key) }
        if random.once(in: 6) { endCopy(of: key, isComplete: !random.once(in: 4)) }
      }
    }
  }

  @Test(arguments: 0..<100 as Range<UInt64>)
  func neverClaimsATimeBeforeWhichAWriteIsUncopied(seed: UInt64) {
    var (model, random) = (Model(), SeededGenerator(seed: seed))
    for _ in 0..<40 {
      model.beginPass()
      // A pass that fails has visited only some keys.
      let isSuccessful = !random.once(in: 4)
      for key in Model.keys.shuffled(using: &random) {
        model.disturb(&random)
        if isSuccessful || random.once(in: 2) { model.visit(key, isLarge: random.once(in: 2)) }
      }
      model.disturb(&random)
      if isSuccessful, let claimed = model.backlog.endSuccessfulPass() { #expect(claimed <= model.oldestUncopied) }
      model.disturb(&random)
    }
    for key in Model.keys { model.endCopy(of: key, isComplete: true) }
    model.beginPass()
    for key in Model.keys { model.visit(key, isLarge: false) }
    let claimed = model.backlog.endSuccessfulPass()
    #expect(claimed == model.now)
  }

  /// Every key is written all the time, and each copy takes three passes, so some copy is always running.
  @Test(arguments: [false, true]) func advancesUnderAnEndlessStreamOfOverlappingCopies(endsDuringPass: Bool) {
    var (model, starts) = (Model(), [Int64]())
    for round in 0..<60 {
      let finished = Model.keys[round % 3]
      for key in Model.keys { model.write(key) }
      if !endsDuringPass { model.endCopy(of: finished, isComplete: true) }
      model.beginPass()
      starts.append(model.now)
      if endsDuringPass { model.endCopy(of: finished, isComplete: true) }
      model.write(finished)
      for key in Model.keys { model.visit(key, isLarge: true) }
      let claimed = model.backlog.endSuccessfulPass() ?? .min
      #expect(model.backlog.runningCount == 3)
      if round >= 6 { #expect(claimed >= starts[round - 6] && claimed <= model.oldestUncopied) }
    }
  }

  @Test func isNotCompleteUntilTheFirstCopyOfEveryKeyHasArrived() {
    var backlog = CopyBacklog()
    backlog.beginPass(at: 1)
    backlog.beginCopy(of: [1], at: 2)
    var claims = [backlog.endSuccessfulPass()]
    backlog.beginPass(at: 3)
    backlog.endCopy(of: [1], isComplete: true)
    claims.append(backlog.endSuccessfulPass())
    backlog.beginPass(at: 4)
    claims.append(backlog.endSuccessfulPass())
    #expect(claims == [nil, 2, 4])
  }
}
