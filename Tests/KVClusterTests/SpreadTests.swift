import KVCluster
import KVCore
import Testing

@Suite struct SpreadTests {
  private func layout(zones: [String?]) -> Layout {
    let members = zones.enumerated().map { place, zone in
      LayoutMember(
        member: Member(UInt16(place + 1)), name: "node\(place + 1)", disk: DiskID(high: 0, low: UInt64(place)),
        zone: zone)
    }
    return Layout(first: MemberList(members, copies: 3, rule: .rendezvous), proposal: .none)
  }

  @Test func aQuorumInOneOfTwoZonesWaitsForTheOther() {
    let (layout, slot) = (layout(zones: ["a", "a", "b"]), Slot(number: 7))
    #expect(layout.hasMajorityInOneFailureDomain)
    #expect(layout.owners(of: slot, apartFrom: [Member(1), Member(2)]) == [Member(3)])
    #expect(layout.owners(of: slot, apartFrom: [Member(1), Member(3)]).isEmpty)
    #expect(layout.hostsWithoutNewCopies(beside: "node1", writable: [Member(1), Member(2)]) == ["node3"])
    // No write succeeds there.
    #expect(layout.hostsWithoutNewCopies(beside: "node3", writable: [Member(3)]).isEmpty)
  }

  @Test(arguments: [[nil, nil, nil], ["a", "a", "a"], ["a", "b", "c"]] as [[String?]])
  func otherClustersNeverWait(zones: [String?]) { #expect(!layout(zones: zones).hasMajorityInOneFailureDomain) }
}
