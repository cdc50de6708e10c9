import KVCluster
import KVCore

/// Formats a cluster report for a terminal: problems first, then a line for each host.
struct StatusScreen {
  /// The columns in order of importance. Trailing columns that do not fit are omitted.
  private static let header = ["HOST", "STATE", "VALUES", "SIZE", "FREE", "UPTIME", "ADDRESS", "VERSION"]
  private static let columnsMax = 80
  private static let detailsMax = 5

  let report: ClusterReport
  let width: Int

  init(_ report: ClusterReport, columns: Int) {
    self.report = report
    width = min(columns, Self.columnsMax)
  }

  var text: String { lines.map { "\($0)\n" }.joined() }

  /// Returns `text` truncated to `lineCount` lines. The last lines, which list the healthy hosts, are dropped first.
  func text(lines lineCount: Int) -> String {
    let all = lines
    guard all.count > lineCount else { return text }
    return (all.prefix(max(lineCount - 1, 1)) + ["…"]).map { "\($0)\n" }.joined()
  }

  private var lines: [String] {
    let alarms = report.alarms
    // The combined effect of several alarms is shown once, above them.
    let effects = alarms.compactMap(\.effect)
    let jointEffect = effects.count > 1 ? effects[0] : nil
    let trouble = alarms.flatMap { alarm in
      let effect = jointEffect == nil ? alarm.effect.map { " \($0)" } : nil
      var details = Array(alarm.details.prefix(Self.detailsMax))
      if details.count < alarm.details.count { details.append("and \(alarm.details.count - details.count) more") }
      let below = details.flatMap { Self.wrapped($0, width - 2) } + lines(of: alarm.remedy)
      return Self.wrapped(alarm.sentence + (effect ?? ""), width) + below.map { "  \($0)" }
    }
    let isWell = alarms.allSatisfy { $0.problem.severity == .note }
    let survival =
      isWell && report.reasonNotSettled == nil ? report.layout?.layout?.current.faultToleranceDescription : nil
    let figures = StatusText.savings(report) + StatusText.backup(report) + StatusText.secondSite(report)
    let moves = ([survival ?? ""] + report.progress + figures + [report.freeSpaceText ?? ""]).flatMap {
      Self.wrapped($0, width)
    }
    return (isWell ? Self.wrapped(healthyHeadline, width) : []) + Self.wrapped(jointEffect ?? "", width) + trouble
      + moves + [""]
      + table
  }

  /// Formats a remedy. Each command gets its own line and is never wrapped, so that it can be copied.
  private func lines(of remedy: Remedy) -> [String] {
    func lines(_ sentences: String, _ command: Remedy.Command) -> [String] {
      Self.wrapped(sentences, width - 2) + ["  \(command.words.commandLine)"]
    }
    return Self.wrapped(remedy.advice, width - 2) + remedy.commands.flatMap { lines($0.introduction, $0) }
      + remedy.alternatives.flatMap { lines("\($0.condition) \($0.command.introduction)", $0.command) }
  }

  /// The headline for a cluster without problems. It claims that all copies exist only if `--wait` would return now.
  private var healthyHeadline: String {
    let count = report.entries.count
    let answers = count == 1 ? "the host answers" : "all \(count) hosts answer"
    let sentence = answers.prefix(1).uppercased() + answers.dropFirst()
    guard let layout = report.layout?.layout else { return sentence }
    if layout.current.copies > 1, report.progress.isEmpty, let reason = report.reasonNotSettled {
      return "\(sentence). Not all copies are there yet, or compared: \(reason)"
    }
    return "\(Counted(layout.current.copies, "copy", "copies")) of every value, \(answers)"
  }

  private var table: [String] {
    let rank = { (entry: ClusterReport.Entry) in entry.status?.isHealthy != true ? 0 : entry.problems.isEmpty ? 2 : 1 }
    let entries = (0...2).flatMap { place in report.entries.filter { rank($0) == place } }
    let rows = [Self.header] + entries.flatMap { [Self.row($0)] + ($0.status?.disks ?? []).map(Self.row) }
    var (room, shown) = (width, 0)
    for column in Self.header.indices {
      room -= (rows.map { $0[column].count }.max() ?? 0) + (column > 0 ? 2 : 0)
      guard room >= 0 || column < 2 else { break }
      shown = column + 1
    }
    return TableText.text(rows.map { Array($0.prefix(shown)) }).split(separator: "\n").map { String($0.prefix(width)) }
  }

  private static func row(_ entry: ClusterReport.Entry) -> [String] {
    let (address, state) = ("\(entry.endpoint.address)", entry.problems.state ?? "ok")
    guard let status = entry.status else {
      return [entry.name, state, "-", "-", "-", "-", address, "-"]
    }
    let share = status.totalBytes > 0 ? " (\(status.freeBytes * 100 / status.totalBytes) %)" : ""
    return [
      entry.name, state, status.isCountingValues ? "counting" : "\(status.listedValues)",
      status.isCountingValues ? "counting" : Quantity.bytes(status.bytes), Quantity.bytes(status.freeBytes) + share,
      Quantity.age(seconds: status.uptimeSeconds), address, status.version,
    ]
  }

  private static func row(_ disk: DiskStatus) -> [String] {
    ["  disk \(disk.number)", disk.state.words] + DiskText.usageCells(disk, valueCount: disk.listedValues) + [
      "", disk.path, "",
    ]
  }

  /// Wraps `text` between words, so that no line is longer than `width` unless a single word is.
  static func wrapped(_ text: String, _ width: Int) -> [String] {
    var lines: [String] = []
    for word in text.split(separator: " ") {
      if let last = lines.last, last.count + 1 + word.count <= width {
        lines[lines.count - 1] = "\(last) \(word)"
      } else {
        lines.append(String(word))
      }
    }
    return lines
  }
}
