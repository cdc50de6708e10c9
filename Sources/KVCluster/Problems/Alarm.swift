import KVCore

/// Problems of one kind, merged across hosts and worded for an administrator: what is wrong, its effect, and what to
/// do.
package struct Alarm: Sendable {
  /// The first of the merged problems. All of them have the same code and severity.
  package let problem: Problem
  package private(set) var hosts: [String] = []
  private var lines: [(text: String, hosts: [String])] = []
  /// The effect on clients of all hosts that are absent or accept no uploads; nil unless the alarm is about such a
  /// host.
  package let effect: String?
  package private(set) var remedy: Remedy

  /// The description of the problem, which follows the host names in `sentence`.
  package var text: String { hosts.count > 1 ? problem.wording.pluralPhrase : problem.wording.singularPhrase }

  /// The distinct details. A detail is prefixed with the names of its hosts unless it applies to all of `hosts`.
  package var details: [String] {
    lines.map { $0.hosts.count < hosts.count ? "\($0.hosts.listed): \($0.text)" : $0.text }
  }

  package var sentence: String { hosts.isEmpty ? "\(text)." : "\(hosts.listed) \(text)." }

  /// Merges a cluster's problems into alarms, the most severe first. `statuses` are from the hosts that responded.
  package static func all(_ problems: [Problem], _ statuses: [NodeStatus], _ availability: Availability?) -> [Alarm] {
    // A cluster is new only if it has no values, because a host that stored values before the first layout still serves
    // them.
    let isNew =
      problems.contains(where: \.blocksFirstLayout) && statuses.allSatisfy { $0.layout == 0 && $0.values == 0 }
    // Absent hosts cause many of the other problems, so they are listed first. In a new cluster they are reported as
    // the reason why it does not serve yet.
    let absences = isNew ? [] : problems.filter(\.isAbsence)
    // If no host responds, assume a managed cluster, which is the usual kind.
    let isManaged = statuses.isEmpty || statuses.contains(where: \.isManaged)
    let isRestoring = problems.contains { $0.code == .commandUnfinished && $0.figures["restore"] == 1 }
    var alarms: [Alarm] = []
    for var problem in absences + problems.filter({ !$0.isAbsence }) {
      let remedy = isRestoring && problem.isAbsence ? .awaitingRestore : problem.remedy(isManaged: isManaged)
      if isNew, problem.blocksFirstLayout { problem = Problem(.notServing, problem.reason) }
      if problem.isAbsence || problem.code == .diskDown, availability?.unwritable == 0 { problem.severity = .warning }
      let key = (problem.name, problem.severity, remedy.advice)
      let index = alarms.firstIndex { ($0.problem.name, $0.problem.severity, $0.remedy.advice) == key } ?? alarms.count
      if index == alarms.count {
        let hasEffect = problem.isAbsence || [.diskFull, .diskFailed, .diskDown, .unhealthy].contains(problem.code)
        alarms.append(Alarm(problem: problem, effect: hasEffect ? availability?.effect : nil, remedy: remedy))
      }
      alarms[index].add(problem)
      alarms[index].remedy.merge(remedy)
    }
    return Problem.Severity.allCases.flatMap { severity in alarms.filter { $0.problem.severity == severity } }
  }

  private mutating func add(_ problem: Problem) {
    if let host = problem.subject, !hosts.contains(host) { hosts.append(host) }
    let (detail, names) = (problem.detail, problem.subject.map { [$0] } ?? [])
    guard !detail.isEmpty else { return }
    let index = lines.firstIndex { $0.text == detail }
    if let index { lines[index].hosts += names } else { lines.append((detail, names)) }
  }

  /// The alarm as an entry of `problems` in the response to `GET /?cluster`.
  package var json: JSONObject {
    var object = JSONObject()
    object.add("code", problem.name)
    object.add("severity", problem.severity.rawValue)
    object.add("hosts", hosts)
    object.add("text", text)
    if let effect { object.add("effect", effect) }
    object.add("details", details)
    object.add("remedy", remedy.text)
    object.add("guide", problem.wording.guide.rawValue)
    return object
  }
}

