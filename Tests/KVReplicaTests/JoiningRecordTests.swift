import KVCore
import Testing

@testable import KVReplica

@Suite struct JoiningRecordTests {
  private let record = JoiningRecord()

  @Test func waitsUntilNothingIsLeftThatWasThereThen() {
    let before = record.beginCount
    record.begin(count: 3)
    // Looked at before they came.
    record.end(since: before)
    #expect(record.waitingCount == 3)
    for _ in 0..<5 { record.countDone() }
    #expect(record.waitingCount == 1)
    record.end(since: record.beginCount)
    #expect(record.waitingCount == 0)
    #expect(record.problems.map(\.line) == [])
  }

  @Test func saysHowManyAreNotInTheClusterAndWhy() {
    record.begin(count: 1)
    record.refusedCounts = ["damaged": 1, "the cluster has another value": 2]
    #expect(
      record.problems.map(\.line) == [
        "1 value from before this host joined is still being taken into the cluster",
        "3 values on this host are not in the cluster (2: the cluster has another value; 1: damaged): "
          + "kvctl adopt lists them",
      ])
  }

  @Test func clientsWaitForWhatTheyAskFor() throws {
    let key = try Key(Array("key".utf8))
    let request = ValueRequest(.get, key)
    #expect(!record.mayHave(request))
    record.begin(count: 1)
    #expect(record.mayHave(request))
    JoiningRecord.$isImporting.withValue(true) { #expect(!record.mayHave(request)) }
    #expect(!record.isAwaited(key))
  }
}
