import KVCore

/// The first layout, and what stands against it.
extension LayoutPlan {
  /// The first list, where it is this host's turn to propose it and nothing stands against it.
  /// Returns the earlier list if that is still right: to weigh a thousand disks takes longer than a round may.
  package func founding(reusing earlier: MemberList? = nil) -> MemberList? {
    guard known == nil, own.wish.names.first == own.name, foundingObstacle == nil else { return nil }
    let hellos = own.wish.names.compactMap(hello)
    // Values that were stored on one host before it had others are in its charge, and move from there.
    let holders = hellos.filter { $0.valueCount != 0 }
    if holders.isEmpty {
      guard let draft = try? foundingDraft() else { return nil }
      return earlier.map(draft.describes) == true ? earlier : list(of: draft, after: nil)
    }
    let founders = holders.count == 1 && holders[0].strandedCount > 0 ? holders : hellos
    // By ranges and once, as values were stored before there was a layout; what else is wished is the first change.
    return MemberList(
      founders.enumerated().map { index, hello in
        LayoutMember(member: Member(UInt16(index + 1)), name: hello.name, disk: hello.disk)
      }, copies: 1)
  }

  /// The first list of hosts without values.
  private func foundingDraft() throws(Obstacle) -> Draft {
    let draft = Draft(
      wish: own.wish, directories: own.wish.names.compactMap(hello).map(\.disk),
      choice: try DiskChoice(self, own.wish, nil))
    try checkTwins(draft)
    return draft
  }

  /// Who must agree to the first layout.
  package var foundingHosts: [Hello] { hellos(of: own.wish.names) }

  /// What keeps the hosts from their first layout, in words. All that are listed must be there and of one mind: a host
  /// that only looks as if it were new may be the one that has the values.
  var foundingObstacle: Obstacle? {
    guard own.wish.names.contains(own.name) else { return Obstacle(text: "\(own.name) is not in its own list") }
    // All that are listed may have lost their disks.
    if let member = all.first(where: { $0.cluster != nil && !own.wish.names.contains($0.host) }) {
      return Obstacle(text: "\(member.name), which is not listed, has hosts of this list in its cluster")
    }
    let missing = own.wish.names.filter { hello($0) == nil }
    if !missing.isEmpty { return Obstacle(text: "no answer from \(Self.listing(missing))", cause: .waitingForHost) }
    let hellos = own.wish.names.compactMap(hello)
    if let member = foundingHosts.first(where: { $0.cluster != nil }) {
      return Obstacle(text: "\(member.name) belongs to a cluster already")
    }
    let others = hellos.filter { $0.wish != own.wish }.map(\.name)
    if !others.isEmpty {
      return Obstacle(
        text: "\(Self.listing(others)) \(others.count == 1 ? "lists" : "list") other hosts", cause: .waitingForLists)
    }
    if let twin = twins(hellos) { return Obstacle(text: twin) }
    let counting = hellos.filter { $0.valueCount == nil }.map(\.name)
    guard counting.isEmpty else { return Obstacle(text: "\(Self.listing(counting)) still counting values") }
    do throws(Obstacle) { if hellos.allSatisfy({ $0.valueCount == 0 }) { _ = try foundingDraft() } } catch {
      return error
    }
    return nil
  }

  /// Two hosts with one disk's id have the copy of one data directory.
  func twins(_ hellos: [Hello]) -> String? {
    var owners: [DiskID: String] = [:]
    for hello in hellos {
      if let other = owners.updateValue(hello.name, forKey: hello.disk) {
        return "\(other) and \(hello.name) have copies of one data directory"
      }
    }
    return nil
  }
}
