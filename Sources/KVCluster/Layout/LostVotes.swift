import KVCore

/// A prepare request from one restored disk to another. It is a separate message because a restored disk refuses
/// ordinary rounds.
package struct VoteRecoveryRequest: Hashable, Sendable {
  package let ballot: Ballot
  /// The requesting disk.
  package let disk: DiskID
  /// The disks that the administrator has given up.
  package let givenUp: Set<DiskID>

  package init(ballot: Ballot, disk: DiskID, givenUp: Set<DiskID>) {
    (self.ballot, self.disk, self.givenUp) = (ballot, disk, givenUp)
  }
}

/// A restored disk's knowledge of which other disks have lost their votes. This determines which disks it waits for,
/// and whether the cluster needs its values.
package struct LostVotes: Sendable {
  private let rules: LayoutRules
  /// The other disks that were restored too, including any that have since regained their vote.
  private var restored: Set<DiskID> = []
  /// The disks that the administrator has given up. No layout can record them until enough disks vote again.
  package private(set) var givenUp: Set<DiskID> = []

  package init(rules: LayoutRules = .all) { self.rules = rules }

  package mutating func noteRestored(_ disk: DiskID) { restored.insert(disk) }

  package mutating func giveUp(_ disks: Set<DiskID>) { givenUp.formUnion(disks) }

  /// Records the request of another restored disk. Returns whether to respond to it; without a response, the two disks
  /// would wait for each other forever.
  package mutating func record(_ request: VoteRecoveryRequest) -> Bool {
    noteRestored(request.disk)
    giveUp(request.givenUp)
    return rules.contains(.answersOtherRestoredDisks)
  }

  /// Returns whether a member's disk will never respond. `heard` are the recent heartbeats. If values have copies, a
  /// host that reports another disk has lost the earlier one; with one copy, only the administrator can confirm the
  /// loss.
  package func isGone(_ member: LayoutMember, of layout: Layout, heard: [Hello]) -> Bool {
    if givenUp.contains(member.disk) || layout.lost.contains(member.member) { return true }
    guard layout.isReplicated, rules.contains(.skipsReplacedDisks), !heard.contains(where: { $0.disk == member.disk })
    else { return false }
    return heard.contains { $0.name == member.name && $0.cluster ?? layout.cluster == layout.cluster }
  }

  /// Returns whether the disks that have kept their votes are a quorum for every slot that `own` owns. Only then may
  /// the restored disk set its values aside. So fewer than half of a key's owners ever do so, and a value that most
  /// backups have survives.
  package func keepsQuorumWithout(_ own: DiskID, in layout: Layout, heard: [Hello]) -> Bool {
    guard let member = layout.member(of: own) else { return false }
    guard rules.contains(.keepsNeededRestoredValues) else { return layout.keepsQuorumWithout(member) }
    let others = layout.members.filter { restored.contains($0.disk) || isGone($0, of: layout, heard: heard) }
    return layout.keepsQuorumWithout(member, along: Set(others.map(\.member)))
      && !isNeededForChanges(own, layout, heard)
  }

  /// Returns whether `own` is a data directory without values whose vote is needed to decide a layout. If it restarted
  /// as a new disk, it could regain that vote only through a change of the layout.
  private func isNeededForChanges(_ own: DiskID, _ layout: Layout, _ heard: [Hello]) -> Bool {
    !layout.lists.contains { $0.members.contains { $0.disk == own && $0.storesValues } }
      && !layout.isQuorum(Set(heard.map(\.disk)).subtracting(restored).subtracting([own]))
  }
}

extension VoteRecoveryRequest {
  func write(to writer: inout ByteWriter) {
    writer.write(ballot)
    writer.write(disk)
    writer.write(givenUp.sorted()) { $0.write($1) }
  }

  init(reading reader: inout ByteReader) throws(ByteReader.Malformed) {
    ballot = try reader.ballot()
    disk = try reader.disk()
    givenUp = Set(
      try reader.list(max: 2 * Layout.membersMax) { reader throws(ByteReader.Malformed) in try reader.disk() })
  }
}
