import KVCore

/// What a disk that was restored from a backup asks another restored disk, which refuses ordinary rounds.
package struct RenewalQuestion: Hashable, Sendable {
  package let ballot: Ballot
  /// The disk that asks.
  package let disk: DiskID
  /// The disks that the administrator has given up.
  package let givenUp: Set<DiskID>

  package init(ballot: Ballot, disk: DiskID, givenUp: Set<DiskID>) {
    (self.ballot, self.disk, self.givenUp) = (ballot, disk, givenUp)
  }
}

/// The other disks that have lost their votes, as far as a restored disk knows. They decide whom it waits for, and whether the
/// cluster needs its values.
package struct LostVotes: Sendable {
  private let rules: LayoutRules
  /// Disks that were restored too. One that has got its vote again meanwhile still counts.
  private var restored: Set<DiskID> = []
  /// Disks that the administrator has given up. No layout can say so before enough disks vote again.
  package private(set) var givenUp: Set<DiskID> = []

  package init(rules: LayoutRules = .all) { self.rules = rules }

  package mutating func noteRestored(_ disk: DiskID) { restored.insert(disk) }

  package mutating func giveUp(_ disks: Set<DiskID>) { givenUp.formUnion(disks) }

  /// Takes note of what another restored disk asks. Returns whether it is answered: otherwise the two wait for each other.
  package mutating func take(_ question: RenewalQuestion) -> Bool {
    noteRestored(question.disk)
    giveUp(question.givenUp)
    return rules.contains(.renewsTogether)
  }

  /// Whether a member's disk will never answer. `heard` is what hosts have reported lately. If values have copies, a host
  /// with another disk has lost the earlier one; with one copy, only the administrator can confirm that.
  package func isGone(_ member: LayoutMember, of layout: Layout, heard: [Hello]) -> Bool {
    if givenUp.contains(member.disk) || layout.lost.contains(member.member) { return true }
    guard layout.hasCopies, rules.contains(.skipsReplacedDisks), !heard.contains(where: { $0.disk == member.disk })
    else { return false }
    return heard.contains { $0.name == member.name && $0.cluster ?? layout.cluster == layout.cluster }
  }

  /// Whether the disks that have kept their votes are a quorum for all that this disk owns. Only then may it put its values
  /// aside. So fewer than half of a key's owners ever do, and a value that most backups have survives.
  package func canSpare(_ own: DiskID, in layout: Layout, heard: [Hello]) -> Bool {
    guard let member = layout.member(of: own) else { return false }
    guard rules.contains(.keepsNeededBackups) else { return layout.canSpare(member) }
    let others = layout.members.filter { restored.contains($0.disk) || isGone($0, of: layout, heard: heard) }
    return layout.canSpare(member, along: Set(others.map(\.member))) && !isNeededForChanges(own, layout, heard)
  }

  /// A data directory without values may decide its host's vote about the layout. As a new disk, it would get that vote only by a change.
  private func isNeededForChanges(_ own: DiskID, _ layout: Layout, _ heard: [Hello]) -> Bool {
    !layout.lists.contains { $0.members.contains { $0.disk == own && $0.storesValues } }
      && !layout.isQuorum(Set(heard.map(\.disk)).subtracting(restored).subtracting([own]))
  }
}

extension RenewalQuestion {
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
