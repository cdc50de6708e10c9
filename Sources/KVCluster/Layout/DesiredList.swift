import KVCore

/// The member list that follows from what the hosts' files ask for, or why there is none.
extension LayoutPlan {
  /// Why something that is wished does not happen.
  struct Obstacle: Error {
    let text: String
    var cause = Problem.Code.changeBlocked
  }

  /// What is wished, the wish of most first.
  var wishes: [DesiredMembers] {
    Dictionary(grouping: all.map(\.wish)) { $0 }.values.sorted { $0.count > $1.count }.compactMap(\.first)
  }

  /// The list of a wish, if a majority of the members, and of the hosts that it names, have it.
  func list(of wish: DesiredMembers, _ layout: Layout) -> Result<MemberList, Obstacle> {
    if let reason = replaced(layout) { return .failure(Obstacle(text: reason)) }
    let members = layout.current.members
    let lost = members.first { member in
      isGivenUp(member, layout) && wish.names.contains(member.name)
        && !(layout.hasCopies && hello(member.name).map { $0.disk != member.disk } ?? false)
    }
    if let lost {
      return .failure(Obstacle(text: Self.givenUp(lost.name)))
    }
    // A host that has come back with another disk is a change of its own.
    let isComplete = members.allSatisfy { member in hello(member.name).map { $0.disk == member.disk } ?? true }
    if isComplete, wish == layout.current.wish { return .success(layout.current) }
    let wishing = Set(all.filter { $0.wish == wish }.map(\.disk))
    guard layout.current.isMajority(wishing, without: layout.lost) else {
      return .failure(
        Obstacle(text: "most of \(Self.listing(members.map(\.name))) must list the same hosts", cause: .waitingForLists)
      )
    }
    var disks: [DiskID] = []
    for name in wish.names {
      switch disk(of: name, layout) {
      case .success(let disk): disks.append(disk)
      case .failure(let obstacle): return .failure(obstacle)
      }
    }
    guard Set(disks).count == disks.count else {
      return .failure(Obstacle(text: twins(wish.names.compactMap(hello)) ?? "two hosts have one disk"))
    }
    guard disks.count <= Int(UInt16.max - layout.lastMember.number) else {
      return .failure(Obstacle(text: "no numbers are left for new disks"))
    }
    guard View.isMajority(wishing, of: disks) else {
      return .failure(
        Obstacle(text: "most of \(Self.listing(wish.names)) must list the same hosts", cause: .waitingForLists))
    }
    return .success(list(of: wish, on: disks, layout))
  }

  /// Which disk a wished host has.
  private func disk(of name: String, _ layout: Layout) -> Result<DiskID, Obstacle> {
    let member = layout.current.members.first { $0.name == name }
    guard let disk = hello(name)?.disk ?? member?.disk else {
      return .failure(Obstacle(text: "no answer from \(name)", cause: .waitingForHost))
    }
    if let cluster = hello(name)?.cluster, cluster != layout.cluster {
      return .failure(Obstacle(text: "\(name) belongs to another cluster"))
    }
    return .success(disk)
  }

  private static func givenUp(_ name: String) -> String {
    "\(name) was given up: take it out of [Peers], or start it with an empty data directory"
  }

  func isGivenUp(_ member: LayoutMember, _ layout: Layout) -> Bool { layout.lost.contains(member.member) }

  /// A host whose disk is another than before. With one copy, what it held is gone.
  func replaced(_ layout: Layout) -> String? {
    for member in layout.current.members where !isGivenUp(member, layout) {
      guard let hello = hello(member.name), hello.disk != member.disk, layout.current.copies == 1 else { continue }
      return "\(member.name) has another disk than before; mount that, or give up what was on it "
        + "(kvctl layout force --accept-loss \(member.name))"
    }
    return nil
  }

  /// Each disk keeps its number; a new one gets the next.
  private func list(of wish: DesiredMembers, on disks: [DiskID], _ layout: Layout) -> MemberList {
    var last = layout.lastMember.number
    let numbers = disks.map { disk in
      if let number = layout.member(of: disk) { return number }
      last += 1
      return Member(last)
    }
    return MemberList(wish, numbers: numbers, disks: disks, digest: digest)
  }
}
