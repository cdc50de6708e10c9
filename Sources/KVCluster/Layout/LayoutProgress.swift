import KVCore

/// The progress of a change of the layout, worded for the status.
package struct LayoutProgress: Equatable, Sendable {
  package var text: String
  /// The problem that the administrator must resolve before the change can continue, if any.
  package let problem: Problem?
  /// The estimated time remaining; nil if unknown.
  package var secondsLeft: Int?

  /// `cause` is nil if the change continues without intervention.
  package init(text: String, cause: Problem.Code? = nil) {
    (self.text, problem) = (text, cause.map { Problem($0, text) })
  }

  /// Creates the progress of a change that waits for disks whose hosts respond.
  init(waitingForDisks text: String) {
    (self.text, problem) = (text, Problem(.waitingForHost, text, figures: ["disks": 1]))
  }

  /// Creates the progress of hosts that cannot agree on their first layout.
  package init(founding reason: String, cause: Problem.Code = .changeBlocked) {
    let problem = Problem(cause, reason, figures: ["founding": 1])
    (text, self.problem) = (problem.line, problem)
  }

  package var isWaiting: Bool { problem != nil }
}

extension LayoutPlan {
  /// The progress of the running change, or what a change is waiting for; nil if the layout matches the configuration.
  package var progress: LayoutProgress? {
    guard let known else {
      if ownHeartbeat.desired.names.isEmpty { return nil }
      guard let obstacle = foundingObstacle else {
        return LayoutProgress(text: "the first layout is being decided")
      }
      return LayoutProgress(founding: obstacle.text, cause: obstacle.cause)
    }
    if known.next != nil, let reason = replacedDiskProblem(known) {
      return LayoutProgress(text: reason, cause: .changeBlocked)
    }
    guard let next = known.next else {
      if ownHeartbeat.desired == known.refused {
        return LayoutProgress(text: "the change that [Peers] asks for was called off: edit it", cause: .changeBlocked)
      }
      do throws(Obstacle) {
        return try draft(of: ownHeartbeat.desired, known).choice.hindrance.map {
          LayoutProgress(text: $0, cause: .changeBlocked)
        }
      } catch {
        let isAboutDisks = ownHeartbeat.desired == known.current.desired && allHeartbeats.contains { $0.diskNumber > 0 }
        return LayoutProgress(
          text: (isAboutDisks ? "" : "[Peers] differs from the layout in force: ") + error.text, cause: error.cause)
      }
    }
    let blocked = BlockedMoves(known, allHeartbeats)
    let progress = progress(from: known, to: next, blocked)
    guard let obstacle = obstacleToNewGoal(known), draftOfNewGoal(known, blocked) != nil else { return progress }
    return LayoutProgress(text: "\(progress.text); a change of disks waits: \(obstacle)", cause: progress.problem?.code)
  }

  private func progress(from known: Layout, to next: MemberList, _ blocked: BlockedMoves) -> LayoutProgress {
    if isChangeImpossible(known), let lost = next.members.first(where: { isGivenUp($0, known) }) {
      let advice =
        lost.diskNumber > 0
        ? "mount a new disk on \(lost.host), and run there kvctl disk replace \(lost.name) with its mount point"
        : (known.isReplicated ? "" : "start it with an empty data directory, or ") + "go back (kvctl layout cancel)"
      return LayoutProgress(
        text: "\(lost.name) was given up while values moved to it: \(advice)", cause: .changeBlocked)
    }
    let silent = known.members.filter { member in
      !isGivenUp(member, known) && !allHeartbeats.contains { $0.name == member.name }
    }
    let awaited = Set(silent.filter { known.current.copies == 1 || !isGone($0, known) }.map(\.name))
    let left = Set(silent.map(\.name)).subtracting(awaited)
    let text =
      changeDescription(from: known, to: next)
      + (awaited.isEmpty ? "" : ", waiting for \(Self.abbreviatedList(awaited.sorted()))")
      + (left.isEmpty ? "" : ", without \(Self.abbreviatedList(left.sorted())) for now")
    let full = blocked.blockingMemberNames
    let answering = Set(allHeartbeats.map(\.name))
    if full.isEmpty, !awaited.isEmpty, awaited.allSatisfy({ answering.contains(MemberName.host(of: $0)) }) {
      return LayoutProgress(waitingForDisks: text)
    }
    guard !full.isEmpty else { return LayoutProgress(text: text, cause: awaited.isEmpty ? nil : .waitingForHost) }
    return LayoutProgress(
      text: "\(text); no space: \(Self.abbreviatedList(full)) must get more values, and no other move frees "
        + "space for them: \(freeSpaceAdvice(known))",
      cause: .moveBlocked)
  }

  /// Returns advice for a move that lacks free space. Only remedies that would be accepted and would help are named.
  func freeSpaceAdvice(_ known: Layout) -> String {
    let always = "delete values, grow the file system"
    if (try? AdministratorCommand.cancellingChange(known)) != nil {
      return "\(always), or go back (kvctl layout cancel)"
    }
    return known.current.hasDisks && known.canTakeNewGoal
      ? "\(always), or add a disk" : "delete values, or grow the file system"
  }

  /// Describes the running change and how far it has progressed.
  private func changeDescription(from known: Layout, to next: MemberList) -> String {
    let share = "\(known.movedGroupCount * 100 / known.groups.count) %"
    if isChangeReverted(known) {
      return "taking back the move to \(Self.abbreviatedList(next.hosts.map(\.name))): \(share)"
    }
    guard next.desired.hosts == known.current.desired.hosts, next.rule == known.current.rule else {
      return "moving to \(Self.abbreviatedList(next.hosts.map(\.name))): \(share)"
    }
    let done = "\(known.movedGroupCount) of \(known.groups.count) groups"
    if next.copies != known.current.copies {
      return "going from \(Counted(known.current.copies, "copy", "copies")) of each value to \(next.copies): \(done)"
    }
    if next.hasDisks || known.current.hasDisks {
      let joining = next.storing(notIn: known.current).map(\.name)
      let leaving = known.current.storing(notIn: next).map(\.name).filter { !joining.contains($0) }
      let steps = [("filling", joining), ("moving the values of", leaving)].filter { !$1.isEmpty }.map {
        "\($0) \(Self.abbreviatedList($1))"
      }
      return "\(steps.isEmpty ? "following a change of the disks" : steps.joined(separator: " and ")): \(done)"
    }
    let replaced = next.members.filter { !known.current.members.map(\.disk).contains($0.disk) }.map(\.name)
    return "\(Self.abbreviatedList(replaced)) \(replaced.count == 1 ? "has a new disk" : "have new disks"): "
      + "copies are being made, \(done)"
  }
}
