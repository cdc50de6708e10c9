import KVCore

/// The storage of one host: its data directory and its disks. Used only for member lists in which some host has
/// `Disks=`.
package struct HostDisks: Hashable, Sendable {
  /// One of the disks of `Disks=`.
  package struct Disk: Hashable, Sendable {
    package let number: Int
    package let id: DiskID
    package let mebibytes: Int

    package init(number: Int, id: DiskID, mebibytes: Int) {
      (self.number, self.id, self.mebibytes) = (number, id, mebibytes)
    }
  }

  /// The size of the data directory's file system; 0 if the data directory stores no values and only votes on the
  /// layout.
  package var dataDirectoryMebibytes: Int
  /// The disks, sorted by number.
  package var disks: [Disk]

  package init(dataDirectoryMebibytes: Int, disks: [Disk] = []) {
    (self.dataDirectoryMebibytes, self.disks) = (dataDirectoryMebibytes, disks)
  }

  /// The sizes in MiB of the data directory and then of each disk.
  var sizes: [Int] { [dataDirectoryMebibytes] + disks.map(\.mebibytes) }
  var numbers: [Int] { [0] + disks.map(\.number) }
  var totalMebibytes: Int { sizes.reduce(0, +) }
  var storingCount: Int { sizes.count { $0 > 0 } }

  mutating func remove(_ number: Int) {
    if number == 0 { dataDirectoryMebibytes = 0 } else { disks.removeAll { $0.number == number } }
  }
}

extension DesiredMembers {
  /// Returns the hosts as input for rendezvous hashing. Unless the list specifies weights, a host's weight is
  /// proportional to the total size of its disks.
  package func rendezvousMembers(on hosts: [HostDisks]?, _ digest: ([UInt8]) -> [UInt8]) -> [RendezvousMember] {
    guard let hosts, self.hosts.allSatisfy({ $0.weight == 1 }) else { return rendezvousMembers(digest) }
    return zip(rendezvousMembers(digest), Self.weights(of: hosts.map(\.totalMebibytes))).map { $0.withWeight($1) }
  }

  /// Returns, for each member, the fraction of all values of which it should hold a copy. The order is each host's data
  /// directory, followed by its disks.
  func shares(on hosts: [HostDisks]) -> [Double] {
    let parts = { (members: [RendezvousMember]) in
      MemberShares(members: members, copies: copies).attainable.map { Double($0) / Double(MemberShares.fullShare) }
    }
    guard hosts.count < copies else {
      let shares =
        rule == .ranges
        ? hosts.map { _ in Double(copies) / Double(hosts.count) } : parts(rendezvousMembers(on: hosts) { $0 })
      return zip(hosts, shares).flatMap { host, share in
        host.sizes.map { share * Double($0) / Double(host.totalMebibytes) }
      }
    }
    // With fewer hosts than copies, the copies are spread over the hosts in turn, so treat each host as a zone.
    let disks = zip(names, hosts).flatMap { name, host in host.sizes.filter { $0 > 0 }.map { (host: name, size: $0) } }
    var shares = parts(
      zip(disks, Self.weights(of: disks.map(\.size))).map {
        RendezvousMember(name: "", seed: 0, weight: $1, zone: $0.host)
      }
    )[...]
    return hosts.flatMap(\.sizes).map { $0 > 0 ? shares.removeFirst() : 0 }
  }

  private static func weights(of sizes: [Int]) -> [Int] {
    let largest = sizes.reduce(1, max)
    return sizes.map { max($0 * Peer.weights.upperBound / largest, 1) }
  }
}

extension MemberList {
  /// Returns this list with the given disks added; `hosts` has one entry for each host. `number` assigns each added
  /// disk its member number.
  package func adding(_ hosts: [HostDisks], copies: Int, number: (DiskID) -> Member) -> MemberList {
    var all: [LayoutMember] = []
    for (var first, host) in zip(members, hosts) {
      first.size = LayoutMember.Size(mebibytes: host.dataDirectoryMebibytes)
      all.append(first)
      all += host.disks.map {
        first.sibling($0.number, member: number($0.id), disk: $0.id, LayoutMember.Size(mebibytes: $0.mebibytes))
      }
    }
    let shares = DesiredMembers(hosts: desired.hosts, copies: copies, rule: rule).shares(on: hosts)
    let weights = DiskPlacement(all, copies: copies).fittedWeights(toShares: shares, hostTable: hostTable())
    for index in all.indices { all[index].size?.weight = weights[index] }
    return MemberList(all, copies: copies, rule: rule)
  }

  /// The disks of each host; nil if every host has only its data directory.
  package var hostDisks: [HostDisks]? {
    guard hasDisks else { return nil }
    return members.reduce(into: []) { hosts, member in
      let mebibytes = member.size?.mebibytes ?? 0
      guard member.diskNumber > 0 else { return hosts.append(HostDisks(dataDirectoryMebibytes: mebibytes)) }
      hosts[hosts.count - 1].disks.append(
        HostDisks.Disk(number: member.diskNumber, id: member.disk, mebibytes: mebibytes))
    }
  }
}
