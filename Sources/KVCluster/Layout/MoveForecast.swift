import KVCore

/// Predicts how much data a change to a desired member list would move. The caller adds the keys one by one.
package struct MoveForecast: Sendable {
  /// A number of values and their total size.
  package struct Sum: Hashable, Sendable {
    package var values = 0
    package var bytes = 0

    mutating func add(_ byteCount: Int) {
      values += 1
      bytes += byteCount
    }
  }

  /// The data that a host has now, would lose and would receive. Every copy counts.
  package struct Host: Hashable, Sendable {
    package var before = Sum()
    package var leaving = Sum()
    package var arriving = Sum()

    package init() {}
  }

  private let layout: Layout
  private let desired: MemberList
  /// The forecast for each host, by name.
  package private(set) var hosts: [String: Host] = [:]
  package private(set) var all = Sum()
  /// The copies that must be transferred to new owners.
  package private(set) var moved = Sum()

  /// Whether values have several copies now or in the desired list.
  package var isReplicated: Bool { layout.isReplicated || desired.copies > 1 }

  /// Creates an empty forecast. `digest` must compute MD5.
  package init(from layout: Layout, to desiredList: DesiredMembers, digest: ([UInt8]) -> [UInt8]) {
    self.layout = layout
    // Hosts are identified by name here. A new host is assumed to have the same disks as the first host.
    let disks = (layout.next ?? layout.current).hostDisks.map { present in
      desiredList.names.map { present[(layout.next ?? layout.current).desired.names.firstIndex(of: $0) ?? 0] }
    }
    let list = MemberList(
      desiredList, numbers: desiredList.hosts.indices.map { Member(UInt16($0)) },
      disks: desiredList.hosts.indices.map { DiskID(high: 0, low: UInt64($0)) }, weighing: disks, digest: digest)
    var numbers = UInt16(desiredList.hosts.count)..<UInt16.max
    desired =
      disks.map { hosts in
        list.adding(hosts, copies: min(desiredList.copies, hosts.reduce(0) { $0 + $1.storingCount })) { _ in
          Member(numbers.removeFirst())
        }
      } ?? list
    for name in layout.current.hosts.map(\.name) + desiredList.names { hosts[name] = Host() }
  }

  /// Adds one existing value to the forecast.
  package mutating func add(_ slot: Slot, byteCount: Int) {
    let (before, after) = (
      names(layout.view(of: slot).owners, layout.members), names(desired.owners(of: slot), desired.members)
    )
    all.add(byteCount)
    for name in before {
      hosts[MemberName.host(of: name), default: Host()].before.add(byteCount)
      if !after.contains(name) { hosts[MemberName.host(of: name), default: Host()].leaving.add(byteCount) }
    }
    for name in after where !before.contains(name) {
      moved.add(byteCount)
      hosts[MemberName.host(of: name), default: Host()].arriving.add(byteCount)
    }
  }

  private func names(_ owners: [Member], _ members: [LayoutMember]) -> [String] {
    members.filter { owners.contains($0.member) }.map(\.name)
  }
}
