import KVCluster
import KVCore

/// The status that each node of a cluster reported, and the problems and inconsistencies derived from them.
struct ClusterReport: Equatable, Sendable {
  /// A node and its response to the status request.
  struct Entry: Equatable, Sendable {
    /// A node's status, or the reason why it is unavailable.
    enum Answer: Equatable, Sendable {
      case up(NodeStatus)
      /// The node did not respond, or is running but refused to report its status. `reason` explains this in a
      /// sentence.
      case down(reason: String, code: Problem.Code = .hostDown, cause: CommandError.Cause? = nil)
    }

    let endpoint: Endpoint
    let answer: Answer

    var status: NodeStatus? { if case .up(let status) = answer { status } else { nil } }

    /// The node's configured name or, failing that, the name that it reports or its address.
    var name: String { endpoint.name ?? status?.node ?? "\(endpoint.address)" }

    /// The reason why the node refused to report its status to this client. Nil if it reported its status or did not
    /// respond.
    var refusal: String? { if case .down(let reason, .statusDenied, _) = answer { reason } else { nil } }

    var problems: [Problem] {
      if case .down(let reason, .certificate, _) = answer {
        return [Problem(.certificate, reason, severity: .critical, host: name)]
      }
      if case .down(_, let code, _) = answer { return [Problem(code, refusal ?? "", host: name)] }
      var problems = status?.problems ?? []
      for index in problems.indices { problems[index].host = name }
      return problems
    }
  }

  /// One entry for each node, in the order of the peer list.
  let entries: [Entry]
  /// What the followers say about differences from the first site, as far as the access key may list their rules.
  var followerRemarks: [String] = []
  /// The fingerprint of the peer list in kvctl's configuration, if there is one.
  let fingerprint: String?
  /// The layout, as one of the hosts reported it.
  var layout: LayoutReport?
  /// The problem for a command that was interrupted on the host where kvctl runs.
  var unfinishedCommand: Problem?
  /// If the machine where kvctl runs no longer has its listed address, its entry with an address that it does have.
  var movedOwnHost: Peer?
  /// Whether this user was refused only because root's access key is not readable.
  var needsRoot = false

  /// The problems, prepared for display to the user.
  var alarms: [Alarm] {
    let problems =
      [unfinishedCommand].compactMap(\.self) + entries.flatMap(\.problems).map(addingLocalCause) + disagreements
    return Alarm.all(problems, entries.compactMap(\.status), availability)
  }

  /// Adds information about the cause of a host's problem that only the local machine has.
  private func addingLocalCause(_ problem: Problem) -> Problem {
    if needsRoot, problem.code == .statusDenied {
      return Problem(.statusDenied, problem.reason, figures: ["needs_root": 1], host: problem.host)
    }
    guard problem.code == .hostDown, let moved = movedOwnHost, moved.name == problem.host else { return problem }
    return Problem(.hostDown, host: moved.name, targets: [ClusterList.line(moved)])
  }

  /// The problems for scripts, one sentence each. Empty if the cluster is healthy.
  var problems: [String] {
    downNodes + unhealthyNodes + attentionMessages(isOnlyNoted: false)
      + disagreements.filter { !Self.isInformational($0) }.map(\.line)
  }

  /// The messages that do not affect the exit status. Scripts rely on status 0 while a disk is only nearly full, or a
  /// host is slow.
  var notes: [String] {
    let warnings = entries.flatMap { entry in
      entry.problems.filter {
        $0.code == .diskNearlyFull || $0.isAboutSpeed || $0.code == .fileSystemUnfit && !$0.appearsInAttentionField
      }
      .map {
        "\($0.subject ?? entry.name) \($0.wording.singularPhrase)"
          + ($0.code == .diskNearlyFull ? "" : ": \($0.detail)")
      }
    }
    return attentionMessages(isOnlyNoted: true) + warnings + disagreements.filter(Self.isInformational).map(\.line)
      + [unfinishedCommand.map { "\($0.host ?? ""): \($0.line)" }].compactMap(\.self)
  }

  /// Returns whether `problem` is only a note, which does not affect the exit status. An application that nearly fills
  /// its quota must not make the administrator's scripts fail.
  private static func isInformational(_ problem: Problem) -> Bool {
    problem.severity == .note || problem.code == .prefixNearlyFull
  }

