import KVCluster
import KVCore
import KVHTTP
import KVReplica
import KVStore

/// Collects the problems that an administrator should know about, but that do not stop the node from serving requests.
struct Notices: Sendable {
  let configuration: ConfigurationRecord
  let store: Store
  let stranded: StrandedValues
  /// The state of the values that the host stored before it joined a cluster.
  var joining = PendingImports()
  var incomplete = IncompleteValues()
  var levelFailure = LevelFailure()
  /// The host's levels; nil for one of the disks of `Disks=`.
  var level: ClusterLevel?
  /// Returns whether the store is healthy. In an unhealthy store, a failed index or an unrecorded level is
  /// only a consequence and is not reported.
  var isHealthy: @Sendable () -> Bool = { true }
  /// Returns the problems with the TLS certificate.
  var certificate: @Sendable () -> [Problem] = { [] }
  /// Returns the hosts that refuse this host, with their reasons.
  var peerRefusals: @Sendable () -> [(host: String, reason: String)] = { [] }
  /// Returns the progress of a layout change.
  var progress: @Sendable () -> LayoutProgress? = { nil }
  /// Returns the problems that show that this host is slow, or is waiting for a slow host.
  var slowness: @Sendable () -> [Problem] = { [] }
  /// Returns the problem that connections were recently refused because of a limit.
  var refusedConnections: @Sendable () -> Problem? = { nil }
  /// The problems of moves, repair and new copies.
  var recovery: @Sendable () -> [Problem] = { [] }
  var rules: RuleNotices?
  /// The lines of the configuration in force that have no effect.
  var ignoredLines: @Sendable () -> [IgnoredLine] = { [] }

  /// Limits the ignored lines shown, because the status has a limited size. `kvnode --check-config` shows all of them.
  private static let ignoredCountMax = 3
  private static let ignoredBytesMax = 300

  /// All current problems. Empty if there are none.
  var problems: [Problem] {
    countedProblems + recovery() + (rules?.problems ?? []) + slowness() + store.fileSystemProblems + ignoredLineProblems
  }

  private var ignoredLineProblems: [Problem] {
    let all = ignoredLines()
    // A line about security must be among those shown. The first may be the error that causes the others.
    let ordered =
      all.prefix(1) + all.dropFirst().filter(\.isAboutSecurity) + all.dropFirst().filter { !$0.isAboutSecurity }
    var lines = ordered.prefix(Self.ignoredCountMax).map { line in
      let text = PrintableText.escape(Array(line.problem.description.utf8))
      return PrintableText.truncated(text, bytesMax: Self.ignoredBytesMax - 1)
    }
    if all.count > lines.count { lines.append("kvnode --check-config shows \(all.count - lines.count) more") }
    if let first = lines.first { lines[0] = "check the configuration: \(first)" }
    let severity: Problem.Severity = all.contains(where: \.isAboutSecurity) ? .warning : .note
    return lines.map { Problem(.lineIgnored, $0, severity: severity) }
  }

  private var countedProblems: [Problem] {
    let lacking = incomplete.count
    let found: [Problem?] = [
      configuration.refusal.map { Problem(.configurationRefused, "configuration refused at \($0.time): \($0.reason)") },
      configuration.change?.problem,
      level?.problem,
      isHealthy() ? levelFailure.problem : nil,
      peerRefusalProblem,
      refusedConnections(),
      store.mountNotice.map { Problem(.slowMount, $0) },
      progress()?.problem,
      lacking > 0 ? Problem(.partsMissing, figures: ["count": lacking, "limit": PartsReport.gapsMax]) : nil,
      (isHealthy() ? store.index.persistentFailure : nil).map {
        Problem(.indexFailed, "the index cannot be made: \($0)")
      },
      store.vanishedValues.problem,
      Self.problemIfNonzero(.quarantined, store.quarantinedCount),
      (store.index.unreadable.text ?? store.files.readFailures.text).map { Problem(.unreadableFiles, $0) },
    ]
    let stranded = stranded.last.flatMap { Self.problemIfNonzero(.stranded, $0.total, $0.description) }
    return certificate() + found.compactMap(\.self) + joining.problems + [stranded].compactMap(\.self)
  }

  private var peerRefusalProblem: Problem? {
    let refusals = peerRefusals()
    guard let (host, reason) = refusals.first else { return nil }
    let others = refusals.count > 1 ? " and \(Counted(refusals.count - 1, "other host")) refuse" : " refuses"
    return Self.problemIfNonzero(.refusedByHosts, refusals.count, "\(host)\(others) this host: \(reason)")
  }

  private static func problemIfNonzero(_ code: Problem.Code, _ count: Int, _ reason: String = "") -> Problem? {
    count > 0 ? Problem(code, reason, figures: ["count": count]) : nil
  }
}
