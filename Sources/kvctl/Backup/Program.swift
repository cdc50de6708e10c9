import KVCore
import KVHTTP
import KVLinux

/// Another program that must succeed.
enum Program {
  /// Linking, listing or removing millions of files on a rotating disk takes hours.
  static let silenceMax = Duration.seconds(12 * 3600)

  static func run(_ arguments: [String], input: [UInt8] = [], onLine: (String) -> Void = { _ in }) throws(CommandError)
  {
    let child: ChildProcess
    do throws(SystemError) {
      child = try ChildProcess(running: arguments, input: input, silenceMax: silenceMax, onLine: onLine)
    } catch {
      throw CommandError(.failure, "\(arguments[0]): \(error.isAbsent ? "it is not installed" : error.reason)")
    }
    guard child.status != 0 else { return }
    // The cause comes first, and its consequences follow.
    let lines = child.errors.settingLines.filter { !$0.hasPrefix("--link-dest arg") }.prefix(2)
    let reason = PrintableText.escape(Array(lines.joined(separator: "; ").utf8))
    throw CommandError(
      .failure, "\(arguments[0]) failed with status \(child.status)\(lines.isEmpty ? "" : ": ")\(reason)")
  }

  /// Does work in a new directory that only this user can enter, and removes it.
  static func withTemporaryDirectory<Outcome>(_ work: (String) throws(CommandError) -> Outcome) throws(CommandError)
    -> Outcome
  {
    var made = ""
    try run(["mktemp", "--directory", "--tmpdir", "kvctl.XXXXXXXXXX"]) { made = $0 }
    guard let path = Process.resolvedPath(made) else { throw CommandError(.failure, "mktemp made no directory") }
    defer { try? run(["rm", "--recursive", "--force", "--", path]) }
    return try work(path)
  }
}
