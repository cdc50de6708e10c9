import KVCore

/// A disk or data directory in a layout, with the parameters that determine its slots.
package struct LayoutMember: Hashable, Sendable {
  package let member: Member
  /// The member's `MemberName`.
  package let name: String
  /// The disk's number within its host; 0 for the data directory.
  package let diskNumber: Int
  package let disk: DiskID
  /// The host's configured weight, which sets its share of the values relative to other hosts.
  package let weight: Int
  /// The host's failure zone, or nil if it fails independently of all others.
  package let zone: String?
  /// The host's parameters for rendezvous hashing.
  package let rendezvousParameters: RendezvousParameters
  /// The disk's size and weight; nil in a list in which every host has only its data directory.
  package var size: Size?

  /// The parameters that determine a disk's share within its host.
  package struct Size: Hashable, Sendable {
    /// The size of the file system; 0 for a data directory that stores no values.
    package let mebibytes: Int
    /// The effective weight, fitted so that the disk holds its share.
    package var weight = 1
  }

  /// A host's seed and weight for rendezvous hashing.
  package struct RendezvousParameters: Hashable, Sendable {
    package let seed: UInt64
    /// The effective weight, fitted so that the host holds its configured share.
    package let weight: Int

    package init(seed: UInt64, weight: Int) { (self.seed, self.weight) = (seed, weight) }

    /// The placeholder for lists that do not use rendezvous hashing.
    package static let none = RendezvousParameters(seed: 0, weight: 1)
  }

  package init(
    member: Member, name: String, disk: DiskID, weight: Int = 1, zone: String? = nil,
    rendezvousParameters: RendezvousParameters = .none
  ) {
    (self.member, self.name, self.disk) = (member, name, disk)
    (self.weight, self.zone, self.rendezvousParameters) = (weight, zone, rendezvousParameters)
    diskNumber = MemberName.disk(of: name)
  }

  /// The host's name in the peer list.
  package var host: String { MemberName.host(of: name) }

  /// Whether the member stores values. If not, it only votes on the layout.
  package var storesValues: Bool { size?.mebibytes != 0 }

  var rendezvousMember: RendezvousMember {
    RendezvousMember(name: name, seed: rendezvousParameters.seed, weight: rendezvousParameters.weight, zone: zone)
  }

  /// Returns a member for another disk of the same host.
  func sibling(_ number: Int, member: Member, disk: DiskID, _ size: Size?) -> LayoutMember {
    var sibling = LayoutMember(
      member: member, name: MemberName.of(host, disk: number), disk: disk, weight: weight, zone: zone,
      rendezvousParameters: rendezvousParameters)
    sibling.size = size
    return sibling
  }
}
