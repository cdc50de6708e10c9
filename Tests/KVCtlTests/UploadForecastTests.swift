import Testing

@testable import kvctl

@Suite struct UploadForecastTests {
  private static let mib = 1 << 20

  /// Simulates a PUT in steps of a quarter of a second. Buffers take `bufferMiB` at once, and `rate` returns the MiB
  /// per second at a given time. Returns the time at which the PUT is abandoned, or nil if it finishes.
  private func abandonedAt(fileMiB: Int, bufferMiB: Int = 0, rate: (Double) -> Double) -> Double? {
    let byteCount = fileMiB * Self.mib
    var forecast = UploadForecast(byteCount: byteCount)
    forecast.add(bufferMiB * Self.mib, atSeconds: 0)
    for seconds in stride(from: 0.25, to: 10_000, by: 0.25) where forecast.sentBytes < byteCount {
      forecast.add(min(Int(rate(seconds) * Double(Self.mib) / 4), byteCount - forecast.sentBytes), atSeconds: seconds)
      if forecast.shouldAbandonPut { return seconds }
    }
    return nil
  }

  @Test(arguments: [4.0, 10, 1000]) func finishesWithinAboutThirtySeconds(rate: Double) {
    #expect(abandonedAt(fileMiB: 128) { _ in rate } == nil)
  }

  @Test(arguments: [0.01, 1, 3.5]) func abandonsSlowLinkEarly(rate: Double) {
    #expect(abandonedAt(fileMiB: 128) { _ in rate } == 3)
  }

  @Test func abandonsHugeFileOnFastLink() {
    #expect(abandonedAt(fileMiB: 50_000) { _ in 1000 } == 3)
  }

  @Test func ignoresBytesThatOnlyFillBuffers() {
    #expect(abandonedAt(fileMiB: 128, bufferMiB: 20) { _ in 1 } == 3)
  }

  @Test func toleratesSlowStart() {
    #expect(abandonedAt(fileMiB: 1000) { $0 <= 2 ? 0 : 100 } == nil)
  }

  @Test func noticesLinkThatSlowsDown() throws {
    let seconds = try #require(abandonedAt(fileMiB: 2000) { $0 <= 4 ? 100 : 1 })
    #expect((4...10).contains(seconds))
  }

  @Test(arguments: [5.0, 9]) func keepsPutThatIsHalfDone(fastSeconds: Double) {
    #expect(abandonedAt(fileMiB: 1000) { $0 <= fastSeconds ? 100 : 0.1 } == nil)
  }

  @Test func decidesAfterLongStall() {
    var forecast = UploadForecast(byteCount: 128 * Self.mib)
    forecast.add(4 * Self.mib, atSeconds: 0)
    #expect(!forecast.shouldAbandonPut)
    forecast.add(Self.mib, atSeconds: 11)
    #expect(forecast.shouldAbandonPut)
  }

  @Test func remembersOnlyMeasuredRates() {
    let lastRate = LastUploadRate()
    #expect(!lastRate.isTooSlow(for: .max))

    var slow = UploadForecast(byteCount: 128 * Self.mib)
    slow.add(2 * Self.mib, atSeconds: 3)
    lastRate.update(from: slow)
    #expect(!lastRate.isTooSlow(for: 30 * Self.mib))
    #expect(lastRate.isTooSlow(for: 31 * Self.mib))

    var fast = UploadForecast(byteCount: 128 * Self.mib)
    fast.add(64 * Self.mib, atSeconds: 0.5)
    lastRate.update(from: fast)
    #expect(lastRate.isTooSlow(for: 31 * Self.mib))
    fast.add(64 * Self.mib, atSeconds: 1)
    lastRate.update(from: fast)
    #expect(!lastRate.isTooSlow(for: 3000 * Self.mib))
  }
}
