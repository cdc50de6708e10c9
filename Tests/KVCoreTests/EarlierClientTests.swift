import KVHTTP
import Testing

@testable import KVCore

struct EarlierClientTests {
  @Test(arguments: [("kvctl/0.1.0", true), ("kvctl/0.2.0", false), ("curl/8.0", false)])
  func isKnownByItsName(name: String, isEarlier: Bool) {
    #expect(EarlierClient.isSender(["User-Agent": name]) == isEarlier)
    #expect(!EarlierClient.isSender([:]))
  }

  @Test func readsTagsAsBareDigits() {
    let checksum = ValueChecksum(high: 1, low: 2)
    var fields: HTTPFields = ["Content-Length": "3"]
    checksum.appendEntityTag(to: &fields)
    let translated = EarlierClient.translated(fields)
    #expect(translated["ETag"] == "\"\(checksum)\"")
    #expect(translated["Content-Length"] == "3")
    #expect(EarlierClient.translated(["ETag": "\"other\""])["ETag"] == "\"other\"")
  }

  @Test func readsPagesOfKeysAlone() {
    let entries = ["a b", "c"].map { key in
      ListEntry.value(
        ListedValue(key: Array(key.utf8), byteCount: 1, checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 0)))
    }
    let page = ListPage(entries: entries, next: Array("d".utf8)).serialized(as: .keysAlone)
    #expect(String(decoding: page, as: UTF8.self) == "{\"keys\":[\"a%20b\",\"c\"],\"next\":\"at-64\"}\n")
  }
}
