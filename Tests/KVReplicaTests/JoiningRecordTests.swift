import KVCore
import Testing

@testable import KVReplica

@Suite struct JoiningRecordTests {
  private let record = PendingImports()

  @Test func waitsUntilNothingIsLeftThatWasThereThen() {
    let before = record.additionCount
    record.recordAddedValues(count: 3)
    // Looked at before they came.
    record.markAllImported(since: before)
    #expect(record.waitingCount == 3)
    for _ in 0..<5 { record.decrementWaitingCount() }
    #expect(record.waitingCount == 1)
    record.markAllImported(since: record.additionCount)
    #expect(record.waitingCount == 0)
    #expect(record.problems.map(\.line) == [])
  }

  @Test func saysHowManyAreNotInTheClusterAndWhy() {
    record.recordAddedValues(count: 1)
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
    #expect(!record.mayHavePendingImport(request))
    record.recordAddedValues(count: 1)
    #expect(record.mayHavePendingImport(request))
    PendingImports.$isImporting.withValue(true) { #expect(!record.mayHavePendingImport(request)) }
    #expect(!record.hasWaitingClient(key))
  }
}
