import KVCluster
import KVCore
import TestSupport
import Testing

@testable import KVServer

/// Four hosts, three copies: by ranges each owner set is three neighbours, so that two hosts share half of the keys.
@Suite(.hangLimit) struct AvailabilityTests {
  private func availability(copies: Int, answering: [UInt16], writable: [UInt16]) async -> Availability {
    let members = (1...4).map { number in
      LayoutMember(member: Member(number), name: "node\(number)", disk: DiskID(high: 0, low: UInt64(number)))
    }
    let layout = Layout(first: MemberList(members, copies: copies), proposal: Ballot(counter: 1, member: Member(1)))
    return await Availability(
      of: layout, answering: Set(answering.map { Member($0) }), writable: Set(writable.map { Member($0) }))
  }

  @Test func aFullHostCountsAsMissingForWritesAlone() async throws {
    try await Wire.test {
      let one = await availability(copies: 3, answering: [1, 2, 3, 4], writable: [1, 3, 4])
      #expect((one.unreadable, one.unwritable) == (0, 0))
      let two = await availability(copies: 3, answering: [1, 2, 4], writable: [1, 4])
      #expect(two.unreadable == 0)
      #expect((32_000...33_500).contains(two.unwritable))
    }
  }

  @Test func aSingleCopyIsAsGoodAsItsHost() async throws {
    try await Wire.test {
      let one = await availability(copies: 1, answering: [1, 2, 3], writable: [1, 2])
      #expect((16_000...16_500).contains(one.unreadable))
      #expect((32_000...33_500).contains(one.unwritable))
    }
  }
}
