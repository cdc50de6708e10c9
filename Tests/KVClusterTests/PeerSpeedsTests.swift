import KVCore
import Testing

@testable import KVCluster

private func time(_ seconds: Int) -> Instant { Instant(nanoseconds: 0).advanced(by: .seconds(seconds)) }

/// The speeds of some hosts, second by second.
private struct Clockwork {
  var speeds = PeerSpeeds()
  private(set) var seconds = 0

  /// In each of so many seconds, the hosts take these milliseconds for their requests.
  mutating func run(_ count: Int, of measure: SpeedMeasure = .acceptance, mebibytes: Int = 0, _ times: [String: [Int]])
  {
    for _ in 0..<count {
      for (name, waits) in times {
        for wait in waits { speeds.note(measure, of: name, waited: .milliseconds(wait), byteCount: mebibytes << 20) }
      }
      seconds += 1
      speeds.evaluate(at: time(seconds), on: "own") { _ in true }
    }
  }
}

@Suite struct PeerSpeedsTests {
  @Test(
    arguments: [
      (["a": [2], "b": [40]], ["b"]),
      // Equally slow, merely unequal, fast enough, and without a yardstick.
      (["a": [400], "b": [400]], []), (["a": [20], "b": [70]], []), (["a": [0], "b": [4]], []), (["b": [400]], []),
      // It stands still for most of each second.
      (["a": [1], "b": [900] + Array(repeating: 1, count: 1000)], ["b"]),
      (["a": [2], "b": [2], "c": [2], "d": [90], "e": [90]], ["d", "e"]),
    ] as [([String: [Int]], Set<String>)])
  func aHostIsSlowIfItIsSeveralTimesWorseThanTheOthers(times: [String: [Int]], slow: Set<String>) {
    var clock = Clockwork()
    clock.run(3, times)
    #expect(clock.speeds.slowNames == slow)
  }

  @Test func neitherOneStallNorOneQuickAnswerChangesTheVerdict() {
    var clock = Clockwork()
    for _ in 0..<10 {
      clock.run(1, ["a": [2], "b": [3000]])
      #expect(clock.speeds.slowNames.isEmpty)
      clock.run(2, ["a": [2], "b": [2]])
    }
    clock.run(10, ["a": [2], "b": [100]])
    #expect(!clock.speeds.isPersistentlySlow("b"))
    clock.run(1, ["a": [2], "b": [100]])
    clock.run(2, ["a": [2], "b": [2]])
    #expect(clock.speeds.slowNames == ["b"] && clock.speeds.isPersistentlySlow("b"))
    clock.run(1, ["a": [2], "b": [2]])
    #expect(clock.speeds.slowNames.isEmpty && !clock.speeds.isPersistentlySlow("b"))
  }

  @Test(arguments: [(3, true), (40, false)])
  func aHostThatIsSoonSlowAgainStaysSoAndIsReported(goodSeconds: Int, isRelapse: Bool) {
    var clock = Clockwork()
    clock.run(3, ["a": [2], "b": [100]])
    clock.run(goodSeconds, ["a": [2], "b": [2]])
    #expect(clock.speeds.slowNames.isEmpty)
    clock.run(3, ["a": [2], "b": [100]])
    clock.run(29, ["a": [2], "b": [2]])
    #expect(clock.speeds.slowNames.contains("b") == isRelapse && clock.speeds.isPersistentlySlow("b") == isRelapse)
    clock.run(1, ["a": [2], "b": [2]])
    #expect(clock.speeds.slowNames.isEmpty)
  }

  @Test(arguments: [SpeedMeasure.download, .relayedWrite])
  func anOwnerIsNotBlamedForWaitingForAHostThatTurnsSlow(relayed: SpeedMeasure) {
    var clock = Clockwork()
    func run(_ count: Int) {
      for _ in 0..<count {
        clock.speeds.note(.answer, of: "a", waited: .milliseconds(1))
        clock.speeds.note(.answer, of: "b", waited: .milliseconds(300))
        clock.run(1, of: relayed, ["a/1": [300], "b/1": [600], "c/1": [2]])
      }
    }
    run(3)
    #expect(clock.speeds.slowNames == ["b", "b/1"])
    // From now on the owners avoid b, so it no longer explains the delay.
    run(3)
    #expect(clock.speeds.slowNames == ["a/1", "b", "b/1"])
  }

  @Test func aHostWhoseOwnLinkTurnsSlowBlamesNoOther() {
    var clock = Clockwork()
    clock.run(5, of: .answer, ["a": [1], "b": [1]])
    for _ in 0..<10 {
      clock.run(1, of: .answer, ["a": [300], "b": [500]])
      #expect(clock.speeds.slowNames.isEmpty)
    }
  }

  @Test func norDoesItBesideItsOwnDisksOrOldSamples() {
    var clock = Clockwork()
    clock.run(5, of: .answer, ["a/1": [1], "a/2": [1], "b/1": [1], "b/2": [1]])
    for _ in 0..<10 {
      clock.run(1, of: .answer, ["a": [300], "b": [500], "own/1": [1], "own/2": [1], "own/3": [1]])
      #expect(clock.speeds.slowNames.isEmpty)
    }
  }

  @Test func aSlowHostDoesNotHideAmongItsDisks() {
    var clock = Clockwork()
    clock.run(3, of: .answer, ["a": [1], "b": [300], "b/1": [300], "b/2": [300]])
    #expect(clock.speeds.slowNames == ["b", "b/1", "b/2"])
  }

