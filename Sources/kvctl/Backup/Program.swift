import KVCore
import KVHTTP
import KVLinux

/// Another program that must succeed.
enum Program {
  /// Linking, listing or removing millions of files on a rotating disk takes hours.
  static let silenceMax = Duration.seconds(12 * 3600)

  static func run(_ arguments: [String], input: [UInt8] = [], onLine: (String) -> Void = { _ in }) throws(CommandError)
  {
    try check(try start(arguments, input: input, onLine: onLine), named: arguments[0])
  }

  /// Runs it to its end, whatever its exit status is.
  static func start(_ arguments: [String], input: [UInt8], onLine: (String) -> Void) throws(CommandError)
    -> ChildProcess
  {
    do throws(SystemError) {
      return try ChildProcess(running: arguments, input: input, silenceMax: silenceMax, onLine: onLine)
    } catch {
      throw CommandError(.failure, "\(arguments[0]): \(error.isAbsent ? "it is not installed" : error.reason)")
    }
  }

  static func check(_ child: ChildProcess, named name: String) throws(CommandError) {
    guard child.status != 0 else { return }
    // The cause comes first, and its consequences follow.
    let lines = child.errors.settingLines.filter { !$0.hasPrefix("--link-dest arg") }.prefix(2)
    let reason = PrintableText.escape(Array(lines.joined(separator: "; ").utf8))
    throw CommandError(
      .failure, "\(name) failed with status \(child.status)\(lines.isEmpty ? "" : ": ")\(reason)")
  }

  /// Does work in a new directory that only this user can enter, and removes it. Without a `parent`, it is in `TMPDIR` or `/tmp`.
  static func withTemporaryDirectory<Outcome>(
    in parent: String? = nil, _ work: (String) throws(CommandError) -> Outcome
  ) throws(CommandError)
    -> Outcome
  {
    let parent = parent ?? Process.environment("TMPDIR") ?? "/tmp"
    let directory: ScratchDirectory
    do throws(SystemError) { directory = try ScratchDirectory(in: parent, prefix: "kvctl.") } catch {
      throw CommandError(
        .failure, "cannot create a temporary directory in \(parent): \(error.reason); set TMPDIR to another directory")
    }
    let outcome = try work(directory.path)
    _ = consume directory
    return outcome
  }
}
