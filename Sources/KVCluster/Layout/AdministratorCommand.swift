import KVCore

/// An administrator's command about the layout, for decisions that the configuration files cannot express.
package enum AdministratorCommand: Hashable, Sendable {
  /// Reverse the change to these desired members, and do not begin it again.
  case callOff(DesiredMembers)
  /// Give up these members permanently.
  case giveUp(Set<Member>)

  /// The reason why a command is refused.
  package struct Refusal: Error, Equatable, CustomStringConvertible {
    package let description: String

    /// Whether the command is refused as unnecessary, because the other members can continue without those to be given
    /// up.
    package fileprivate(set) var isUnnecessary = false

    package init(_ description: String) { self.description = description }
  }

  /// Returns the command that cancels the running change, or throws if it cannot be cancelled.
  package static func cancellingChange(_ layout: Layout) throws(Refusal) -> AdministratorCommand {
    guard let next = layout.next else { throw Refusal("no change is under way") }
    // A reversal may itself be reversed if it leads to a member that was given up, since no values can move there.
    guard layout.current.desired != layout.refused || layout.targetsLostMember else {
      throw Refusal("the change is being gone back on already")
    }
    guard !layout.removesLostMembers else {
      throw Refusal("a host was given up that the list has to which this would go back")
    }
    guard next.desired != layout.current.desired else {
      let hint =
        layout.lists.contains(where: \.hasDisks) ? "; kvctl disk add and kvctl disk remove undo each other" : ""
      throw Refusal("a disk that is replaced cannot be called off\(hint)")
    }
    return .callOff(next.desired)
  }

  /// Returns the command that gives up the named hosts or disks. Their data is lost, so the command is refused for any
  /// that has sent a heartbeat recently.
  ///
  /// `isRestored` is true if this host was restored from a backup and has no vote. Its copies then do not count as
  /// surviving.
  package static func givingUp(
    _ names: [String], of layout: Layout, heard: [Hello], own: Hello, isRestored: Bool = false
  ) throws(Refusal) -> AdministratorCommand {
    var lost: Set<Member> = []
    for name in names {
      let disks = layout.members(meantBy: name, answering: ([own] + heard).map(\.name))
      guard !disks.isEmpty else { throw Refusal("\(name) is not in the layout") }
      let silent = disks.filter { disk in
        own.disk != disk.disk && !heard.contains { $0.disk == disk.disk && !$0.isReadOnly }
      }
      guard !silent.isEmpty else {
        let wait = "try again \(LayoutReport.recentHeartbeatSeconds) seconds after it has gone out of service"
        throw Refusal("\(name) has been heard of lately: \(MemberName.disk(of: name) > 0 ? wait : "stop it first")")
      }
      lost.formUnion(silent.map(\.member))
    }
    let gone = layout.lost.union(lost)
    guard layout.lists.allSatisfy({ list in list.members.contains { $0.storesValues && !gone.contains($0.member) } })
    else {
      throw Refusal("no host would be left to store values")
    }
    // Refuse if it is not necessary, because giving up members can lose writes that some of the remaining owners have
    // missed.
    guard isRestored || !layout.canContinueWithout(gone) else {
      var refusal = Refusal(layout.adviceAgainstLoss(of: gone, reported: ([own] + heard).map(\.disk)))
      refusal.isUnnecessary = true
      throw refusal
    }
    return .giveUp(lost)
  }

  /// Returns the layout that carries out the command; nil if it has already been carried out or no longer applies.
  package func nextLayout(_ layout: Layout, _ ballot: Ballot, rules: LayoutRules = .all) -> Layout? {
    switch self {
    case .callOff(let desired):
      layout.next?.desired == desired ? layout.reversing(refusing: desired, proposal: ballot) : nil
    case .giveUp(let members):
      layoutGivingUp(members.intersection(layout.members.map(\.member)).subtracting(layout.lost), layout, ballot, rules)
    }
  }

  private func layoutGivingUp(_ members: Set<Member>, _ layout: Layout, _ ballot: Ballot, _ rules: LayoutRules)
    -> Layout?
  {
    members.isEmpty ? nil : layout.givingUp(members, proposal: ballot, rules: rules)
  }

  /// The members whose votes the round for this command does not wait for.
  package var lost: Set<Member> {
    switch self {
    case .callOff: []
    case .giveUp(let members): members
    }
  }
}

extension Layout {
  /// Returns the members that are given up with `name`. A host's name includes its disks only if the host is not in
  /// `answering`, because the disks of a running host may merely be unmounted.
  package func members(meantBy name: String, answering: [String]) -> [LayoutMember] {
    let isWholeHost = !answering.contains(name)
    return members.filter { $0.name == name || isWholeHost && $0.host == name }
  }
}

/// Advice for the administrator.
extension Layout {
  /// Returns the command line that gives up all members that have not reported, or nil if the others can continue
  /// without them. Giving up only some of them would be refused.
  package func forceCommand(reported: [DiskID]) -> String? {
    let absent = members.filter { !lost.contains($0.member) && !reported.contains($0.disk) }
    guard !absent.isEmpty, !canContinueWithout(lost.union(absent.map(\.member))) else { return nil }
    return Self.forceCommand(givingUp: absent.map(\.name))
  }

  package static func forceCommand(givingUp names: [String]) -> String {
    "kvctl layout force" + Set(names).sorted().map { " --accept-loss \($0)" }.joined()
  }

  /// Returns advice on how to remove a disk: the command, and the host on which to run it.
  static func adviceToRemove(disk name: String) -> String {
    "on \(MemberName.host(of: name)), run kvctl disk remove \(name)"
  }

  /// Returns advice on what to do instead of giving up members that the cluster can survive without.
  package func adviceAgainstLoss(of gone: Set<Member>, reported: [DiskID]) -> String {
    if let command = forceCommand(reported: reported) {
      return "others are missing too: bring them back, or give up all together (\(command))"
    }
    let named = members.filter { gone.contains($0.member) && !lost.contains($0.member) }
    let removals = named.map { Self.adviceToRemove(disk: $0.name) }
    return "most copies of each value are left, so nothing need be given up: "
      + (!named.isEmpty && named.allSatisfy { $0.diskNumber > 0 }
        ? "replace the disk, or do without it: " + removals.joined(separator: "; ")
        : "take the host out of [Peers], or start it with an empty data directory")
  }
}
