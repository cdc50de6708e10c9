import KVCluster
import KVCore

/// Something that is wrong with the cluster, for people: what it is, its effect, and what to do.
struct Alarm: Equatable, Sendable {
  enum Severity: Int, Comparable, Sendable {
    case critical, warning, note

    static func < (one: Severity, other: Severity) -> Bool { one.rawValue < other.rawValue }
  }

  let severity: Severity
  /// The hosts that it is about; none if it is about how they differ.
  var hosts: [String] = []
  /// What goes on behind their names: `is down`. `are` is the same for several.
  let text: String
  var pluralText: String?
  var effect: String?
  let remedy: String

  /// What is wrong, as a sentence.
  var sentence: String { "\(ClusterReport.listed(hosts))\(hosts.count > 1 ? pluralText ?? text : text)." }
}

extension ClusterReport {
  /// All that is wrong, the worst first, equal things together.
  var alarms: [Alarm] {
    var merged: [Alarm] = []
    for alarm in absences + entries.flatMap(troubles) + disagreements {
      let equal = merged.firstIndex { ($0.severity, $0.text, $0.remedy) == (alarm.severity, alarm.text, alarm.remedy) }
      if let equal, !alarm.hosts.isEmpty { merged[equal].hosts += alarm.hosts } else { merged.append(alarm) }
    }
    // A sort that keeps the order of equals.
    return merged.enumerated().sorted { ($0.element.severity, $0.offset) < ($1.element.severity, $1.offset) }
      .map(\.element)
  }

  /// What clients notice of hosts that are away or full; nil if it is not known which values they have.
  private var effect: String? {
    guard let layout = layout?.layout else { return nil }
    let silent = entries.filter { $0.state == .down || $0.state == .silent }.map(\.name)
    let full = entries.filter { $0.state == .refusesValues }.map(\.name)
    return Reach(layout, silent: Set(silent), full: Set(full)).description
  }

  private var absences: [Alarm] {
    entries.compactMap { entry in
      let severity: Alarm.Severity = effect == Reach.harmless ? .warning : .critical
      switch entry.state {
      case .down:
        return Alarm(
          severity: severity, hosts: [entry.name], text: " is down", pluralText: " are down", effect: effect,
          remedy: "Start the host, then see what its service says: systemctl status kvnode")
      case .silent:
        return Alarm(
          severity: severity, hosts: [entry.name], text: " does not answer", pluralText: " do not answer",
          effect: effect,
          remedy: "See whether the host is overloaded, its disk hangs or the network to it is cut.")
      case .unknown:
        return Alarm(
          severity: .warning, hosts: [entry.name], text: " does not say how it is: \(entry.refusal ?? "it refuses")",
          remedy: "Show a token that allows status: --token-file FILE")
      case .refusesValues, .unhealthy, .ok: return nil
      }
    }
  }

  private func troubles(of entry: Entry) -> [Alarm] {
    guard let status = entry.status else { return [] }
    var alarms: [Alarm] = []
    func add(
      _ severity: Alarm.Severity, _ text: String, several: String? = nil, effect: String? = nil, _ remedy: String
    ) {
      alarms.append(
        Alarm(
          severity: severity, hosts: [entry.name], text: text, pluralText: several, effect: effect, remedy: remedy))
    }
    if entry.state == .refusesValues {
      let isFull = status.health.contains("no space")
      add(
        .critical, " takes no more values: \(status.health)", effect: effect,
        isFull ? "Delete values, or grow the file system." : "Look at the disk (dmesg), then restart the service.")
    } else if !status.isHealthy {
      add(.critical, " is not healthy: \(status.health)", "Look at its log: journalctl -u kvnode -p warning")
    } else if status.isNearlyFull {
      let share = status.freeBytes * 100 / status.totalBytes
      let rest = "only \(Quantity.bytes(status.freeBytes)) free, \(share) % of the disk"
      add(
        .warning, " has \(rest)", several: " have \(rest)",
        "Delete values, grow the file system, or add a host.")
    }
    if let text = status.attention { add(status.isOnlyNoted ? .note : .warning, ": \(text)", Self.remedy(for: text)) }
    if let repair = status.repair, status.behind > 0 {
      let waiting = "They are copied by themselves once all hosts answer."
      add(.warning, ": \(repair)", repair.contains("no space") ? Self.makingSpace : waiting)
    }
    return alarms
  }

