import Testing

@testable import KVReplica

@Suite struct RefillTurnsTests {
  @Test func aRefillPausesOnlyInTheTurnOfClientsThatAreThere() {
    var turns = RefillSchedule()
    let steps: [(clientBytes: Int, milliseconds: Int64)] = [(0, 5000), (9, 5100), (9, 5400), (9, 6050), (9, 7050)]
    let pauses = steps.map { turns.pause(clientBytes: $0, isServing: false, wallNanoseconds: $1 * 1_000_000) }
    #expect(pauses == [nil, .nanoseconds(233_333_333), nil, .nanoseconds(283_333_333), nil])
  }
}
