import KVCluster
import Testing

@testable import KVReplica

/// Values are asked for in batches only while that pays.
@Suite struct SizeForecastTests {
  private let forecast = SmallValueForecast()

  private func noteSmall(_ count: Int = SmallValueForecast.streakMin) {
    for _ in 0..<count { forecast.note(byteCount: SmallValueForecast.smallBytesMax, from: "node2") }
  }

  @Test func smallValuesAreExpectedAfterSmallOnes() {
    noteSmall(SmallValueForecast.streakMin - 1)
    #expect(!forecast.expectsSmall(from: "node2"))
    noteSmall(1)
    #expect(forecast.expectsSmall(from: "node2"))
    #expect(!forecast.expectsSmall(from: "node3"))
    forecast.note(byteCount: SmallValueForecast.smallBytesMax + 1, from: "node2")
    #expect(!forecast.expectsSmall(from: "node2"))
  }

  @Test(arguments: [nil, [.fetchSeparately]] as [[SmallValueResponse]?])
  func aUselessBatchEndsThatAndAFailedOneForLonger(answers: [SmallValueResponse]?) {
    noteSmall()
    forecast.note(answers, from: "node2")
    #expect(!forecast.expectsSmall(from: "node2"))
    noteSmall()
    #expect(forecast.expectsSmall(from: "node2") == (answers != nil))
  }
}
