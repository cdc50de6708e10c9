import KVHTTP

/// Something that is wrong with a host or a cluster. A new kind needs a `Code` and a row in `Wording.table`, and its
/// commands belong in `remedy(isManaged:)`.
package struct Problem: Equatable, Sendable {
  /// The kinds of problems. Programs rely on the raw values.
  package enum Code: String, CaseIterable, Sendable {
    // A node reports these about itself.
    case starting, unhealthy, certificate, authority, quarantined, stranded, joining, stalled
    case diskFull = "disk_full"
    case diskFailed = "disk_failed"
    case diskNearlyFull = "disk_nearly_full"
    case diskDown = "disk_down"
    case diskGivenUp = "disk_given_up"
    case diskUnused = "disk_unused"
    case snapshotLeft = "snapshot_left"
    case fileSystemUnfit = "file_system_unfit"
    case slowMount = "slow_mount"
    case slowDisk = "slow_disk"
    case slowLink = "slow_link"
    case slowHost = "slow_host"
    case writesSlowed = "writes_slowed"
    case connectionsRefused = "connections_refused"
    case unreadableFiles = "unreadable_files"
    case indexFailed = "index_failed"
    case valuesVanished = "values_vanished"
    case partsMissing = "parts_missing"
    case copiesMissing = "copies_missing"
    case copiesInOnePlace = "copies_in_one_place"
    case notAdopted = "not_adopted"
    case configurationRefused = "configuration_refused"
    case configurationChanged = "configuration_changed"
    case lineIgnored = "line_ignored"
    case refusedByHosts = "refused_by_hosts"
    case waitingForHost = "waiting_for_host"
    case waitingForLists = "waiting_for_lists"
    case changeBlocked = "change_blocked"
    case moveBlocked = "move_blocked"
    case expiryPaused = "expiry_paused"
    case expiryFailing = "expiry_failing"
    case rulesUnknown = "rules_unknown"
    case historyUnreadable = "history_unreadable"
    case versionsWithoutRule = "versions_without_rule"
    case following
    case followerBehind = "follower_behind"
    case followerHolding = "follower_holding"
    case followerPaused = "follower_paused"
    case followerSkipping = "follower_skipping"
    case followerDiffers = "follower_differs"
    case sizeUncounted = "size_uncounted"
    case hostOutdated = "host_outdated"
    case levelUnrecorded = "level_unrecorded"
    // These are found by asking all hosts.
    case hostDown = "host_down"
    case hostSilent = "host_silent"
    case hostsApart = "hosts_apart"
    case statusDenied = "status_denied"
    case notServing = "not_serving"
    case wrongName = "wrong_name"
    case listsDiffer = "lists_differ"
    case accessDiffers = "access_differs"
    case settingsDiffer = "settings_differ"
    case versionsDiffer = "versions_differ"
    case publicValues = "public_values"
    case prefixNearlyFull = "prefix_nearly_full"
    // kvctl detects this problem on its own host.
    case commandUnfinished = "command_unfinished"
    /// A problem that a status reports only as text, or whose code only a later release knows.
    case other
  }

  /// The urgency of a problem, from most to least severe.
  package enum Severity: String, CaseIterable, Sendable { case critical, warning, note }

  /// The code as it was reported, even if this release does not know it.
  package private(set) var name: String
  package var severity: Severity
  /// Nil if the problem is about the whole cluster.
  package var host: String?
  /// Details that figures cannot express, such as a system error. The text is displayed but never interpreted.
  package let reason: String
  package private(set) var figures: [String: Int]
  /// The arguments that the remedy's command needs, such as a mount point or the names of a certificate.
  package private(set) var targets: [String] = []

  /// Limits the targets, because a status is limited in size.
  private static let targetBytesMax = 300

  /// If `severity` is nil, the default severity of the code applies.
  package init(
    _ code: Code, _ reason: String = "", figures: [String: Int] = [:], severity: Severity? = nil, host: String? = nil,
    targets: [String] = []
  ) {
    self.targets = targets
    (name, self.reason, self.figures, self.host) = (code.rawValue, reason, figures, host)
    self.severity = severity ?? Wording.of(code).severity
  }

  package var code: Code { Code(rawValue: name) ?? .other }

  /// Returns a copy of the problem that refers to one of the disks of `Disks=`.
  package func about(disk: Int) -> Problem {
    var problem = self
    problem.figures["disk"] = disk
    return problem
  }

  package var disk: Int? { figures["disk"] }

  /// The name of the affected host or disk.
  package var subject: String? { host.map { MemberName.of($0, disk: disk ?? 0) } }

  /// Whether the problem keeps the hosts from agreeing on their first layout.
  package var blocksFirstLayout: Bool { figures["founding"] == 1 }

  /// Whether the problem is that a host is slower than the others, which the cluster works around.
  package var isAboutSpeed: Bool { [.slowDisk, .slowLink, .slowHost, .writesSlowed].contains(code) }

  /// Whether the problem appears in the status's `attention`, which scripts treat as a failure. Most other problems
  /// appear in `health`, `free` and `behind`.
  package var appearsInAttentionField: Bool {
    if code == .fileSystemUnfit { return severity != .note }
    // The host's `health` does not cover a single disk, so these must appear in `attention`.
    if disk != nil, [.unhealthy, .diskFull, .diskFailed].contains(code) { return true }
    return ![.starting, .unhealthy, .diskFull, .diskFailed, .diskNearlyFull, .copiesMissing].contains(code)
      && !isAboutSpeed
  }
}

