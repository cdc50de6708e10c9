import KVCluster
import Testing

@testable import KVReplica

/// Values are asked for in batches only while that pays.
@Suite struct SizeForecastTests {
  private let forecast = SizeForecast()

  private func noteSmall(_ count: Int = SizeForecast.streakMin) {
    for _ in 0..<count { forecast.note(byteCount: SizeForecast.smallBytesMax, from: "node2") }
  }

  @Test func smallValuesAreExpectedAfterSmallOnes() {
    noteSmall(SizeForecast.streakMin - 1)
    #expect(!forecast.expectsSmall(from: "node2"))
    noteSmall(1)
    #expect(forecast.expectsSmall(from: "node2"))
    #expect(!forecast.expectsSmall(from: "node3"))
    forecast.note(byteCount: SizeForecast.smallBytesMax + 1, from: "node2")
    #expect(!forecast.expectsSmall(from: "node2"))
  }

  @Test(arguments: [nil, [.alone]] as [[ValueAnswer]?])
  func aUselessBatchEndsThatAndAFailedOneForLonger(answers: [ValueAnswer]?) {
    noteSmall()
    forecast.note(answers, from: "node2")
    #expect(!forecast.expectsSmall(from: "node2"))
    noteSmall()
    #expect(forecast.expectsSmall(from: "node2") == (answers != nil))
  }
}
