import KVDialect
import Testing
import TestSupport

@Suite struct ChainOrderTests {
  @Test(arguments: [ChainCommand.report, .follow(["node2/3", "node1"]), .receive(from: 0), .end(at: 1 << 40)])
  func isReadAsItWasWritten(order: ChainCommand) {
    #expect(ChainCommand(line: order.line) == order)
    for round in 0..<1000 {
      var (random, damaged) = (SeededGenerator(round: round, 79), order.line)
      random.spoil(&damaged)
      if let other = ChainCommand(line: damaged) { #expect(ChainCommand(line: other.line) == other) }
    }
  }

  @Test(arguments: ["", "follow", "follow node1/99", "take", "take -1", "take 1 2", "end 99999999999999999999", "go 1"])
  func refusesOtherLines(line: String) { #expect(ChainCommand(line: Array(line.utf8)) == nil) }
}
