import KVCore

/// Chooses the disks of the next member list from the hosts' reports.
///
/// A disk joins when its host reports it. It stays until its host reports that it is leaving or has failed for too
/// long; missing heartbeats alone never remove a disk.
struct DiskChoice {
  /// A file system's recorded size is updated only once it has changed by more than one part in this many, because the
  /// size of a ZFS file system changes constantly.
  private static let sizeChangeDivisor = 10

  private let plan: LayoutPlan
  private let desired: DesiredMembers
  private let layout: Layout?
  private var chosen: [HostDisks] = []
  /// The reason why a disk cannot join or leave, if any. Other changes proceed regardless.
  private(set) var hindrance: String?

  /// The chosen disks of each desired host; nil if every host has only its data directory.
  var hosts: [HostDisks]? { chosen.allSatisfy(\.disks.isEmpty) ? nil : chosen }

  /// Makes the choice, or throws the obstacle that prevents it. `layout` is nil before the first layout is decided.
  init(_ plan: LayoutPlan, _ desired: DesiredMembers, _ layout: Layout?) throws(LayoutPlan.Obstacle) {
    (self.plan, self.desired, self.layout) = (plan, desired, layout)
    let isAnyListed = plan.allHeartbeats.contains {
      ($0.diskNumber > 0 || !$0.leavingDiskNumbers.isEmpty) && desired.names.contains($0.host)
    }
    guard layout?.current.hasDisks == true || isAnyListed else { return }
    let present = Dictionary(zip(layout?.current.desired.names ?? [], layout?.current.hostDisks ?? [])) { first, _ in
      first
    }
    for name in desired.names { chosen.append(try updatedDisks(by: name, present[name])) }
    guard storingCount >= desired.copies else {
      throw .init(text: "Replicas=\(desired.copies) needs as many disks, and the hosts have \(storingCount)")
    }
    guard chosen.reduce(0, { $0 + $1.sizes.count }) <= Layout.membersMax else {
      throw .init(text: "hosts and disks together are more than \(Layout.membersMax)")
    }
    guard let layout else { return }
    dropLeaving(layout)
    giveUpOverdue(layout)
    try checkWritable(layout)
    try checkRoomForHosts(layout)
  }

  /// Throws if a majority of the next owners would need a read-only disk, because such a change could never finish.
  private func checkWritable(_ layout: Layout) throws(LayoutPlan.Obstacle) {
    let readOnly = plan.readOnlyDisks(of: layout)
    guard !readOnly.isEmpty, chosen != layout.current.hostDisks || desired != layout.current.desired else { return }
    let staying = layout.current.members.filter { $0.diskNumber > 0 && !isReplaced($0) }
    let names = staying.filter { readOnly.contains($0.member) }.map(\.name)
    let idle = staying.filter { readOnly.contains($0.member) || plan.hello($0.name) == nil }
    guard !names.isEmpty, !idle.areMinority(of: desired.copies, on: chosen) else { return }
    let remedy = Layout.adviceToRemove(disk: names[0])
    throw .init(
      text: hindrance ?? "no change can end while \(LayoutPlan.abbreviatedList(names)) cannot write: \(remedy)")
  }

  /// Throws if removing hosts or adding copies would overfill a disk. Other changes of the hosts add capacity, so they
  /// may begin while disks are full.
  private func checkRoomForHosts(_ layout: Layout) throws(LayoutPlan.Obstacle) {
    let present = layout.current.desired
    // Removing a lost host needs no free space if it held the only copies.
    let isShrinking = desired.names.count < present.names.count && (layout.isReplicated || layout.lost.isEmpty)
    guard isShrinking || desired.copies > present.copies, let reason = spaceShortage(layout) else { return }
    throw .init(text: "\(reason); or put the earlier list back on the hosts", cause: .moveBlocked)
  }

  private var storingCount: Int { chosen.reduce(0) { $0 + $1.storingCount } }

