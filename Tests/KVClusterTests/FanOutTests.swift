import KVCore
import Testing
import TestSupport

@testable import KVCluster

@Suite struct FanOutTests {
  private var fanOut = FanOut()

  private mutating func ask(_ host: String, owners: [String] = ["owner"], atSeconds seconds: Int64 = 0) -> String? {
    fanOut.source(for: host, owners: owners, valueBytes: 1 << 20, at: Instant(nanoseconds: seconds * 1_000_000_000))?
      .host
  }

  @Test mutating func aVersionIsKeptFromTheSecondRequestWithinAnHourOn() {
    let sources = [ask("a"), ask("b", atSeconds: 100), ask("a", atSeconds: 3600), ask("a", atSeconds: 7199)]
    #expect(sources == [nil, nil, nil, "owner"])
  }

  @Test mutating func hostsThatReadAtOnceFormAChainOnceTheOwnerSendsTwo() {
    let sources = [ask("a"), ask("b"), ask("c"), ask("d")]
    #expect(sources == [nil, "owner", "b", "c"])
    fanOut.note(.relayed, at: "a", owner: "owner")
    let next = ask("e")
    #expect(next == "owner")
  }

  @Test mutating func aSourceThatHasFailedIsNotNamedAgain() {
    _ = [ask("a"), ask("b"), ask("c")]
    fanOut.note(.sourceFailed, at: "c", owner: "owner")
    let next = ask("d")
    #expect(next == "c")
  }

  @Test(arguments: 0..<20) mutating func noHostSendsMoreThanTwoOrWaitsForItself(seed: Int) throws {
    var generator = SeededGenerator(seed: UInt64(seed))
    let owners = (0...seed % 3).map { "owner\($0)" }
    var (sources, having): ([String: String], Set<String>) = ([:], [])
    _ = ask("first", owners: owners)
    for _ in 0..<200 {
      let host = "host\(Int.random(in: 0..<12, using: &generator))"
      let wasReading = sources.removeValue(forKey: host) != nil
      if wasReading, Bool.random(using: &generator) {
        fanOut.note(.kept, at: host, owner: owners[0])
        continue
      }
      let asked = ask(host, owners: owners)
      let source = try #require(asked)
      #expect(owners.contains(source) || having.contains(source))
      let chain = sequence(first: source) { sources[$0] }.prefix(20)
      #expect(!chain.contains(host))
      sources[host] = source
      having.insert(host)
      #expect(sources.values.count { $0 == source } + (source == owners[0] ? 1 : 0) <= 2)
    }
  }
}
