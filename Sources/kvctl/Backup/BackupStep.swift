import KVCore
import KVHTTP
import KVLinux
import KVStore

/// What one host is to do for a backup or a restore. Each step ends on all hosts before the next begins.
struct BackupStep: Sendable {
  enum Kind: String, Sendable {
    /// Those of a backup, in order; and the one after a failure.
    case begin, finish, copy, commit, prune, discard
    /// Those of a restore, in order.
    case plan, stop, replace, start
  }

  /// What a host reports during a step. Through ssh, each is a line.
  enum Report: Sendable {
    case text(String)
    case progress(doneBytes: Int, totalBytes: Int)
    /// The backup that the host would restore.
    case chosen(BackupName)
    /// The step is complete. An exit status alone would not prove that kvctl has run.
    case done
  }

  static let bytesMax = 16 << 10
  private static let format = 1

  var kind: Kind
  var host: String
  let place: BackupPlace
  /// Nil for the latest.
  var name: BackupName?
  var beganAtSeconds = 0
  var keptCount = 1

  func run(in directory: HostDirectory, report: @escaping (Report) -> Void) throws(CommandError) {
    // Not the lock of `kvctl host`: a copy that takes hours must not keep a lost host from being replaced.
    let lock = try CommandError.naming(directory.dropIns) { () throws(SystemError) in try File(path: directory.dropIns)
    }
    guard try CommandError.naming(directory.dropIns, { () throws(SystemError) in try lock.lock() }) else {
      throw CommandError(.failure, "another backup or restore is running; try again when it has ended")
    }
    let backup = { () throws(CommandError) in try HostBackup(self, directory, report) }
    switch kind {
    case .begin: try backup().begin()
    case .finish: try backup().finish()
    case .copy: try backup().copy()
    case .commit: try backup().commit()
    case .prune: try backup().prune()
    case .discard: try backup().discard()
    case .plan: try HostRestore(self, directory, report).plan()
    case .stop: try Service.stop.run()
    case .replace: try HostRestore(self, directory, report).replace()
    case .start: try Service.start.run()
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
    object.add("keep", keptCount)
    return object.bytes
  }
}

extension BackupStep {
  init(parsing bytes: [UInt8]) throws(CommandError) {
    guard let object = try? FlatJSONObject(parsing: bytes), object.integer("format") == Self.format,
      let kind = object.string("step").flatMap(Kind.init), let host = try? NodeName.parse(object.string("host") ?? ""),
      let began = object.integer("began"), let keptCount = object.integer("keep"), keptCount > 0
    else { throw CommandError(.usage, "expected a step from kvctl backup or kvctl restore of this release") }
    self.init(
      kind: kind, host: host, place: try BackupPlace(parsing: object.string("place") ?? ""),
      name: object.string("name").flatMap(BackupName.init), beganAtSeconds: began, keptCount: keptCount)
  }
}

extension BackupStep.Report {
  var line: String {
    switch self {
    case .text(let text): "text \(text)"
    case .progress(let doneBytes, let totalBytes): "progress \(doneBytes) \(totalBytes)"
    case .chosen(let name): "chosen \(name)"
    case .done: "step done"
    }
  }

  /// Nil for other lines, such as a login script's.
  init?(line: String) {
    let kind = line.prefix { $0 != " " }
    let rest = String(line.dropFirst(kind.count + 1))
    let figures = rest.split(separator: " ").compactMap { Int($0) }.filter { (0..<1 << 52).contains($0) }
    switch (kind, BackupName(rest)) {
    case ("text", _): self = .text(rest)
    case ("progress", _) where figures.count == 2: self = .progress(doneBytes: figures[0], totalBytes: figures[1])
    case ("chosen", let name?): self = .chosen(name)
    case ("step", _) where rest == "done": self = .done
    default: return nil
    }
  }
}
