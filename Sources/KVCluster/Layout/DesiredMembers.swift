import KVCore

/// The hosts, number of copies and placement rule that one host's configuration file asks for.
package struct DesiredMembers: Hashable, Sendable {
  /// The hosts in their configured order.
  package let hosts: [DesiredHost]
  /// The desired number of copies of each value.
  package let copies: Int
  package let rule: PlacementRule

  /// With the rule `ranges`, weights and zones have no effect and are discarded.
  package init(hosts: [DesiredHost], copies: Int, rule: PlacementRule) {
    self.hosts = rule == .ranges ? hosts.map { DesiredHost(name: $0.name) } : hosts
    (self.copies, self.rule) = (copies, rule)
  }

  /// Extracts the desired members from a configuration. Peers with weight 0 store nothing and are left out.
  package init(_ configuration: Configuration) {
    self.init(
      hosts: configuration.peers.filter { $0.weight > 0 }.map {
        DesiredHost(name: $0.name, weight: $0.weight, zone: $0.zone)
      },
      copies: configuration.cluster.copies, rule: configuration.cluster.placement)
  }

  package var names: [String] { hosts.map(\.name) }

  /// Returns the hosts as input for rendezvous hashing, with their configured weights. `digest` must compute MD5.
  package func rendezvousMembers(_ digest: ([UInt8]) -> [UInt8]) -> [RendezvousMember] {
    hosts.map { host in
      RendezvousMember(
        name: host.name, seed: RendezvousMember.seed(digest: digest(Array(host.name.utf8))), weight: host.weight,
        zone: host.zone)
    }
  }
}

/// One host of a `DesiredMembers` list.
package struct DesiredHost: Hashable, Sendable {
  package let name: String
  package let weight: Int
  package let zone: String?

  package init(name: String, weight: Int = 1, zone: String? = nil) {
    (self.name, self.weight, self.zone) = (name, weight, zone)
  }
}

extension MemberList {
  /// The configuration that asks for this list.
  package var desired: DesiredMembers {
    DesiredMembers(
      hosts: hosts.map { DesiredHost(name: $0.name, weight: $0.weight, zone: $0.zone) }, copies: copies, rule: rule)
  }

  /// Creates the desired list with one member for each host's data directory. `hosts` is used only to derive weights.
  /// `digest` must compute MD5, which seeds the rendezvous hashing.
  package init(
    _ desired: DesiredMembers, numbers: [Member], disks: [DiskID], weighing hosts: [HostDisks]? = nil,
    digest: ([UInt8]) -> [UInt8]
  ) {
    var draws = desired.hosts.map { _ in LayoutMember.RendezvousParameters.none }
    if desired.rule == .rendezvous {
      let drawing = desired.rendezvousMembers(on: hosts, digest)
      let weights = EffectiveWeights.fitted(to: drawing, copies: desired.copies)
      draws = zip(drawing, weights).map { LayoutMember.RendezvousParameters(seed: $0.seed, weight: $1) }
    }
    let members = desired.hosts.indices.map { index in
      let host = desired.hosts[index]
      return LayoutMember(
        member: numbers[index], name: host.name, disk: disks[index], weight: host.weight, zone: host.zone,
        rendezvousParameters: draws[index])
    }
    self.init(members, copies: desired.copies, rule: desired.rule)
  }

  /// The number of slots of which each member is the first owner, in the order of the list.
  package var slotCounts: [Int] {
    var counts: [Member: Int] = [:]
    for number in 0..<Slot.count { counts[firstOwner(of: Slot(number: number)).member, default: 0] += 1 }
    return members.map { counts[$0.member] ?? 0 }
  }
}