  /// The availability of the slots, given which hosts and disks respond. Nil if the layout is unknown.
  private var availability: Availability? {
    guard let layout = layout?.layout else { return nil }
    var (answering, writable) = (Set(layout.members.map(\.member)), Set(layout.members.map(\.member)))
    for entry in entries where entry.refusal == nil {
      let stores = entry.status?.stores ?? []
      for member in layout.members where member.storesValues && member.host == entry.name {
        let store = stores.first { MemberName.disk(of: $0.name) == member.diskNumber }
        if store == nil { answering.remove(member.member) }
        if store?.takesValues != true { writable.remove(member.member) }
      }
    }
    var slots = Availability()
    if writable.count < layout.members.count {
      slots.count(0..<Slot.count, of: layout, answering: answering, writable: writable)
    }
    return slots
  }

  /// The free space for values, as limited by the host whose disk will fill first. Nil if no host reports it.
  var freeBytesForValues: Int? { entries.compactMap { $0.status?.remainingCapacityBytes }.min().map { max($0, 0) } }

  /// The free space for values, as a sentence for the user.
  var freeSpaceText: String? {
    let rooms = entries.compactMap { entry in entry.status?.remainingCapacityBytes.map { (name: entry.name, bytes: $0) }
    }
    guard let least = rooms.min(by: { $0.bytes < $1.bytes }) else { return nil }
    let limit =
      rooms.count > 1
      ? ", until \(layout?.layout?.current.hasDisks == true ? "a" : "the") disk of \(least.name) is full" : ""
    return "Free space for \(Quantity.bytes(max(least.bytes, 0))) of values\(limit)"
  }

  /// The hosts that answer with the same list of hosts as the configuration has.
  var joinedHosts: Set<String> {
    Set(entries.filter { $0.status != nil && $0.status?.fingerprint == fingerprint }.map(\.name))
  }

  /// Whether every node answered.
  var allNodesResponded: Bool { downNodes.isEmpty }

  /// The nodes' messages about the progress of a layout change, without duplicates. Messages that need the operator's
  /// attention are reported as problems instead.
  var progress: [String] {
    let lines = entries.compactMap { entry in
      entry.status?.progress.flatMap { entry.status?.attention?.contains($0) == true ? nil : $0 }
    }
    return Array(Set(blockedMove == nil ? lines : lines.map(Self.withoutEstimate))).sorted()
  }

  /// The host that cannot move values and the reason, or nil if there is none. The other hosts are unaware of this, and
  /// still estimate the remaining time.
  var blockedMove: String? {
    for entry in entries {
      if let move = entry.problems.first(where: { $0.code == .moveBlocked }) { return "\(entry.name): \(move.line)" }
    }
    return nil
  }

  private static func withoutEstimate(_ line: String) -> String {
    guard line.hasSuffix(" left"), let comma = line.lastIndex(of: ",") else { return line }
    return String(line[..<comma])
  }

  /// The progress of repair, with one line for each node that has work to do.
  var repairs: [String] {
    entries.compactMap { entry in entry.status?.repair.map { "\(entry.name): \($0)" } }
  }

  var downNodes: [String] {
    entries.compactMap { entry in
      guard case .down(let reason, let code, _) = entry.answer else { return nil }
      return code == .statusDenied && !reason.contains(entry.name) ? "\(entry.name): \(reason)" : reason
    }
  }

  private var unhealthyNodes: [String] {
    entries.compactMap { entry in
      guard let status = entry.status, !status.isHealthy else { return nil }
      return "\(entry.name) is not healthy: \(status.health)"
    }
  }

  private func attentionMessages(isOnlyNoted: Bool) -> [String] {
    entries.compactMap { entry in
      guard let attention = entry.status?.problems.attention, attention.isOnlyNoted == isOnlyNoted else { return nil }
      return "\(entry.name): \(attention.text)"
    }
  }

  private var disagreements: [Problem] {
    let hosts = entries.compactMap { entry in entry.status.map { (name: entry.name, status: $0) } }
    return nameMismatchMessages.map { Problem(.wrongName, $0) }
      + Problem.clusterWideProblems(of: hosts, fingerprint: fingerprint)
  }

  private var nameMismatchMessages: [String] {
    let misnamed: [String] = entries.compactMap { entry in
      guard let status = entry.status, let name = entry.endpoint.name, status.node != name else { return nil }
      return "the node at \(entry.endpoint.address) calls itself \(status.node), and [Peers] calls it \(name)"
    }
    let byName = Dictionary(grouping: entries.filter { $0.status != nil }) { $0.status?.node ?? "" }
    let doubled = byName.filter { $0.value.count > 1 }.sorted { $0.key < $1.key }.map { name, entries in
      "\(entries.map { "\($0.endpoint.address)" }.listed) all call themselves \(name)"
    }
    return misnamed + doubled
  }
}