/// A status has its problems as members such as `problem.0.code`, because it is a flat object.
extension [Problem] {
  init(in object: FlatJSONObject, host: String) {
    self = []
    while let problem = Problem(in: object, prefix: "problem.\(count).", host: host) { append(problem) }
  }

  func add(to object: inout JSONObject) {
    for (index, problem) in enumerated() {
      let prefix = "problem.\(index)."
      object.add(prefix + "code", problem.name)
      object.add(prefix + "severity", problem.severity.rawValue)
      if !problem.reason.isEmpty { object.add(prefix + "reason", problem.reason) }
      if let target = problem.encodedTargets { object.add(prefix + "target", target) }
      for (name, figure) in problem.figures.sorted(by: <) { object.add(prefix + name, figure) }
    }
  }

  /// The status's `attention` and `noted`; nil if no problem belongs there.
  package var attention: (text: String, isOnlyNoted: Bool)? {
    let shown = filter(\.appearsInAttentionField)
    return shown.isEmpty ? nil : (shown.map(\.line).joined(separator: "; "), shown.allSatisfy { $0.severity == .note })
  }
}

extension Problem {
  fileprivate init?(in object: FlatJSONObject, prefix: String, host: String) {
    // Sanitized because the strings are printed to a terminal.
    let text = { (name: String) in object.string(prefix + name).map { PrintableText.sanitize($0.utf8) } }
    guard let code = text("code") else { return nil }
    var figures: [String: Int] = [:]
    for member in object.members.keys where member.hasPrefix(prefix) && member != prefix + "severity" {
      figures[PrintableText.escape(Array(member.utf8.dropFirst(prefix.utf8.count)))] = object.integer(member)
    }
    let severity = text("severity").flatMap(Severity.init) ?? .warning
    self.init(.other, text("reason") ?? "", figures: figures, severity: severity, host: host)
    name = code
    // The remedy for an unfinished command may include options, so its targets are never accepted from a status.
    if self.code != .commandUnfinished { targets = (text("target") ?? "").split(separator: " ").map(String.init) }
  }

  /// The targets separated by spaces. Nil if any target would not survive the encoding, because a remedy must never
  /// name the wrong object.
  fileprivate var encodedTargets: String? {
    let text = targets.joined(separator: " ")
    let isPlain = targets.allSatisfy { !$0.isEmpty && $0.utf8.allSatisfy { (0x21...0x7E).contains($0) } }
    return isPlain && (1...Self.targetBytesMax).contains(text.utf8.count) ? text : nil
  }
}
