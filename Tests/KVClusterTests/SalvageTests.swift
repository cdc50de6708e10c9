import KVCluster
import KVCore
import Testing

/// Members 1 to 3 own the key, and 4 is to replace 1.
@Suite struct SalvageTests {
  private let view = View(epoch: 2, owners: [1, 2, 3].map(Member.init), nextOwners: [4, 2, 3].map(Member.init))

  /// Each member holds the version of that number: none for 0, and without its bytes if negative.
  private func states(_ held: [UInt16: Int]) -> [Member: AcceptorState] {
    let states = held.map { member, number in
      let counter = UInt64(abs(number))
      let value = RegisterValue(
        blob: BlobID(member: Member(1), counter: counter), kind: .value, valueBytes: 1, committedAtNanoseconds: 0,
        checksum: ValueChecksum(high: 0, low: counter))
      let version = AcceptedValue(
        ballot: Ballot(counter: counter, member: Member(1)), registerValue: value, hasBytes: number > 0)
      return (Member(member), AcceptorState(held: number == 0 ? nil : version, floor: .none))
    }
    return Dictionary(uniqueKeysWithValues: states)
  }

  private func salvage(_ held: [UInt16: Int], unreadable: [UInt16] = [], departed: [UInt16] = []) -> SalvagedVersion? {
    SalvagedVersion(
      view, states: states(held), unreadable: Set(unreadable.map(Member.init)),
      departed: Set(departed.map(Member.init)))
  }

  @Test func waitsForAnOwnerThatMayHaveMore() {
    #expect(salvage([2: -5, 3: -5]) == nil)
    #expect(salvage([3: 5], unreadable: [2]) == nil)
  }

  @Test func givesUpNoMajorityThatIsOnlyAway() { #expect(salvage([3: 5], departed: [1, 2]) == nil) }

  @Test func leavesToARoundWhatAQuorumCanDecide() {
    #expect(salvage([1: 4, 2: 4, 3: 5]) == nil)
    #expect(salvage([1: 0, 2: 0, 3: 0]) == nil)
  }

  @Test func noUndecidedMarkReplacesIntactBytes() { #expect(salvage([2: -5, 3: 4], departed: [1]) == nil) }

  @Test func takesTheLatestCopyThatIsLeft() {
    #expect(salvage([3: 5, 4: 0], unreadable: [2], departed: [1])?.holders == [Member(3)])
    #expect(salvage([3: 4, 4: 5], unreadable: [2], departed: [1])?.holders == [Member(4)])
  }

  @Test func readOnlyOwnersGiveTheLatestIntactVersionOfAQuorum() {
    let salvage = { SalvagedVersion(view, states: states($0), readOnly: [Member(1)]) }
    #expect(salvage([1: 5, 2: 4, 4: 0])?.holders == [Member(1)])
    #expect(salvage([1: 5, 4: 0]) == nil)
    #expect(salvage([1: 5, 2: 4, 3: 4]) == nil)
    #expect(salvage([1: -5, 2: 4]) == nil)
  }

  @Test func movesAMarkIfNoCopyIsIntact() throws {
    let damaged = try #require(salvage([1: -5, 2: -5, 3: -5, 4: 0]))
    #expect(damaged.version?.ballot.counter == 5 && damaged.holders.isEmpty)
    #expect(try #require(salvage([4: 0], unreadable: [1, 2, 3])).version == nil)
  }
}
