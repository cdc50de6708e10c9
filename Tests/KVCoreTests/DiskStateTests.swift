import KVCore
import Testing

@Suite struct DiskStateTests {
  @Test(arguments: [DiskStatus.State.filling, .draining, .missing])
  func slownessHidesNoOtherState(state: DiskStatus.State) { #expect(state.adjustedForProblems([.slowDisk]) == state) }

  @Test func theWorstProblemCounts() {
    #expect(DiskStatus.State.ok.adjustedForProblems([.slowDisk]) == .slow)
    #expect(DiskStatus.State.filling.adjustedForProblems([.slowDisk, .diskFull]) == .full)
    #expect(DiskStatus.State.ok.adjustedForProblems([.diskFull, .diskFailed]) == .failed)
  }
}
