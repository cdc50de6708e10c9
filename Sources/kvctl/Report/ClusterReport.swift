import KVCluster
import KVCore

/// What the nodes of a cluster told of themselves, and what of it does not go together.
struct ClusterReport: Equatable, Sendable {
  /// A node and its answer.
  struct Entry: Equatable, Sendable {
    enum Answer: Equatable, Sendable {
      case up(NodeStatus)
      /// Why there is no answer, in a sentence that names the node; or why it says nothing, although it runs.
      case down(reason: String, code: Problem.Code = .hostDown, cause: CommandError.Cause? = nil)
    }

    let endpoint: Endpoint
    let answer: Answer

    var status: NodeStatus? { if case .up(let status) = answer { status } else { nil } }

    /// What the node is called where we know it, or what it calls itself.
    var name: String { endpoint.name ?? status?.node ?? "\(endpoint.address)" }

    /// Why it does not tell this client; nil if it does, or does not answer.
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

  /// In the order of the peer list.
  let entries: [Entry]
  /// The fingerprint of the configuration that names the nodes, where there is one.
  let fingerprint: String?
  /// Which hosts store what, as one of them knows it.
  var layout: LayoutReport?
  /// A command that has broken off on the host on which kvctl runs.
  var unfinishedCommand: Problem?
  /// That host with an address that its machine has, if it lacks the listed one.
  var movedOwnHost: Peer?
  /// Whether this user was refused only because root's access key is not readable.
  var needsRoot = false

  /// What is wrong, for people.
  var alarms: [Alarm] {
    let problems = [unfinishedCommand].compactMap(\.self) + entries.flatMap(\.problems).map(explaining) + disagreements
    return Alarm.all(problems, entries.compactMap(\.status), availability)
  }

  /// Adds to a host's problem what only this machine knows of its cause.
  private func explaining(_ problem: Problem) -> Problem {
    if needsRoot, problem.code == .statusDenied {
      return Problem(.statusDenied, problem.reason, figures: ["needs_root": 1], host: problem.host)
    }
    guard problem.code == .hostDown, let moved = movedOwnHost, moved.name == problem.host else { return problem }
    return Problem(.hostDown, host: moved.name, targets: [ClusterList.line(moved)])
  }

  /// What is wrong, for scripts: a sentence each; empty if all is well.
  var problems: [String] {
    downNodes + unhealthyNodes + attention(isOnlyNoted: false)
      + disagreements.filter { !Self.isOnlyNoted($0) }.map(\.line)
  }

  /// What does not change the exit status. Scripts rely on 0 while a disk is only nearly full, or a host is slow.
  var notes: [String] {
    let warnings = entries.flatMap { entry in
      entry.problems.filter {
        $0.code == .diskNearlyFull || $0.isAboutSpeed || $0.code == .fileSystemUnfit && !$0.isInAttention
      }
      .map { "\($0.subject ?? entry.name) \($0.wording.one)" + ($0.code == .diskNearlyFull ? "" : ": \($0.detail)") }
    }
    return attention(isOnlyNoted: true) + warnings + disagreements.filter(Self.isOnlyNoted).map(\.line)
      + [unfinishedCommand.map { "\($0.host ?? ""): \($0.line)" }].compactMap(\.self)
  }

  /// An application that fills its prefix must not make the administrator's scripts fail.
  private static func isOnlyNoted(_ problem: Problem) -> Bool {
    problem.severity == .note || problem.code == .prefixNearlyFull
  }

  /// Nil if it is not known which values the hosts have.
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

  /// The room that is left for values, by the host whose disk fills first; nil if no host says.
  var roomBytes: Int? { entries.compactMap { $0.status?.roomBytes }.min().map { max($0, 0) } }

  /// The same in words.
  var room: String? {
    let rooms = entries.compactMap { entry in entry.status?.roomBytes.map { (name: entry.name, bytes: $0) } }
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
  var isReached: Bool { downNodes.isEmpty }

  /// How a change of the layout gets on, in the words of the nodes, each line once; what waits for the operator is a problem.
  var progress: [String] {
    let lines = entries.compactMap { entry in
      entry.status?.progress.flatMap { entry.status?.attention?.contains($0) == true ? nil : $0 }
    }
    return Array(Set(blockedMove == nil ? lines : lines.map(Self.withoutEstimate))).sorted()
  }

  /// The host that cannot move values, and why; nil if there is none. The others do not know, and still estimate the time left.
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

  /// How repair gets on, a line for each node that has something to do.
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

  private func attention(isOnlyNoted: Bool) -> [String] {
    entries.compactMap { entry in
      guard let attention = entry.status?.problems.attention, attention.isOnlyNoted == isOnlyNoted else { return nil }
      return "\(entry.name): \(attention.text)"
    }
  }

  private var disagreements: [Problem] {
    let hosts = entries.compactMap { entry in entry.status.map { (name: entry.name, status: $0) } }
    return wrongNames.map { Problem(.wrongName, $0) } + Problem.differences(of: hosts, fingerprint: fingerprint)
  }

  private var wrongNames: [String] {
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
