import Testing

@testable import KVCore

struct ByteSizeTests {
  @Test(
    arguments: [
      ("0", 0), ("4096", 4096), ("1K", 1024), ("128M", 134_217_728), ("1G", 1_073_741_824), ("2 T", 2_199_023_255_552),
      ("007", 7), ("9223372036854775807", Int.max), ("8388607T", 8_388_607 << 40),
      ("10GiB", 10_737_418_240), ("10 gib", 10_737_418_240), ("10Gi", 10_737_418_240), ("1k", 1024), ("512B", 512),
      ("1.5G", 1_610_612_736), ("0.25 TiB", 274_877_906_944), ("8388607.99T", 9_223_372_025_859_659_530),
    ] as [(String, Int)])
  func readsPowersOf1024(text: String, bytes: Int) throws {
    #expect(try ByteSize(parsing: text).bytes == bytes)
  }

  @Test(arguments: [
    "", "K", "abc", "-1", "+1", "1.5", "1.G", ".5G", "1.000G", "1,5G", "1.2.3G", "1iB", "1P", "1 0", "1K ", " 1",
    "0x10", "１",
  ])
  func refusesWhatIsNoSize(text: String) {
    #expect(
      throws: SettingError(expected: "a size such as 128M: a number of bytes, or a number and one of K, M, G, T")
    ) { try ByteSize(parsing: text) }
  }

  @Test func doesNotGuessWhatAGigabyteIs() {
    #expect(throws: SettingError(expected: "G or GiB, which count in 1024s; GB may mean 1000s too")) {
      try ByteSize(parsing: "10GB")
    }
  }

  @Test(arguments: ["9223372036854775808", "8388608T", "9007199254740992K", "99999999999999999999999999G"])
  func refusesOverflow(text: String) {
    #expect(throws: SettingError(expected: "a size of at most 9223372036854775807 bytes")) {
      try ByteSize(parsing: text)
    }
  }
}
