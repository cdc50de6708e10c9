import ArgumentParser
import KVCore
import KVLinux

/// `kvctl status`.
struct Status: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show the state of all hosts, and any problems.",
    discussion: """
      On a terminal, problems come first, each with its effect and what to do. In a pipe, it prints a table with all \
      figures. The exit status is 4 if a host does not answer, and 1 if a host is unhealthy or the hosts disagree.
      """)

  private static let watchPeriod = Duration.seconds(2)
  /// Moves the cursor to the upper left corner and erases the screen below it (ECMA-48 CUP, ED).
  private static let screenStart = "\u{1B}[H\u{1B}[J"

  @Flag(help: "Refresh every 2 seconds, until Ctrl-C.")
  var watch = false

  @Flag(help: "Wait until all hosts answer, all copies are in place and no values are moving; then exit with 0.")
  var wait = false

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup(visibility: .private) var progress: ProgressOption
  @OptionGroup var json: JSONOption

  func validate() throws {
    guard !watch || !wait else { throw ValidationError("--watch and --wait cannot be combined") }
  }

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let client = ClusterStatusClient(nodes: try nodeOptions.load(), directory: try nodeOptions.hostDirectory())
      let (watch, wait, isJSON) = (watch, wait, json.isOn)
      try Runtime.run { () async throws(CommandError) in
        if watch { try await Status.watch(client, isJSON: isJSON) }
        if wait { return try await SettlingWait(client: client).run(isJSON: isJSON) }
        var report = await client.report()
        if !isJSON, report.entries.contains(where: { $0.status?.followedPrefixesText != nil }) {
          report.followerRemarks = (try? await PrefixRules.read(client.nodes))?.followerRemarks ?? []
        }
        try StandardOutput().write(Status.text(report, isJSON: isJSON))
        guard !report.problems.isEmpty else { return }
        // On a terminal, the problems have just been shown in detail, so no summary is needed.
        let isSaid = Terminal.isStandardOutput && !isJSON
        throw CommandError(
          report.allNodesResponded ? .failure : .unreachable,
          isSaid ? "" : "STATUS: \(Counted(report.problems.count, "problem"))")
      }
    }
  }

  private static func text(_ report: ClusterReport, isJSON: Bool) -> String {
    if isJSON { return StatusText.json(report) }
    return Terminal.isStandardOutput
      ? StatusScreen(report, columns: Terminal.columns).text : StatusText.table(report)
  }

  private static func watch(_ client: ClusterStatusClient, isJSON: Bool) async throws(CommandError) {
    let output = try StandardOutput()
    repeat {
      let report = await client.report()
      if Terminal.isStandardOutput, !isJSON {
        let screen = StatusScreen(report, columns: Terminal.columns)
        try output.write(screenStart + screen.text(lines: Terminal.lines - 1))
      } else {
        try output.write(text(report, isJSON: isJSON) + (isJSON ? "" : "\n"))
      }
    } while await IOExecutor.current.wait(until: .after(watchPeriod)) == .timedOut
  }
}

/// Implements `kvctl status --wait`, which polls the cluster until it has no work left.
struct SettlingWait: Sendable {
  private static let period = Duration.seconds(1)
  /// The number of consecutive settled reports required. A host that has just returned needs a moment to find out what
  /// it has missed.
  private static let settledReportsRequired = 3
  private static let problemsMax = 5

  let client: ClusterStatusClient

  func run(isJSON: Bool) async throws(CommandError) {
    let report = try await waitUntilSettled()
    try StandardOutput().write(isJSON ? StatusText.json(report) : "all copies are where they belong\n")
  }

  /// Polls until the cluster has settled and `lack` returns no further reason to wait, and returns the last report. If
  /// `patience` is set, throws once the reason for waiting has stayed the same for that long.
  func waitUntilSettled(
    patience: Duration? = nil, lack: (ClusterReport) -> String? = { _ in nil }
  ) async throws(CommandError) -> ClusterReport {
    var (quiet, reported) = (0, "")
    var last = (reason: String?.none, since: Instant.now)
    while true {
      let report = await client.report()
      if let lack = report.permissionDeniedMessage { throw CommandError(.failure, "STATUS: \(lack)") }
      let reason = report.reasonNotSettled ?? lack(report)
      quiet = reason == nil ? quiet + 1 : 0
      guard quiet < Self.settledReportsRequired else { return report }
      if reason != last.reason { last = (reason, .now) }
      if let patience, let reason, Instant.now.since(last.since) > patience {
        let details = report.problems.prefix(Self.problemsMax).map { "\($0)\n" }.joined()
        var error = CommandError(.unreachable, "still waiting: \(reason)")
        error.advice = "\(details)correct that, and run the same command again"
        throw error
      }
      // Numbers change constantly, so print a line only if the rest of the text has changed.
      let kind = (reason ?? reported).filter { !$0.isNumber }
      if let reason, kind != reported { Process.writeError("kvctl: waiting: \(reason)\n") }
      reported = kind
      _ = await IOExecutor.current.wait(until: .after(Self.period))
    }
  }
}
