import KVCore
import KVLinux

@testable import KVCluster

/// Hosts h0, h1, … whose data directories store nothing.
struct DiskFixture {
  static let ballot = Ballot(counter: 9, member: Member(1))

  /// By name. Only those that answer.
  var hellos: [String: Hello] = [:]
  let wish: DesiredMembers

  /// `sizes` has those of each host's disks.
  init(_ sizes: [[Int]], copies: Int, rule: PlacementRule = .rendezvous, zones: [String]? = nil) {
    wish = DesiredMembers(
      hosts: sizes.indices.map { DesiredHost(name: "h\($0)", zone: zones?[$0]) }, copies: copies, rule: rule)
    for (host, sizes) in sizes.enumerated() {
      for (number, size) in ([1] + sizes).enumerated() { mount(number, on: host, mebibytes: size) }
      hellos["h\(host)"]?.leavingDiskNumbers = [0]
    }
  }

  mutating func mount(_ number: Int, on host: Int, mebibytes: Int) {
    let name = MemberName.of("h\(host)", disk: number)
    hellos[name] = Hello(
      name: name, disk: DiskID(high: UInt64(host + 1), low: UInt64(number)), desired: wish, valueCount: 0)
    hellos[name]?.space = DiskSpace(mebibytes: mebibytes)
  }

  /// These disks have not answered for `DiskGrace=`.
  mutating func fail(_ names: [String]) {
    for name in names {
      hellos[name] = nil
      hellos[MemberName.host(of: name)]?.overdueDiskNumbers.insert(MemberName.disk(of: name))
    }
  }

  mutating func makeReadOnly(_ names: [String]) {
    for name in names {
      hellos[name]?.isUnwritable = true
      hellos[name]?.progress = .unrecorded
    }
  }

  /// That of h0.
  func plan(_ layout: Layout? = nil) -> LayoutPlan {
    let all = hellos.values.sorted { $0.name < $1.name }
    return LayoutPlan(known: layout, ownHeartbeat: all[0], heartbeats: Array(all[1...]), digest: MD5.digest)
  }

  /// The first layout, with weights by size alone: correcting them takes seconds without optimization.
  var roughLayout: Layout {
    get throws {
      let hosts = try DiskChoice(plan(), wish, nil).hosts ?? []
      let directories = MemberList(
        wish, numbers: hosts.indices.map { Member(UInt16(100 * $0 + 1)) },
        disks: wish.names.compactMap { hellos[$0]?.disk }, digest: MD5.digest)
      let members = zip(directories.members, hosts).flatMap { first, host in
        zip(host.numbers, host.sizes).map { number, mebibytes in
          var size = LayoutMember.Size(mebibytes: mebibytes)
          size.weight = max(mebibytes, 1)
          return first.sibling(
            number, member: Member(first.member.number + UInt16(number)),
            disk: DiskID(high: first.disk.high, low: UInt64(number)), size)
        }
      }
      return Layout(first: MemberList(members, copies: wish.copies, rule: wish.rule), proposal: .none)
    }
  }
}

extension MemberList {
  /// The owners' names of every so many slots.
  func ownerNames(every step: Int) -> [[String]] {
    let names = Dictionary(uniqueKeysWithValues: members.map { ($0.member, $0.name) })
    return stride(from: 0, to: Slot.count, by: step).map { owners(of: Slot(number: $0)).compactMap { names[$0] } }
  }
}
