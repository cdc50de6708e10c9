import Testing

@testable import KVCore

@Suite struct DiskGrowthTests {
  private static let hour = 3600

  private static func growth(hours: Int, bytesPerHour: Int) -> DiskGrowth {
    var growth = DiskGrowth()
    for hour in 0...hours {
      _ = growth.addSample(usedBytes: 1000 + hour * bytesPerHour, at: 1_800_000_000 + hour * Self.hour)
    }
    return growth
  }

  @Test func aDiskThatFillsSteadilyIsFullOnTheDayThatFollows() {
    let growth = Self.growth(hours: 24 * 10, bytesPerHour: 100)
    #expect(growth.days(untilUsed: 24 * 100 * 35) == 35)
    #expect(growth.days(untilUsed: -5) == 0)
  }

  @Test func twoDaysTellNothingYetAndNorDoesADiskThatEmpties() {
    #expect(Self.growth(hours: 47, bytesPerHour: 100).days(untilUsed: 1000) == nil)
    #expect(Self.growth(hours: 240, bytesPerHour: 0).days(untilUsed: 1000) == nil)
    #expect(Self.growth(hours: 9, bytesPerHour: -100).days(untilUsed: 1000) == nil)
    #expect(DiskGrowth().days(untilUsed: 1000) == nil)
  }

  @Test func aMonthIsKeptAndAnEarlierClockBeginsAnew() {
    var growth = Self.growth(hours: 24 * 60, bytesPerHour: 7)
    #expect(growth.text.split(separator: "\n").count == 121)
    #expect(growth.text.utf8.count <= DiskGrowth.bytesMax)
    #expect(DiskGrowth(parsing: growth.text) == growth)
    #expect(growth.addSample(usedBytes: 5, at: 100) == true)
    #expect(growth.text == "kvnode growth 1\n100 5\n")
  }

  @Test(arguments: [
    "", "kvnode growth 1", "kvnode growth 2\n", "kvnode growth 1\n5\n", "kvnode growth 1\n5 6",
    "kvnode growth 1\n5 6\n5 7\n",
    "kvnode growth 1\n5  6\n", "kvnode growth 1\n-5 6\n", "kvnode growth 1\n\n",
  ])
  func whatIsNoSuchFileIsNotRead(text: String) { #expect(DiskGrowth(parsing: text) == nil) }
}
