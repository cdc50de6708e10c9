import KVCore

/// Decides when a running change takes a new goal: immediately for a replacement disk, and, if the change is stuck, to
/// add a new disk or to drop a lost one.
extension LayoutPlan {
  /// Returns the next list, updated with the disks that its hosts have now, if that update must not wait for the change
  /// to end. Otherwise returns nil.
  func newGoal(for layout: Layout, _ blocked: BlockedMoves) -> MemberList? {
    guard obstacleToNewGoal(layout) == nil else { return nil }
    return draftOfNewGoal(layout, blocked).map { list(of: $0, after: layout) }
  }

  /// Returns the reason why the running change cannot take a new goal now, for the status; nil if it can.
  func obstacleToNewGoal(_ layout: Layout) -> String? {
    layout.canTakeNewGoal ? nil : "the running change must go on first"
  }

  func draftOfNewGoal(_ layout: Layout, _ blocked: BlockedMoves) -> Draft? {
    guard let next = layout.next else { return nil }
    let unwanted = Set(isChangeImpossible(layout) ? next.members.filter { isGivenUp($0, layout) }.map(\.disk) : [])
    let wanted = Set(
      waitingDisks(outside: next, layout).filter { isReplacement($0, layout) || !blocked.blockingMemberNames.isEmpty }
        .map(
          \.disk))
    guard !wanted.isEmpty || !unwanted.isEmpty, case let outcome = layout.afterAllMoves,
      replacedDiskProblem(layout) ?? replacedDiskProblem(outcome) == nil,
      let draft = try? checkedDraft(of: next.desired, outcome),
      !wanted.isDisjoint(with: draft.disks) || !unwanted.isSubset(of: draft.disks)
    else { return nil }
    return draft
  }

  /// Returns the groups that are moving to a superseded goal and would wait there for absent owners. A group with last
  /// copies keeps waiting for owners that may return.
  func groupsStalledAtSupersededGoals(_ layout: Layout) -> [Int] {
    guard !layout.superseded.isEmpty else { return [] }
    let absent = Set(absentMembers(of: layout))
    return layout.superseded.flatMap(\.arrivingGroups).sorted().filter { group in
      GroupChange(of: group, layout).requiresForMajority(layout.canRollBack(group) ? absent : layout.lost)
    }
  }

  private func waitingDisks(outside next: MemberList, _ layout: Layout) -> [Hello] {
    let known = Set((next.members + layout.members.filter { isGivenUp($0, layout) }).map(\.disk))
    return hellos(of: next.desired.names).filter { !known.contains($0.disk) && $0.cluster == layout.cluster }
  }

  /// Returns whether the disk replaces a member and must be rebuilt. With one copy there is nothing to rebuild, and
  /// `Layout.substituting` replaces the disk instead.
  private func isReplacement(_ hello: Hello, _ layout: Layout) -> Bool {
    layout.isReplicated && layout.members.contains { $0.name == hello.name && $0.disk != hello.disk }
  }
}
