import KVCore

/// Formats a cluster report as a plain table or as JSON.
enum StatusText {
  private static let header = [
    "NODE", "ADDRESS", "UP", "VERSION", "VALUES", "BYTES", "FREE", "UPTIME", "PEER LIST", "HEALTH",
  ]

  /// A table of all nodes, then the problems and notes.
  static func table(_ report: ClusterReport) -> String {
    let rows = [header] + report.entries.map(row)
    let problems = report.problems.map { "problem: \($0)" } + report.notes.map { "note: \($0)" }
    let progress =
      report.progress.map { "layout: \($0)" } + report.repairs.map { "copies: \($0)" } + savings(report)
      + backup(report) + secondSite(report)
    return TableText.text(rows)
      + ((progress.isEmpty ? [] : [""] + progress) + (problems.isEmpty ? [] : [""] + problems)).map {
        "\($0)\n"
      }.joined()
  }

  /// Returns lines for the space used by old versions and for the savings from compression and caches, where they
  /// apply.
  static func savings(_ report: ClusterReport) -> [String] {
    let hosts = report.entries.compactMap(\.status)
    let sum = { (measure: (NodeStatus) -> Int) in hosts.reduce(0.0) { $0 + Double(measure($1)) } }
    var lines: [String] = []
    if sum(\.oldVersions) > 0 {
      lines.append(
        "old versions: \(Quantity.bytes(sum(\.oldVersionBytes))) of \(Quantity.bytes(sum(\.bytes))), with all copies")
    }
    if sum(\.savedBytes) > 0 {
      lines.append("packing: saves \(Quantity.bytes(sum(\.savedBytes))) of \(Quantity.bytes(sum(\.bytes)))")
    }
    if sum(\.cacheBytes) + sum(\.cacheHits) > 0 {
      let hits = Counted(hosts.reduce(0) { $0 &+ $1.cacheHits }, "hit")
      lines.append(
        "caches: \(Quantity.bytes(sum(\.cacheBytes))), \(hits), \(Quantity.bytes(sum(\.cacheSavedBytes))) of transfers saved"
      )
    }
    return lines
  }

  /// The age of the last backup and its target, if a host has had one. The oldest of the hosts' backups counts.
  static func backup(_ report: ClusterReport) -> [String] {
    let hosts = report.entries.compactMap(\.status)
    guard let seconds = hosts.compactMap(\.backupAgeSeconds).max() else { return [] }
    let targets = hosts.compactMap(\.backupTarget).withoutRepeats
    let lacking = hosts.filter { $0.backupAgeSeconds == nil }.map(\.node)
    return [
      "last backup: \(Quantity.age(seconds: seconds)) ago" + (lacking.isEmpty ? "" : "; none of \(lacking.listed)")
    ]
      + targets.map { target in
        let names = hosts.filter { $0.backupTarget == target }.map(\.node)
        return "backup target: \(target)" + (names.count < hosts.count ? " for \(names.listed)" : "")
      }
  }

  /// Returns a line about the store that this cluster follows permanently as a second site, if any. Each host's time of
  /// the last complete copy is valid, so the latest is shown.
  static func secondSite(_ report: ClusterReport) -> [String] {
    let hosts = report.entries.compactMap(\.status)
    guard
      let latest = hosts.filter({ $0.followedPrefixesText != nil }).max(by: {
        $0.completeUpToMilliseconds ?? 0 < $1.completeUpToMilliseconds ?? 0
      })
    else { return [] }
    let progress = FollowerReport.text(
      ofComplete: latest.completeUpToMilliseconds, skippedKeyCount: latest.skippedKeyCount)
    return ["second site of \(latest.followedPrefixesText ?? ""): \(progress)"]
      + [latest.followerHostsText].compactMap { $0.map { "follower on \($0)" } } + report.followerRemarks
  }

  private static func row(_ entry: ClusterReport.Entry) -> [String] {
    let address = "\(entry.endpoint.address)"
    guard let status = entry.status else {
      return [entry.endpoint.name ?? "?", address, entry.refusal != nil ? "?" : "no"]
        + [String](repeating: "-", count: header.count - 3)
    }
    return [
      entry.name, address, "yes", status.version, status.isCountingValues ? "counting" : "\(status.values)",
      status.isCountingValues ? "counting" : Quantity.bytes(status.bytes),
      "\(Quantity.bytes(status.freeBytes)) of \(Quantity.bytes(status.totalBytes))",
      Quantity.age(seconds: status.uptimeSeconds), status.fingerprint, status.isHealthy ? "ok" : "not ok",
    ]
  }

  /// Returns a JSON object with the status that each node reported, and the problems.
  static func json(_ report: ClusterReport) -> String {
    var object = JSONObject()
    object.add("nodes", report.entries.map(json))
    if !report.progress.isEmpty { object.add("progress", report.progress) }
    if let list = report.layout?.layout?.current { object.add("survives", list.faultToleranceDescription) }
    object.add("problems", report.problems)
    if !report.notes.isEmpty { object.add("notes", report.notes) }
    return "\(object)\n"
  }

  private static func json(_ entry: ClusterReport.Entry) -> JSONObject {
    var object = JSONObject()
    object.add("node", entry.name)
    object.add("address", "\(entry.endpoint.address)")
    object.add("up", entry.status != nil)
    switch entry.answer {
    case .down(let reason, _, _): object.add("error", reason)
    case .up(let status): status.addDetails(to: &object)
    }
    return object
  }
}