  private static let makingSpace = "Delete values, or grow the file system of the host that is full."

  /// What helps with something that a node wants an administrator to know.
  private static func remedy(for text: String) -> String {
    // These lines come last, and may quote any word.
    if text.hasPrefix(NodeStatus.ignoredLinesOpening) { return "Correct the file there, then systemctl reload kvnode" }
    let sameList = "Make [Peers] the same on every host: kvctl layout shows whose list differs."
    let remedies = [
      (" a part (", "Store the values again from their source or a backup: kvctl sync sends just these."),
      ("quarantine", "Store the value again from its source or a backup, and look at the disk."),
      ("configuration refused", "Run kvnode --check-config there, correct the file and reload."),
      ("no space", makingSpace),
      ("stranded", "kvctl where --find KEY says where one is; store it again."),
      ("certificate", "Renew the certificate; the node takes it up by itself."),
      ("this host: ", "Make Secret=, AllowedPeers= and [TLS] fit on all hosts, then systemctl reload kvnode"),
      ("list the same hosts", sameList), ("lists other hosts", sameList), ("list other hosts", sameList),
      ("no answer from", "Start that host, or correct its address in [Peers]."),
      ("waiting for", "It goes on once that host answers, or is taken from [Peers]."),
      ("adopt", "kvctl adopt, on that host, lists them and says why."),
    ]
    return remedies.first { text.contains($0.0) }?.1
      ?? "Look at the log of that host: journalctl -u kvnode -p warning"
  }

  private var disagreements: [Alarm] {
    var alarms = wrongNames.map { text in
      Alarm(severity: .warning, text: text, remedy: "Correct Name= or [Peers], so that each host has one name.")
    }
    alarms += fingerprintDifferences.map { text in
      Alarm(
        severity: .warning, text: text, remedy: "Make [Peers] the same on every host: systemctl reload kvnode")
    }
    alarms += accessDifferences.map { text in
      Alarm(
        severity: .critical, text: text,
        remedy: "Copy the settings of [Access] and the file of Tokens= to every host, then systemctl reload kvnode")
    }
    alarms += versionDifferences.map { text in
      Alarm(severity: .note, text: text, remedy: "Upgrade the others too, one after the other.")
    }
    return alarms
  }
}

extension ClusterReport.Entry {
  /// How a host is, in one word.
  enum State: String, Sendable {
    case down
    case silent = "hangs"
    /// It runs, but does not tell this client.
    case unknown = "?"
    case refusesValues = "read-only"
    case unhealthy = "unhealthy"
    case ok
  }

  /// What is said of a host that accepts connections and gives no answer, here and by other hosts.
  private static let silences = [
    "does not answer", "does not react", "did not answer in time", "has stopped answering",
  ]

  var state: State {
    switch answer {
    case .down(_, isRefusal: true): .unknown
    case .down(let reason, _): Self.silences.contains(where: reason.contains) ? .silent : .down
    case .up(let status) where status.isHealthy: .ok
    case .up(let status):
      ["no space", "read-only"].contains(where: status.health.contains) ? .refusesValues : .unhealthy
    }
  }

  var isNearlyFull: Bool { status?.isNearlyFull == true }

  /// Why it does not tell this client; nil if it does, or does not answer.
  var refusal: String? {
    guard case .down(let reason, isRefusal: true) = answer else { return nil }
    // What follows in brackets is for programs.
    return reason.contains("a token is needed") ? "a token is needed" : reason
  }
}

extension NodeStatus {
  /// Whether less than a tenth of the disk is free.
  var isNearlyFull: Bool { totalBytes > 0 && freeBytes < totalBytes / 10 }
}