extension Problem {
  package var isAbsence: Bool { code == .hostDown || code == .hostSilent }

  /// Returns the problems of the cluster as a whole, most of which are settings that should be equal on all hosts but
  /// differ. `fingerprint` identifies the host list in the client's own configuration.
  package static func clusterWideProblems(of hosts: [(name: String, status: NodeStatus)], fingerprint: String? = nil)
    -> [Problem]
  {
    func compare(_ code: Code, own: String? = nil, _ property: (NodeStatus) -> String?) -> [Problem] {
      var holders: [(value: String, names: [String])] = own.map { [($0, ["this configuration"])] } ?? []
      for (name, status) in hosts {
        guard let value = property(status) else { continue }
        let index = holders.firstIndex { $0.value == value }
        if let index { holders[index].names.append(name) } else { holders.append((value, [name])) }
      }
      let parts = holders.map { "\($0.value) on \($0.names.listed)" }
      return parts.count > 1 ? [Problem(code, parts.joined(separator: "; "))] : []
    }
    let settings = AgreedSettings.all.flatMap { setting in
      compare(.settingsDiffer) { $0.settings?[setting] }.map {
        Problem(.settingsDiffer, "\(setting.name)= is \($0.reason)", severity: setting.isAboutSecurity ? nil : .note)
      }
    }
    // Each host reports quota usage for the whole cluster, so one report is enough.
    let nearlyFull = hosts.compactMap(\.status.nearlyFullQuotasText).prefix(1).map { Problem(.prefixNearlyFull, $0) }
    return compare(.listsDiffer, own: fingerprint, \.fingerprint) + compare(.accessDiffers, \.access?.description)
      + settings + compare(.versionsDiffer, \.version) + brokenLinks(between: hosts.map(\.status)) + nearlyFull
      + Set(hosts.compactMap(\.status.publicAccess)).sorted().map { Problem(.publicValues, $0) }
  }

  /// Returns a problem for each running host that another host cannot reach.
  ///
  /// Hosts without a status are skipped because they are reported separately. So are hosts that have just started,
  /// which may not have received a heartbeat yet.
  package static func brokenLinks(between statuses: [NodeStatus]) -> [Problem] {
    let running = Set(statuses.filter { $0.uptimeSeconds >= 5 }.map(\.node))
    return statuses.flatMap { status in
      status.unreachable.filter { running.contains($0.key) }.sorted(by: <).map {
        Problem(.hostsApart, "\(status.node) cannot reach \($0.key): \($0.value)")
      }
    }
  }
}

extension [Problem] {
  /// The state of a host with these problems, as determined by the most severe one; nil if there are none.
  package var state: String? {
    Problem.Severity.allCases.compactMap { severity in first { $0.severity == severity } }.first?.wording.state
  }
}

extension AccessRule {
  fileprivate var description: String {
    switch self {
    case .open: "no token needed"
    case .tokens: "tokens needed"
    case .anonymous: "Anonymous= and no tokens"
    }
  }
}

extension Availability {
  package var effect: String {
    let (reads, writes) = (Self.share(unreadable), Self.share(unwritable))
    if unwritable == 0 { return "All values can still be read and written." }
    if unreadable == 0 { return "All values can still be read, but \(writes) of uploads fail." }
    if unreadable == unwritable { return "\(reads) of all values cannot be read or written." }
    return "\(reads) of all values cannot be read, and \(writes) of uploads fail."
  }

  /// Formats a number of slots as a percentage. A small share is never rounded down to 0 %, nor a partial share up to
  /// 100 %.
  private static func share(_ slotCount: Int) -> String {
    if slotCount * 100 < Slot.count { return "less than 1 %" }
    return "\(slotCount == Slot.count ? 100 : min((slotCount * 100 + Slot.count / 2) / Slot.count, 99)) %"
  }
}
