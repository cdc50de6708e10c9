import KVCore
import KVLinux
import Testing

@testable import KVReplica
@testable import KVServer

@Suite struct RecentHistoryTests {
  private static let start = Instant.now

  private static func totals(
    received: Int = 0, ok: Int = 0, failed: Int = 0, durations seconds: [Double] = []
  ) -> RequestTotals {
    var totals = RequestTotals()
    totals.receivedBytes = received
    totals.requests = ["ok": ok, "server_error": failed]
    seconds.forEach { totals.durations.record(seconds: $0) }
    return totals
  }

  @Test func aStepTellsWhatWasCountedSinceTheLast() {
    var history = RecentMetricsSeries(Self.totals(received: 1000, ok: 5), at: Self.start)
    history.record(Self.totals(received: 1500, ok: 8, failed: 1), at: Self.start.advanced(by: .seconds(10)))
    history.record(Self.totals(received: 1500, ok: 8, failed: 1), at: Self.start.advanced(by: .seconds(20)))
    #expect(history.steps.map(\.receivedBytes) == [500, 0])
    #expect(history.steps.map(\.requests) == [[3, 0, 1, 0], [0, 0, 0, 0]])
    #expect(history.steps.map(\.medianMicroseconds) == [nil, nil])
  }

  @Test func whatComesLateIsSpreadOverTheStepsSince() {
    var history = RecentMetricsSeries(Self.totals(), at: Self.start)
    history.record(Self.totals(received: 3000, ok: 30), at: Self.start.advanced(by: .seconds(30)))
    #expect(history.steps.map(\.receivedBytes) == [1000, 1000, 1000])
    #expect(history.steps.map { $0.requests[0] } == [10, 10, 10])
  }

  @Test func keepsAnHourAndNoMore() {
    var history = RecentMetricsSeries(Self.totals(), at: Self.start)
    for step in 1...400 { history.record(Self.totals(ok: step), at: Self.start.advanced(by: .seconds(10 * step))) }
    #expect(history.steps.count == RecentMetricsSeries.stepsMax)
    // A host that was suspended for a day.
    history.record(Self.totals(ok: 400), at: Self.start.advanced(by: .seconds(90_000)))
    #expect(history.steps.count == RecentMetricsSeries.stepsMax)
    #expect(history.steps.allSatisfy { $0.requests[0] == 0 })
  }

  /// The counts by outcome lie elsewhere, behind 32 bytes of their own.
  @Test func anHourTakesLessThan64KiB() throws {
    var history = RecentMetricsSeries(Self.totals(), at: Self.start)
    history.record(Self.totals(), at: Self.start.advanced(by: .seconds(10)))
    let countsBytes = 32 + (try #require(history.steps.first)).requests.count * MemoryLayout<Int>.stride
    #expect((MemoryLayout<RecentMetricsSeries.Step>.stride + countsBytes) * RecentMetricsSeries.stepsMax < 64 << 10)
  }

  @Test func tellsDurationsOfTheStepAlone() {
    var history = RecentMetricsSeries(Self.totals(durations: [60, 60, 60]), at: Self.start)
    let fast = [Double](repeating: 0.002, count: 98)
    history.record(Self.totals(durations: [60, 60, 60] + fast + [4, 4]), at: Self.start.advanced(by: .seconds(10)))
    // Within the bucket from 1 to 2.5 ms, and that from 2.5 to 5 s.
    #expect((1000...2500).contains(history.steps[0].medianMicroseconds ?? 0))
    #expect((2_500_000...5_000_000).contains(history.steps[0].highMicroseconds ?? 0))
  }

  @Test func isToldAsAListForEachFigure() {
    var history = RecentMetricsSeries(Self.totals(), at: Self.start)
    history.record(Self.totals(received: 7, ok: 1), at: Self.start.advanced(by: .seconds(10)))
    history.record(Self.totals(received: 7, ok: 1), at: Self.start.advanced(by: .seconds(20)))
    let text = history.json.description
    #expect(text.hasPrefix("{\"step_seconds\":10,\"received_bytes\":[7,0],\"sent_bytes\":[0,0],\"ok\":[1,0],"))
    #expect(text.contains("\"median_us\":[null,null]"))
  }

  @Test(
    arguments: [
      ([], 0.5, nil), ([0.001], 1, 0.001), ([0.002, 0.002], 0.5, 0.00175), ([1000], 0.5, 300),
    ] as [([Double], Double, Double?)])
  func quantilesLieWithinTheirBuckets(seconds: [Double], part: Double, expected: Double?) {
    var histogram = Histogram()
    seconds.forEach { histogram.record(seconds: $0) }
    #expect(histogram.quantileSeconds(part) == expected)
  }
}
