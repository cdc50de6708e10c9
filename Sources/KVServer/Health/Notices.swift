import KVCluster
import KVCore
import KVHTTP
import KVReplica
import KVStore

/// What an administrator has to know of although the node does its work: it is no reason to send it no requests.
struct Notices: Sendable {
  let configuration: ConfigurationRecord
  let store: Store
  let stranded: StrandedValues
  /// What the host stored before it belonged to a cluster.
  var joining = JoiningRecord()
  var incomplete = IncompleteValues()
  /// What there is to know of the certificate.
  var certificate: @Sendable () -> String? = { nil }
  /// Which hosts refuse this one, and why.
  var refusals: @Sendable () -> [(host: String, reason: String)] = { [] }
  /// How a change of the layout gets on.
  var progress: @Sendable () -> LayoutProgress? = { nil }
  /// The lines of the configuration in force that have no effect.
  var ignoredLines: @Sendable () -> [IgnoredLine] = { [] }

  /// The status has limited room; `kvnode --check-config` shows all.
  private static let ignoredCountMax = 3
  private static let ignoredCharactersMax = 300

  /// A line for each, none where all is well.
  var lines: [String] { troubles + ignored }

  private var ignored: [String] {
    let all = ignoredLines()
    // A line about security must be among those shown. The first may be the error that causes the others.
    let ordered =
      all.prefix(1) + all.dropFirst().filter(\.isAboutSecurity) + all.dropFirst().filter { !$0.isAboutSecurity }
    var lines = ordered.prefix(Self.ignoredCountMax).map { line in
      let text = PrintableText.escape(Array(line.problem.description.utf8))
      return text.count > Self.ignoredCharactersMax ? text.prefix(Self.ignoredCharactersMax - 1) + "…" : text
    }
    if all.count > lines.count { lines.append("kvnode --check-config shows \(all.count - lines.count) more") }
    if let first = lines.first { lines[0] = NodeStatus.ignoredLinesOpening + first }
    return lines
  }

  private var troubles: [String] {
    var lines: [String] = []
    if let refusal = configuration.refusal {
      lines.append("configuration refused at \(refusal.time): \(refusal.reason)")
    }
    if let certificate = certificate() { lines.append(certificate) }
    let refusals = refusals()
    if let (host, reason) = refusals.first {
      let others = refusals.count > 1 ? " and \(Counted(refusals.count - 1, "other host")) refuse" : " refuses"
      lines.append("\(host)\(others) this host: \(reason)")
    }
    if let mount = store.mountNotice { lines.append(mount) }
    if let progress = progress(), progress.isWaiting { lines.append(progress.text) }
    if let text = incomplete.notice { lines.append(text) }
    if store.quarantinedCount > 0 { lines.append(Self.damaged(store.quarantinedCount)) }
    if let text = store.index.unreadable.text { lines.append(text) }
    lines += joining.lines
    if let stranded = stranded.last, stranded.total > 0 {
      lines.append(
        "\(Counted(stranded.total, "stranded value")) (\(stranded.description)), which no GET finds")
    }
    return lines
  }

  /// Whether there are some, and none is urgent: a damaged value in quarantine keeps, and so does an ignored line that leaves
  /// nothing open.
  var areOnlyNotes: Bool {
    let (troubles, ignored) = (troubles, ignoredLines())
    guard !ignored.contains(where: \.isAboutSecurity) else { return false }
    return troubles.isEmpty ? !ignored.isEmpty : troubles == [Self.damaged(store.quarantinedCount)]
  }

  /// That so many values have been moved away.
  static func damaged(_ count: Int) -> String {
    count == 1 ? "1 damaged value lies in quarantine/" : "\(count) damaged values lie in quarantine/"
  }

  /// All in one line, or nil if all is well.
  var text: String? {
    let lines = lines
    return lines.isEmpty ? nil : lines.joined(separator: "; ")
  }
}