  @Test func withTwoHostsADiskIsComparedWithItsNeighbours() {
    var clock = Clockwork()
    clock.run(3, ["a/1": [1], "a/2": [300]])
    #expect(clock.speeds.slowNames == ["a/2"])
  }

  @Test func aSlowHostIsTriedNowAndThenAndForgottenWithoutSamples() {
    var clock = Clockwork()
    clock.run(3, of: .download, ["a": [2], "b": [100]])
    let trials = ["a", "b"].map { name in (3...13).filter { clock.speeds.claimTrial(.download, of: name, at: time($0)) }
    }
    #expect(trials == [[], [8, 13]])
    clock.run(31, [:])
    #expect(clock.speeds.slowNames.isEmpty)
  }

  @Test func aHostThatIsDownIsNotSlow() {
    var clock = Clockwork()
    clock.run(3, ["a": [2], "b": [100]])
    clock.speeds.evaluate(at: time(4), on: "own") { $0 == "a" }
    #expect(clock.speeds.slowNames.isEmpty)
  }

  @Test func aReadCrawlsOnlyBesideAFasterOwner() {
    var clock = Clockwork()
    clock.run(1, of: .download, mebibytes: 100, ["fast": [100], "equal": [9000]])
    let crawls = { (mebibytes: Int, names: [String]) in
      clock.speeds.isTransferTooSlow(waited: .seconds(1), byteCount: mebibytes << 20, beside: names)
    }
    #expect(crawls(12, ["fast"]) && !crawls(200, ["fast"]) && !crawls(12, ["equal"]) && !crawls(1, []))
    #expect(crawls(4, ["unknown"]) && !crawls(12, ["unknown"]))
  }
}

@Suite struct BacklogTrendTests {
  /// The backlog in each minute, and in which minutes writers are slowed.
  @Test(
    arguments: [
      ([0, 100, 200, 300, 400, 500, 400, 20, 16, 100], [5, 6, 7]),
      // A burst, and what is always in flight.
      ([0, 100, 200, 300, 400, 300, 200, 300], []), ([1, 2, 3, 4, 5, 6, 7], []),
      // A quiet minute only postpones it.
      ([0, 100, 200, 300, 400, 300, 400, 500], [7]),
      ([10_000, 10_000, 9990, 10_000, 10_000, 10_000, 9000, 5000], [5, 6]),
    ] as [([Int], [Int])])
  func writersAreSlowedFromFiveMinutesOfGrowthUntilItIsUndone(counts: [Int], slowed: [Int]) {
    var trend = BacklogTrend()
    let minutes = counts.indices.filter { minute in
      trend.record(counts[minute], at: time(60 * minute))
      return trend.slowsWriters
    }
    #expect(minutes == slowed)
  }
}

@Suite struct OwnSlownessTests {
  @Test(
    arguments: [(50, 1500, .slowLink), (50, 20_000, .slowDisk), (900, 20_000, .slowHost)] as [(Int, Int, Problem.Code)])
  func theCauseIsFoundOnTheSlowHost(sleptMilliseconds: Int, syncMicroseconds: Int, code: Problem.Code) {
    var own = OwnSlowness()
    own.complain(about: "a", isLasting: false, syncMicroseconds: syncMicroseconds, at: 0)
    own.recordSleep(.milliseconds(sleptMilliseconds), inPlaceOf: .milliseconds(50))
    #expect(own.isSlow(at: time(1)) && own.problem(at: time(1)) == nil)
    own.complain(about: "a", syncMicroseconds: syncMicroseconds, at: 1)
    #expect(own.problem(at: time(2))?.code == code)
    #expect(own.problem(at: time(6)) == nil)
  }

  /// How many disks the host has, the syncs of those that are found slow, and which of these are blamed in place of the link.
  @Test(
    arguments: [
      (4, [500, 500], []), (4, [500, 500, 20_000], [3]), (4, [500], [1]), (1, [500], [1]), (24, [500, 500], [1, 2]),
      (2, [20_000, 20_000], [1, 2]),
    ] as [(Int, [Int], [Int])])
  func severalSlowDisksWithFastSyncsShowASlowLink(diskCount: Int, syncs: [Int], blamed: [Int]) {
    var own = OwnSlowness()
    own.diskCount = diskCount
    for (number, sync) in zip(1..., syncs) { own.complain(about: "a/\(number)", syncMicroseconds: sync, at: 0) }
    #expect((1...diskCount).filter { own.problem(ofDisk: "a/\($0)", at: time(1))?.code == .slowDisk } == blamed)
    #expect(own.problem(at: time(1))?.code == (blamed.count < syncs.count ? .slowLink : nil))
    #expect(!own.isSlow(at: time(1)) && own.slowDiskNames(at: time(1)).count == syncs.count)
    #expect(own.problem(at: time(5)) == nil && own.slowDiskNames(at: time(5)).isEmpty)
  }
}

extension OwnSlowness {
  fileprivate mutating func complain(about name: String, isLasting: Bool = true, syncMicroseconds: Int, at seconds: Int)
  {
    let note = SlownessNote(isPersistent: isLasting, syncMicroseconds: 400)
    record(note, about: name, syncMicroseconds: syncMicroseconds, at: time(seconds))
  }
}
