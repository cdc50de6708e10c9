import KVCore
import Testing
import TestSupport

@testable import KVServer

@Suite struct RelayedReadsTests {
  @Test func onlyConcurrentReadsOfOneKeyAreSpread() throws {
    let owners = try ["a", "b", "c"].map { Peer(name: $0, address: try PeerAddress(parsing: "127.0.0.1:1")) }
    let (reads, hot) = (RelayedReads(), try Key(text: "hot"))
    let begin = { reads.begin($0, at: owners[0], or: Array(owners[1...])) }
    let chosen = (0..<4).map { _ in begin(hot) }
    #expect(chosen.map(\.name) == ["a", "b", "c", "a"])
    #expect(begin(try Key(text: "other")).name == "a")
    reads.end(hot, at: owners[2])
    #expect(begin(hot).name == "c")
    for owner in chosen { reads.end(hot, at: owner) }
    #expect(begin(hot).name == "a")
  }
}
