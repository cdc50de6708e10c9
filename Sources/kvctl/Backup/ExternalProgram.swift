import KVCore
import KVHTTP
import KVLinux

/// Runs external programs, and turns their failures into `CommandError`s.
enum ExternalProgram {
  /// How long a program may produce no output. Linking, listing or removing millions of files on a rotating disk takes
  /// hours.
  static let outputTimeout = Duration.seconds(12 * 3600)

  static func run(_ arguments: [String], input: [UInt8] = [], onLine: (String) -> Void = { _ in }) throws(CommandError)
  {
    try check(try runUnchecked(arguments, input: input, onLine: onLine), named: arguments[0])
  }

  /// Runs a program to completion, and returns it without checking its exit status.
  static func runUnchecked(_ arguments: [String], input: [UInt8], onLine: (String) -> Void) throws(CommandError)
    -> ChildProcess
  {
    do throws(SystemError) {
      return try ChildProcess(running: arguments, input: input, silenceMax: outputTimeout, onLine: onLine)
    } catch {
      throw CommandError(.failure, "\(arguments[0]): \(error.isAbsent ? "it is not installed" : error.reason)")
    }
  }

  static func check(_ child: ChildProcess, named name: String) throws(CommandError) {
    guard child.status != 0 else { return }
    // The first lines name the cause, and later ones only its consequences.
    let lines = child.errors.settingLines.filter { !$0.hasPrefix("--link-dest arg") }.prefix(2)
    let reason = PrintableText.escape(Array(lines.joined(separator: "; ").utf8))
    throw CommandError(
      .failure, "\(name) failed with status \(child.status)\(lines.isEmpty ? "" : ": ")\(reason)")
  }

  /// Calls `work` with a new private directory, and removes the directory afterwards. If `parent` is nil, it is created
  /// in `TMPDIR` or `/tmp`.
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
