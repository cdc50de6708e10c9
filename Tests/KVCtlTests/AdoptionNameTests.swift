import KVCore
import Testing

@testable import kvctl

@Suite struct AdoptionNameTests {
  private let prefix = Array("back/".utf8)

  @Test func aClientsKeyGetsThePrefix() throws {
    #expect(AdoptionWork.name(of: try Key("a/b".utf8), below: prefix) == Array("back/a/b".utf8))
  }

  @Test(arguments: ["settings", "bucket/photos", "part/0123", "old/without-an-id"])
  func aReservedKeyNeverBecomesAClientsKey(name: String) throws {
    let key = try Key(Key.reservedPrefix + name.utf8)
    #expect(AdoptionWork.name(of: key, below: prefix) == key.bytes)
  }

  @Test func anOldVersionBecomesAValueOnlyBelowAPrefix() throws {
    let number = VersionID(Ballot(counter: 7, member: Member(1)))
    let key = try #require(Key("a".utf8).oldVersion(number))
    #expect(AdoptionWork.name(of: key, below: prefix) == Array("back/a@\(number)".utf8))
    #expect(AdoptionWork.name(of: key, below: []) == key.bytes)
  }
}
