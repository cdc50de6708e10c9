import KVCore

/// Derives the next member list from the hosts' configurations, or reports why that is not possible.
extension LayoutPlan {
  /// The reason why a desired change of the layout cannot begin.
  struct Obstacle: Error {
    let text: String
    var cause = Problem.Code.changeBlocked
  }

  /// The distinct member lists that the hosts' configurations ask for, the most common first.
  var desiredLists: [DesiredMembers] {
    Dictionary(grouping: allHeartbeats.filter { $0.diskNumber == 0 }.map(\.desired)) { $0 }.values.sorted {
      $0.count > $1.count
    }
    .compactMap(\.first)
  }

  /// The hosts and disks of a prospective member list. A draft is much cheaper than the list itself, which needs fitted
  /// weights.
  struct Draft {
    let desired: DesiredMembers
    /// The data directory of each host.
    let directories: [DiskID]
    let choice: DiskChoice

    var disks: [DiskID] { directories + (choice.hosts ?? []).flatMap(\.disks).map(\.id) }

    func describes(_ list: MemberList) -> Bool {
      desired == list.desired && directories == list.hosts.map(\.disk) && choice.hosts == list.hostDisks
    }
  }

  /// Returns the draft for a desired member list. Throws unless a majority of the current members, and of the desired
  /// hosts, is configured with that list.
  func draft(of desired: DesiredMembers, _ layout: Layout) throws(Obstacle) -> Draft {
    if let reason = replacedDiskProblem(layout) { throw Obstacle(text: reason) }
    let hosts = layout.current.hosts
    let lost = hosts.first { member in
      isGivenUp(member, layout) && desired.names.contains(member.name)
        && !(layout.isReplicated && hello(member.name).map { $0.disk != member.disk } ?? false)
    }
    if let lost { throw Obstacle(text: Self.givenUpMessage(lost.name)) }
    if desired == layout.current.desired {
      let draft = try draftOfPresentHosts(layout)
      if draft.describes(layout.current) { return draft }
    }
    try checkQuorumResponds(layout)
    let wishing = Set(allHeartbeats.filter { $0.desired == desired }.map(\.disk))
    guard layout.current.isMajority(wishing, without: layout.lost) else {
      throw Obstacle(
        text: "most of \(Self.abbreviatedList(hosts.map(\.name))) must list the same hosts", cause: .waitingForLists)
    }
    let draft = try checkedDraft(of: desired, layout)
    guard View.isMajority(wishing, of: try dataDirectoryIDs(of: desired, layout)) else {
      throw Obstacle(
        text: "most of \(Self.abbreviatedList(desired.names)) must list the same hosts", cause: .waitingForLists)
    }
    return draft
  }

  /// Returns the draft for a desired member list, regardless of how many hosts are configured with it.
  func checkedDraft(of desired: DesiredMembers, _ layout: Layout) throws(Obstacle) -> Draft {
    let directories = try dataDirectoryIDs(of: desired, layout)
    let draft: Draft
    do throws(Obstacle) {
      draft = Draft(desired: desired, directories: directories, choice: try DiskChoice(self, desired, layout))
    } catch {
      // A change that waits for free space must not delay the rebuild of a disk.
      guard error.cause == .moveBlocked, !layout.current.hosts.contains(where: { isGivenUp($0, layout) }),
        let present = try? draftOfPresentHosts(layout), !present.describes(layout.current)
      else { throw error }
      draft = present
    }
    try checkDuplicateDisks(draft)
    guard draft.disks.count <= Int(UInt16.max - layout.lastMember.number) else {
      throw Obstacle(text: "no numbers are left for new disks")
    }
    return draft
  }

  /// Returns the draft for the current hosts with the disks that they report now. A host that returns with another disk
  /// is a change in itself.
  private func draftOfPresentHosts(_ layout: Layout) throws(Obstacle) -> Draft {
    let list = layout.current
    return Draft(
      desired: list.desired, directories: list.hosts.map { hello($0.name)?.disk ?? $0.disk },
      choice: try DiskChoice(self, list.desired, layout))
  }

  /// Throws if the responding disks are not a quorum for a layout. A host may respond and still have no vote, if most
  /// of its members are gone.
  private func checkQuorumResponds(_ layout: Layout) throws(Obstacle) {
    let answering = Set(allHeartbeats.filter { !$0.isReadOnly }.map(\.disk))
    guard layout.current.hasDisks, !layout.isQuorum(answering) else { return }
    let gone = layout.members.filter { !answering.contains($0.disk) && !isGivenUp($0, layout) }
    throw Obstacle(
      text:
        "no change can be decided without the earlier \(Self.abbreviatedList(gone.map(\.name))): bring them back, or give up "
        + "what was on them (\(Layout.forceCommand(givingUp: gone.map(\.name))))"
        + (allHeartbeats.contains(where: \.isReadOnly) ? "; a read-only disk must be mounted for writing" : ""))
  }

  func checkDuplicateDisks(_ draft: Draft) throws(Obstacle) {
    guard Set(draft.disks).count < draft.disks.count else { return }
    throw Obstacle(text: duplicateDiskProblem(hellos(of: draft.desired.names)) ?? "two hosts have one disk")
  }

  private func dataDirectoryIDs(of desired: DesiredMembers, _ layout: Layout) throws(Obstacle) -> [DiskID] {
    try desired.names.map { name throws(Obstacle) in try disk(of: name, layout) }
  }

  /// Returns the id of a desired host's data directory.
  private func disk(of name: String, _ layout: Layout) throws(Obstacle) -> DiskID {
    let member = layout.current.members.first { $0.name == name }
    guard let disk = hello(name)?.disk ?? member?.disk else {
      throw Obstacle(text: "no answer from \(name)", cause: .waitingForHost)
    }
    if let cluster = hello(name)?.cluster, cluster != layout.cluster {
      throw Obstacle(text: "\(name) belongs to another cluster")
    }
    return disk
  }

  private static func givenUpMessage(_ name: String) -> String {
    "\(name) was given up: take it out of [Peers], or start it with an empty data directory"
  }

  func isGivenUp(_ member: LayoutMember, _ layout: Layout) -> Bool { layout.lost.contains(member.member) }

  /// Returns an error message if values have a single copy and a member reports a different disk than the layout names,
  /// since its values are then missing. Otherwise returns nil.
  func replacedDiskProblem(_ layout: Layout) -> String? {
    for member in layout.current.members where member.storesValues && !isGivenUp(member, layout) {
      guard let hello = hello(member.name), hello.disk != member.disk, layout.current.copies == 1 else { continue }
      return "\(member.name) has another disk than before; mount that, or give up what was on it "
        + "(kvctl layout force --accept-loss \(member.name))"
    }
    return nil
  }

  /// Builds the member list for a draft. Known disks keep their member numbers, and each new disk gets the next unused
  /// number.
  func list(of draft: Draft, after layout: Layout?) -> MemberList {
    var last = layout?.lastMember.number ?? 0
    func number(_ disk: DiskID) -> Member {
      if let number = layout?.member(of: disk) { return number }
      last += 1
      return Member(last)
    }
    let list = MemberList(
      draft.desired, numbers: draft.directories.map(number), disks: draft.directories, weighing: draft.choice.hosts,
      digest: digest)
    return draft.choice.hosts.map { list.adding($0, copies: draft.desired.copies, number: number) } ?? list
  }
}
