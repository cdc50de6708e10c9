import KVCore
import Testing

@Suite struct DiskStateTests {
  @Test(arguments: [DiskStatus.State.filling, .draining, .missing])
  func slownessHidesNoOtherState(state: DiskStatus.State) { #expect(state.considering([.slowDisk]) == state) }

  @Test func theWorstProblemCounts() {
    #expect(DiskStatus.State.ok.considering([.slowDisk]) == .slow)
    #expect(DiskStatus.State.filling.considering([.slowDisk, .diskFull]) == .full)
    #expect(DiskStatus.State.ok.considering([.diskFull, .diskFailed]) == .failed)
  }
}
