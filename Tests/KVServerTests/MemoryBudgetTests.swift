import Testing
import TestSupport

@testable import KVReplica
@testable import KVServer

@Suite(.hangLimit) struct MemoryBudgetTests {
  private static func status(_ head: String, _ nodes: TestNodes) async throws -> Int {
    var wire = try await Wire.connect(nodes.ports[0])
    try await wire.send("\(head)\r\nHost: localhost\r\n\r\n")
    return try await wire.receiveAnswer().status
  }

  @Test func aFullBudgetRefusesLargeDocumentsAndAnswersButNoSmallRequests() async throws {
    try await TestNodes.run { nodes in
      try await nodes.nodes[0].parts.store.indexer.build()
      for number in 0..<40 { _ = try await nodes.ask("PUT \(number)\(String(repeating: "k", count: 1000))\n", [1]) }
      _ = try await nodes.ask("PUT small\n", [UInt8](repeating: 1, count: 60_000))
      let budget = nodes.nodes[0].parts.admission.memory
      let deletion = "POST /bucket?delete HTTP/1.1\r\nx-amz-date: x\r\nExpect: 100-continue\r\nContent-Length:"
      var others = MemoryShare(of: budget)
      try others.grow(to: MemoryBudget.bytesMax + MemoryBudget.uncountedBytes)
      let expected = [
        ("GET /?list HTTP/1.1", 503), ("\(deletion) 100000", 503), ("GET /?list&limit=1 HTTP/1.1", 200),
        ("\(deletion) 1000", 100), ("GET /small HTTP/1.1", 200),
      ]
      for (head, status) in expected { #expect(try await Self.status(head, nodes) == status, "\(head)") }
      _ = consume others
      #expect(try await Self.status("GET /?list HTTP/1.1", nodes) == 200)
      #expect(try await Self.status("\(deletion) 100000", nodes) == 100)
      try await nodes.untilIdle()
      #expect(budget.heldBytes == 0)
    }
  }
}
