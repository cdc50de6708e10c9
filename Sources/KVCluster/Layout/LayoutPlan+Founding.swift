import KVCore

/// Plans the first layout, or reports what prevents it.
extension LayoutPlan {
  /// Returns the first member list if this host is the one to propose it and there is no obstacle. Reuses `earlier` if
  /// that is still correct, because weighing a thousand disks takes longer than a round may last.
  package func foundingMemberList(reusing earlier: MemberList? = nil) -> MemberList? {
    guard known == nil, ownHeartbeat.desired.names.first == ownHeartbeat.name, foundingObstacle == nil else {
      return nil
    }
    let hellos = ownHeartbeat.desired.names.compactMap(hello)
    // If a single host has stored values that the list assigns to others, it founds the cluster alone, and the values
    // move from there.
    let holders = hellos.filter { $0.valueCount != 0 }
    if holders.isEmpty {
      guard let draft = try? foundingDraft() else { return nil }
      return earlier.map(draft.describes) == true ? earlier : list(of: draft, after: nil)
    }
    let founders = holders.count == 1 && holders[0].misplacedValueCount > 0 ? holders : hellos
    // Use ranges and one copy, which is how values were stored before there was a layout. The rest of the configuration
    // becomes the first change.
    return MemberList(
      founders.enumerated().map { index, hello in
        LayoutMember(member: Member(UInt16(index + 1)), name: hello.name, disk: hello.disk)
      }, copies: 1)
  }

  /// Returns the draft of the first list for hosts that have no values.
  private func foundingDraft() throws(Obstacle) -> Draft {
    let draft = Draft(
      desired: ownHeartbeat.desired, directories: ownHeartbeat.desired.names.compactMap(hello).map(\.disk),
      choice: try DiskChoice(self, ownHeartbeat.desired, nil))
    try checkDuplicateDisks(draft)
    return draft
  }

  /// The disks that must agree to the first layout.
  package var foundingHosts: [Hello] { hellos(of: ownHeartbeat.desired.names) }

  /// The reason why the first layout cannot be decided yet, if any. All listed hosts must respond and have the same
  /// list, because a host that appears to be new may be the one that has the values.
  var foundingObstacle: Obstacle? {
    guard ownHeartbeat.desired.names.contains(ownHeartbeat.name) else {
      return Obstacle(text: "\(ownHeartbeat.name) is not in its own list")
    }
    // An unlisted host may be the last member of a cluster whose listed hosts have all lost their disks.
    if let member = allHeartbeats.first(where: { $0.cluster != nil && !ownHeartbeat.desired.names.contains($0.host) }) {
      return Obstacle(text: "\(member.name), which is not listed, has hosts of this list in its cluster")
    }
    let missing = ownHeartbeat.desired.names.filter { hello($0) == nil }
    if !missing.isEmpty {
      return Obstacle(text: "no answer from \(Self.abbreviatedList(missing))", cause: .waitingForHost)
    }
    let hellos = ownHeartbeat.desired.names.compactMap(hello)
    if let member = foundingHosts.first(where: { $0.cluster != nil }) {
      return Obstacle(text: "\(member.name) belongs to a cluster already")
    }
    let others = hellos.filter { $0.desired != ownHeartbeat.desired }.map(\.name)
    if !others.isEmpty {
      return Obstacle(
        text: "\(Self.abbreviatedList(others)) \(others.count == 1 ? "lists" : "list") other hosts",
        cause: .waitingForLists)
    }
    if let twin = duplicateDiskProblem(hellos) { return Obstacle(text: twin) }
    let counting = hellos.filter { $0.valueCount == nil }.map(\.name)
    guard counting.isEmpty else { return Obstacle(text: "\(Self.abbreviatedList(counting)) still counting values") }
    do throws(Obstacle) { if hellos.allSatisfy({ $0.valueCount == 0 }) { _ = try foundingDraft() } } catch {
      return error
    }
    return nil
  }

  /// Returns an error message if two hosts report the same disk id, which means that a data directory was copied.
  func duplicateDiskProblem(_ hellos: [Hello]) -> String? {
    var owners: [DiskID: String] = [:]
    for hello in hellos {
      if let other = owners.updateValue(hello.name, forKey: hello.disk) {
        return "\(other) and \(hello.name) have copies of one data directory"
      }
    }
    return nil
  }
}
