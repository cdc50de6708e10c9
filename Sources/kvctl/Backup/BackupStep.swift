import KVCore
import KVHTTP
import KVLinux
import KVStore

/// One step of a backup or restore, for one host to perform. Each step ends on all hosts before the next begins.
struct BackupStep: Sendable {
  /// The action that a step performs.
  enum Kind: String, Sendable {
    /// The steps of a backup, in order, followed by `discard`, which cleans up after a failure.
    case begin, finish, copy, commit, prune, discard
    /// The steps of a restore, in order.
    case plan, stop, replace, start
  }

  /// A message that a host sends during a step. Over ssh, each report is one line.
  enum Report: Sendable {
    case text(String)
    case progress(doneBytes: Int, totalBytes: Int)
    /// The backup that the host would restore.
    case chosen(BackupName)
    /// The backup that the host exempts from pruning until the administrator releases it.
    case held(BackupName)
    /// The latest earlier backup of which at least a tenth of the values are missing from the new one.
    case depleted(BackupName)
    /// The target shares a file system with the stores, so the status does not count this backup.
    case uncounted
    /// The step is complete. An exit status alone would not prove that kvctl has run.
    case done
  }

  static let bytesMax = 1 << 20

  var kind: Kind
  var host: String
  let place: BackupPlace
  /// The backup to work on, or nil for the latest.
  var name: BackupName?
  var beganAtSeconds = 0
  var retention = Retention()
  /// Whether the run includes all hosts of the cluster.
  var hasAllHosts = true
  /// `backupToHold` is the backup to hold, unless another is held already. `backupToRelease` is the backup to stop
  /// holding.
  var backupToHold: BackupName?
  var backupToRelease: BackupName?
  /// The hosts that get new addresses in a restore.
  var addresses: [Peer] = []
  var acceptsLostAttributes = false
  /// The restore's command line, for the status.
  var command: UnfinishedCommand?

  /// The version of the step's encoding. The previous release sends format 1 for most steps, with the same members.
  private static let format = 2

  func run(in directory: HostDirectory, report: @escaping (Report) -> Void) throws(CommandError) {
    let lock = try directory.lockForBackup()
    let backup = { () throws(CommandError) in try HostBackup(self, directory, report) }
    switch kind {
    case .begin: try backup().begin()
    case .finish: try backup().finish()
    case .copy: try backup().copy()
    case .commit: try backup().commit()
    case .prune: try backup().prune()
    case .discard: try backup().discard()
    case .plan: try HostRestore(self, directory, report).plan()
    case .stop:
      try Service.stop.run()
      try command?.record(in: directory)
    case .replace: try HostRestore(self, directory, report).replace()
    case .start:
      try Service.start.run()
      UnfinishedCommand.forget(in: directory)
    }
    _ = consume lock
    report(.done)
  }

  var bytes: [UInt8] {
    var object = JSONObject()
    object.add("format", Self.format)
    object.add("step", kind.rawValue)
    object.add("host", host)
    object.add("place", "\(place)")
    if let name { object.add("name", "\(name)") }
    object.add("began", beganAtSeconds)
    object.add(retention.keepsOnlyLastCount ? "keep" : "last", retention.lastCount)
    object.add("days", retention.dayCount)
    object.add("weeks", retention.weekCount)
    object.add("all_hosts", hasAllHosts ? 1 : 0)
    if let backupToHold { object.add("held", "\(backupToHold)") }
    if let backupToRelease { object.add("released", "\(backupToRelease)") }
    object.add("addresses", addresses.map(ClusterList.line).joined(separator: ","))
    object.add("without_attributes", acceptsLostAttributes ? 1 : 0)
    if let command { object.add("command", command.line) }
    return object.bytes
  }
}

extension BackupStep {
  init(parsing bytes: [UInt8]) throws(CommandError) {
    guard let object = try? FlatJSONObject(parsing: bytes), [1, Self.format].contains(object.integer("format")),
      let kind = object.string("step").flatMap(Kind.init), let host = try? NodeName.parse(object.string("host") ?? ""),
      let began = object.integer("began"), let lastCount = object.integer("last") ?? object.integer("keep"),
      lastCount > 0
    else { throw CommandError(.usage, "expected a step from kvctl backup or kvctl restore of this release") }
    let backup = { (member: String) in object.string(member).flatMap(BackupName.init) }
    let count = { (member: String) in max(object.integer(member) ?? 0, 0) }
    self.init(
      kind: kind, host: host, place: try BackupPlace(parsing: object.string("place") ?? ""), name: backup("name"),
      beganAtSeconds: began,
      retention: Retention(
        lastCount: lastCount, dayCount: count("days"), weekCount: count("weeks"),
        keepsOnlyLastCount: object.integer("last") == nil
      ),
      hasAllHosts: object.integer("all_hosts") != 0, backupToHold: backup("held"), backupToRelease: backup("released"),
      addresses: try (object.string("addresses") ?? "").split(separator: ",").map(String.init).map(
        ClusterList.peer(parsing:)),
      acceptsLostAttributes: count("without_attributes") == 1,
      command: object.string("command").flatMap(UnfinishedCommand.init(line:)))
  }
}

extension BackupStep.Report {
  var line: String {
    switch self {
    case .text(let text): "text \(text)"
    case .progress(let doneBytes, let totalBytes): "progress \(doneBytes) \(totalBytes)"
    case .chosen(let name): "chosen \(name)"
    case .held(let name): "held \(name)"
    case .depleted(let name): "depleted \(name)"
    case .uncounted: "step uncounted"
    case .done: "step done"
    }
  }

  /// Parses a report. Returns nil for other lines, such as the output of a login script.
  init?(line: String) {
    let kind = line.prefix { $0 != " " }
    let rest = String(line.dropFirst(kind.count + 1))
    let figures = rest.split(separator: " ").compactMap { Int($0) }.filter { (0..<1 << 52).contains($0) }
    switch (kind, BackupName(rest)) {
    case ("text", _): self = .text(rest)
    case ("progress", _) where figures.count == 2: self = .progress(doneBytes: figures[0], totalBytes: figures[1])
    case ("chosen", let name?): self = .chosen(name)
    case ("held", let name?): self = .held(name)
    case ("depleted", let name?): self = .depleted(name)
    case ("step", _) where rest == "uncounted": self = .uncounted
    case ("step", _) where rest == "done": self = .done
    default: return nil
    }
  }
}
