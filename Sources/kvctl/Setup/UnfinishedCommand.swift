import KVCore
import KVHTTP
import KVLinux
import KVStore

/// The record of a command that changes several hosts. The file exists from the command's first change to its last, so
/// that `kvctl status` can name the command after Ctrl-C, a crash or an error.
struct UnfinishedCommand: Equatable, Sendable {
  static let name = "unfinished"
  private static let bytesMax = 64 << 10

  /// The host on which the command was typed, and its working directory.
  let host: String
  let workingDirectory: String
  /// The arguments after `kvctl`.
  let arguments: [String]

  private var isRestore: Bool { Invocation.command(in: arguments) == RestoreCommand._commandName }

  /// Returns the command of this process. `--yes` is dropped from a restore, which destroys data and must ask for
  /// confirmation when it is repeated.
  static func current(on host: String) -> UnfinishedCommand {
    let arguments = Array(CommandLine.arguments.dropFirst())
    let isRestore = Invocation.command(in: arguments) == RestoreCommand._commandName
    return UnfinishedCommand(
      host: host, workingDirectory: Process.resolvedPath(".") ?? "/",
      arguments: arguments.filter { !isRestore || $0 != "--yes" })
  }

  /// The host, the directory and the arguments, each percent-encoded, with spaces between them.
  var line: String {
    ([host, workingDirectory] + arguments).map { String(decoding: PercentCoding.encode(Array($0.utf8)), as: UTF8.self) }
      .joined(separator: " ")
  }

  func record(in directory: HostDirectory) throws(CommandError) {
    try HostDirectory.write([UInt8](lines: [line]), as: Self.name, in: directory.keysDirectory, for: .root)
  }

  /// Removes the record. A failure is ignored, because the status then only suggests repeating a command that has
  /// nothing left to do.
  static func forget(in directory: HostDirectory) { try? Process.remove("\(directory.keysDirectory)/\(name)") }

  /// Returns the problem that `kvctl status` reports, or nil if no command is unfinished.
  static func problem(in directory: HostDirectory, dataDirectory: String) -> Problem? {
    let path = "\(directory.keysDirectory)/\(name)"
    guard let line = try? File(path: path).contents(bytesMax: bytesMax).settingLines.first,
      let command = UnfinishedCommand(line: line), let recorded = try? File.status(ofPath: path)
    else { return nil }
    // A running node writes to `staging/`. If the node has run since the record was written, the administrator has
    // abandoned the restore.
    let staging = try? File.status(ofPath: "\(dataDirectory)/\(StoreName.staging)")
    if command.isRestore, staging?.modifiedAtNanoseconds ?? 0 > recorded.modifiedAtNanoseconds { return nil }
    return Problem(
      .commandUnfinished,
      "kvctl \(command.arguments.commandLine) has not finished; it ran in \(command.workingDirectory)",
      figures: command.isRestore ? ["restore": 1] : [:], host: command.host, targets: command.arguments)
  }
}

extension UnfinishedCommand {
  /// Parses a record. Returns nil if it is damaged or contains unprintable characters.
  init?(line: String) {
    let encoded = line.split(separator: " ", omittingEmptySubsequences: false)
    let words = encoded.compactMap { try? PercentCoding.decode($0.utf8.span) }.map {
      String(decoding: $0, as: UTF8.self)
    }
    guard words.count == encoded.count, words.count > 2, words.allSatisfy({ PrintableText.sanitize($0.utf8) == $0 })
    else { return nil }
    self.init(host: words[0], workingDirectory: words[1], arguments: Array(words.dropFirst(2)))
  }
}
