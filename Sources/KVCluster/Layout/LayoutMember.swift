import KVCore

/// A disk that a layout lists.
package struct LayoutMember: Hashable, Sendable {
  package let member: Member
  /// A `MemberName`.
  package let name: String
  /// 0 for a host's data directory.
  package let diskNumber: Int
  package let disk: DiskID
  /// How much the host is wished to hold in comparison with others.
  package let weight: Int
  /// What it may fail together with, or nil if it fails alone.
  package let zone: String?
  /// What the list places it by.
  package let draw: Draw
  /// Nil in a list in which each host has only its data directory.
  package var size: Size?

  /// What a disk is placed by within its host.
  package struct Size: Hashable, Sendable {
    /// 0 for a data directory that stores nothing.
    package let mebibytes: Int
    /// The weight that makes it hold its share.
    package var weight = 1
  }

  /// How a member takes part in the choice of a slot's owners, where these are drawn.
  package struct Draw: Hashable, Sendable {
    package let seed: UInt64
    /// The weight that makes it hold what is wished.
    package let weight: Int

    package init(seed: UInt64, weight: Int) { (self.seed, self.weight) = (seed, weight) }

    /// Of one that is listed where nothing is drawn.
    package static let none = Draw(seed: 0, weight: 1)
  }

  package init(
    member: Member, name: String, disk: DiskID, weight: Int = 1, zone: String? = nil, draw: Draw = .none
  ) {
    (self.member, self.name, self.disk) = (member, name, disk)
    (self.weight, self.zone, self.draw) = (weight, zone, draw)
    diskNumber = MemberName.disk(of: name)
  }

  /// The host's name in the peer list.
  package var host: String { MemberName.host(of: name) }

  /// Otherwise it only votes about the layout.
  package var storesValues: Bool { size?.mebibytes != 0 }

  var drawing: RendezvousMember { RendezvousMember(name: name, seed: draw.seed, weight: draw.weight, zone: zone) }

  /// Another disk of the same host.
  func sibling(_ number: Int, member: Member, disk: DiskID, _ size: Size?) -> LayoutMember {
    var sibling = LayoutMember(
      member: member, name: MemberName.of(host, disk: number), disk: disk, weight: weight, zone: zone, draw: draw)
    sibling.size = size
    return sibling
  }
}
