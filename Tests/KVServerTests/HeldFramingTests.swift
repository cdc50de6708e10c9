import KVDialect
import KVHTTP
import Testing

@testable import KVServer

@Suite struct HeldFramingTests {
  @Test func commandsAndChunkEndsAreSentWithTheNextBytes() {
    var held = HeldFraming()
    #expect(!held.hasCommand)
    held.add(.receive(from: 0))
    #expect(held.hasCommand)
    #expect(held.beginChunk(byteCount: 16).text == "7\r\nreport\n\r\n7\r\ntake 0\n\r\n10\r\n")
    #expect(!held.hasCommand)
    #expect(held.beginChunk(byteCount: 1).text == "\r\n1\r\n")
    #expect(held.take().text == "\r\n")
    #expect(held.take().isEmpty)
  }
}
