import KVCore
import Testing

@testable import KVCluster

@Suite struct HelloTests {
  /// A later release may add words.
  @Test func unknownWordsAreIgnored() throws {
    let hello = Hello(name: "a", disk: DiskID(high: 0, low: 1), desired: DesiredMembers(names: ["a"]))
    var writer = ByteWriter()
    hello.write(to: &writer, words: ["c", "d"])
    var reader = ByteReader(writer.bytes)
    #expect(try Hello(reading: &reader) == hello)
  }

  @Test func theLevelsAreWordsOfWhichThePreviousReleaseReadsTheFirst() {
    let levels = HostLevels(supported: ProtocolLevel(17), record: LevelRecord(store: .init(17), cluster: .init(16)))
    #expect(levels.words == ["level-17", "store-17", "cluster-16"])
    #expect(HostLevels(words: ["disk-unwritable"] + levels.words) == levels)
    #expect(HostLevels(words: ["level-15"]) == HostLevels(supported: ProtocolLevel(15)))
    #expect(HostLevels(words: ["level-x", "store--1"]) == HostLevels(supported: .unstated))
  }
}
