import KVHTTP
import Testing

@testable import KVCore

@Suite struct ValueHeadTests {
  @Test func aClockThatIsBehindChangesTheTimeForClientsAndNotForNodes() {
    var head = ValueHead(byteCount: 1, checksum: nil, modifiedAt: HTTPDate(secondsSince1970: 86_400))
    let now = HTTPDate(secondsSince1970: 0)
    #expect(head.description(now: now)["Last-Modified"] == "Thu, 01 Jan 1970 00:00:00 GMT")
    head.blob = BlobID(member: Member(1), counter: 1)
    #expect(head.description(now: now)["Last-Modified"] == "Fri, 02 Jan 1970 00:00:00 GMT")
  }
}