  /// Returns the disks that a host has in the current list (`present`), updated with those that it has reported.
  private mutating func updatedDisks(by name: String, _ present: HostDisks?) throws(LayoutPlan.Obstacle) -> HostDisks {
    guard let hello = plan.hello(name) else {
      guard let present else { throw .init(text: "no answer from \(name)", cause: .waitingForHost) }
      return present
    }
    var host = present ?? HostDisks(dataDirectoryMebibytes: 0)
    if !hello.leavingDiskNumbers.contains(0)
      || layout?.current.members.contains(where: { $0.name == name && $0.storesValues }) == true
    {
      host.dataDirectoryMebibytes = Self.size(of: hello, recorded: host.dataDirectoryMebibytes)
    }
    for number in MemberName.diskNumbers where !hello.leavingDiskNumbers.contains(number) {
      guard let disk = plan.hello(MemberName.of(name, disk: number)) else { continue }
      guard disk.cluster == nil || disk.cluster == layout?.cluster else {
        hindrance = "\(disk.name) belongs to another cluster: unmount it, or empty it"
        continue
      }
      let mebibytes = Self.size(of: disk, recorded: host.disks.first { $0.number == number }?.mebibytes ?? 0)
      host.remove(number)
      host.disks.append(HostDisks.Disk(number: number, id: disk.disk, mebibytes: mebibytes))
    }
    host.disks.sort { $0.number < $1.number }
    guard host.storingCount > 0 else { throw .init(text: "\(name) has no disk yet: kvctl disk list says why") }
    return host
  }

  private static func size(of hello: Hello, recorded: Int) -> Int {
    let reported = hello.space?.mebibytes ?? recorded
    return abs(reported - recorded) * sizeChangeDivisor > recorded ? reported : recorded
  }

  private mutating func dropLeaving(_ layout: Layout) {
    for member in layout.current.members where member.storesValues && !isReplaced(member) {
      let isLost = layout.lost.contains(member.member)
      guard
        isLost && member.diskNumber > 0
          || plan.hello(member.host)?.leavingDiskNumbers.contains(member.diskNumber) == true
      else { continue }
      let hasSources = isLost || plan.hello(member.name) != nil || keepsMajorities(without: member, layout)
      // Removing a lost disk needs no free space if it held the only copies.
      let (before, needsRoom) = (chosen, !isLost || layout.isReplicated)
      guard
        let reason = hasSources ? drop(member) ?? (needsRoom ? spaceShortage(layout) : nil) : Self.tooFewCopiesReason
      else {
        continue
      }
      (chosen, hindrance) = (before, "\(member.name) cannot leave: \(reason)")
    }
  }

  /// Gives up one of the disks that have failed for `DiskGrace=`. Only one is given up at a time, because the others
  /// may recover before its values have moved.
  private mutating func giveUpOverdue(_ layout: Layout) {
    guard layout.current.copies > 1, desired == layout.current.desired, chosen == layout.current.hostDisks else {
      return
    }
    for member in layout.current.members where plan.isOverdue(member) {
      let before = chosen
      let isSafe = keepsMajorities(without: member, layout)
      let reason =
        isSafe
        ? sharedFailureReason(of: member, layout) ?? drop(member) ?? spaceShortage(layout) : Self.tooFewCopiesReason
      hindrance = reason.map { "\(member.name) has failed, and is not given up: \($0)" }
      if reason == nil { return }
      chosen = before
    }
  }

  private static let tooFewCopiesReason = "too few of the disks with its values answer"

  private func isReplaced(_ member: LayoutMember) -> Bool {
    member.diskNumber > 0 && !chosen.contains { $0.disks.contains { $0.id == member.disk } }
  }

  /// Returns whether every value keeps a majority of its copies on responding disks. The other silent disks stay in the
  /// next list, where they may share different slots, so they must be a minority under any placement.
  private func keepsMajorities(without member: LayoutMember, _ layout: Layout) -> Bool {
    let silent = Set(layout.current.members.filter { plan.hello($0.name)?.disk != $0.disk }.map(\.member))
    return layout.current.surelyKeepsMajorities(without: silent.subtracting([member.member]))
      && layout.current.keepsMajorities(without: silent)
  }

