import KVDialect
import KVHTTP
import Testing
import TestSupport

struct DiskSpaceReportTests {
  @Test(arguments: 0..<20) func isReadAsItWasWritten(round: Int) {
    var generator = SeededGenerator(round: round, 13)
    let total = generator.size(through: 1 << 50)
    let report = DiskSpaceReport(availableBytes: generator.size(through: total), totalBytes: total)
    #expect(DiskSpaceReport(report.fields) == report)
  }

  @Test(arguments: ["", "1", "2 1", "1 2 3", "-1 2", "1 x", "1 99999999999999999999"])
  func ignoresOtherText(text: String) { #expect(DiskSpaceReport(["Kvnode-Space": text]) == nil) }
}