  /// Returns a reason to keep the disk if most disks of its host have failed. A shared cause such as a cable is then
  /// more likely than a loss of data.
  private func sharedFailureReason(of member: LayoutMember, _ layout: Layout) -> String? {
    let disks = layout.current.members.filter { $0.storesValues && $0.host == member.host }
    let isCommon = disks.count > 1 && 2 * disks.count { plan.hello($0.name) == nil } > disks.count
    return isCommon ? "most disks of its host have failed" : nil
  }

  /// Removes the disk from `chosen` and returns nil, or returns the reason why it must stay.
  private mutating func drop(_ member: LayoutMember) -> String? {
    guard let host = desired.names.firstIndex(of: member.host) else { return nil }
    guard chosen[host].storingCount > 1 else { return "its host has no other disk" }
    guard storingCount > desired.copies else { return "Replicas=\(desired.copies) needs as many disks" }
    chosen[host].remove(member.diskNumber)
    return nil
  }

  /// Returns a message that names a disk that would be full after the change, or nil. The estimate is based on what the
  /// disks hold now.
  private func spaceShortage(_ layout: Layout) -> String? {
    func loads(_ desiredList: DesiredMembers, _ hosts: [HostDisks]) -> [(name: String, space: DiskSpace, share: Double)]
    {
      let names = zip(desiredList.names, hosts).flatMap { name, host in
        host.numbers.map { MemberName.of(name, disk: $0) }
      }
      return zip(names, desiredList.shares(on: hosts)).compactMap { name, share in
        plan.hello(name)?.space.map { (name, $0, share) }
      }
    }
    guard let before = layout.current.hostDisks else { return nil }
    // Skip replacement disks, which have their predecessor's name but none of its values.
    let now = loads(layout.current.desired, before).filter {
      $0.share > 0 && plan.hello($0.name).flatMap { layout.member(of: $0.disk) } != nil
    }
    let allBytes = now.reduce(0) { $0 + Double($1.space.usedBytes) } / now.reduce(0) { $0 + $1.share }
    let shares = Dictionary(now.map { ($0.name, $0.share) }) { first, _ in first }
    // Exclude the other failed disks too, since their share will later move to the remaining ones.
    var rest = chosen
    for (index, name) in desired.names.enumerated() {
      for number in plan.hello(name)?.overdueDiskNumbers ?? [] where rest[index].storingCount > 1 {
        rest[index].remove(number)
      }
    }
    return loads(desired, rest).first {
      ($0.share - shares[$0.name, default: 0]) * allBytes > Double($0.space.freeBytes)
    }
    .map { "\($0.name) has no free space for its values: delete values, grow the file system, or add a disk" }
  }
}

extension LayoutPlan {
  /// Returns whether the disk's host responds, and reports that the disk has failed for `DiskGrace=`.
  func isOverdue(_ member: LayoutMember) -> Bool {
    member.diskNumber > 0 && hello(member.name) == nil
      && hello(member.host)?.overdueDiskNumbers.contains(member.diskNumber) == true
  }

  /// Returns whether the running change only adds or removes disks, and their hosts have since requested the opposite.
  func isDiskChangeReverted(_ layout: Layout) -> Bool {
    guard let next = layout.next, !layout.removesLostMembers else { return false }
    let (joining, leaving) = (next.storing(notIn: layout.current), layout.current.storing(notIn: next))
    let isLeaving = { (member: LayoutMember) in hello(member.host)?.leavingDiskNumbers.contains(member.diskNumber) }
    return !(joining + leaving).isEmpty && joining.allSatisfy { isLeaving($0) == true }
      && leaving.allSatisfy { isLeaving($0) == false && hello($0.name)?.disk == $0.disk }
  }
}

extension MemberList {
  /// Returns the members that store values in this list but not in `other`.
  func storing(notIn other: MemberList) -> [LayoutMember] {
    let others = Set(other.members.filter(\.storesValues).map(\.disk))
    return members.filter { $0.storesValues && !others.contains($0.disk) }
  }
}
