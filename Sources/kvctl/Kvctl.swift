import ArgumentParser
import KVCore
import KVLinux
import KVStore

/// The root command of kvctl, the command-line tool that stores, fetches and manages values and administers the
/// cluster.
@main
struct Kvctl: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "kvctl",
    abstract: "Store, fetch and manage values in a kvnode cluster.",
    usage: "kvctl [<options>] <subcommand>",
    discussion: """
      Exit status: 0 success; 1 other failure; 2 no such key; 3 checksum mismatch; 4 a host is unreachable or \
      unavailable; 5 a condition, such as --if-match or --no-clobber, was not met; 64 wrong usage; 78 invalid \
      configuration; 130 stopped by a signal, such as Ctrl-C. If several values fail for different reasons, it is 1.
      """,
    version: Version.current,
    groupedSubcommands: [
      CommandGroup(
        name: "Value",
        subcommands: [
          Put.self, Get.self, Cat.self, Sync.self, Copy.self, Move.self, Delete.self, Stat.self, List.self,
          DiskUsage.self, CompleteKeys.self,
        ]),
      CommandGroup(name: "Version", subcommands: [Versions.self, Undelete.self, Undo.self]),
      CommandGroup(
        name: "Access and rule",
        subcommands: [
          BucketCommand.self, TokenCommand.self, RuleCommand.self, HistoryCommand.self, CertificateCommand.self,
        ]),
      CommandGroup(name: "Monitoring", subcommands: [Status.self, Where.self, Bench.self]),
      CommandGroup(
        name: "Host and disk",
        subcommands: [
          InitCommand.self, JoinCommand.self, HostCommand.self, DiskCommand.self, LayoutCommand.self, ResetCommand.self,
        ]),
      CommandGroup(name: "Maintenance", subcommands: [Check.self, Purge.self, Compress.self]),
      CommandGroup(
        name: "Backup",
        subcommands: [
          BackupCommand.self, VerifyBackupCommand.self, RestoreCommand.self, SnapshotCommand.self,
          BackupStepCommand.self,
        ]),
      CommandGroup(
        name: "Import and second site", subcommands: [Follow.self, Unfollow.self, Adopt.self, FollowerCommand.self]),
    ])

  @OptionGroup var nodeOptions: NodeOptions
  @OptionGroup var progress: ProgressOption

  static func main() {
    guard Process.argumentsAreValidUTF8 else {
      Process.writeError("kvctl: an argument is not UTF-8; write keys percent-encoded and add --encoded\n")
      Process.exit(ExitStatus.usage.rawValue)
    }
    let arguments = Invocation.renamingVersion(in: Array(CommandLine.arguments.dropFirst()))
    let command = Invocation.command(in: arguments)
    if let command, !commandNames.contains(command) {
      let guess = Invocation.nearest(to: command, among: commandNames).map { ": did you mean \($0)?" }
      refuse("there is no command '\(command)'\(guess ?? "")")
    }
    do {
      var command = try parseAsRoot(arguments)
      ArgumentWarnings.warn(ArgumentWarnings.repeatedOptionWarnings(in: arguments, meaning: parsedDescription))
      try command.run()
      Process.exit(0)
    } catch {
      end(with: error, arguments, command)
    }
  }

  /// Returns a description of the parsed command with the values of all its options, or nil if `arguments` are invalid.
  static func parsedDescription(of arguments: [String]) -> String? { (try? parseAsRoot(arguments)).map { "\($0)" } }

  private static var commandNames: [String] {
    ["help"] + configuration.subcommands.flatMap { [$0._commandName] + $0.configuration.aliases }
  }

  /// Ends the process with the exit status for `error`. ArgumentParser's usage errors are shortened to one line.
  private static func end(with error: any Error, _ arguments: [String], _ command: String?) -> Never {
    // The command has already printed its error message.
    if let code = error as? ExitCode { Process.exit(code.rawValue) }
    let status = exitCode(for: error)
    if status.isSuccess, Invocation.requestsInformationalOutput(arguments) {
      let asksForScript = arguments.contains { $0.hasPrefix("--generate-completion-script") }
      let text = message(for: error)
      let help = HelpText.commandsFirst(text) ?? HelpText.withOneVersionOption(text)
      guard let changed = asksForScript ? CompletionScript.replacing(text) : help else { exit(withError: error) }
      Process.writeOutput("\(changed)\n")
      exit()
    }
    guard status == .validationFailure || status.isSuccess else { exit(withError: error) }
    let reason = status.isSuccess ? "no command is named" : message(for: error)
    refuse(Invocation.usageErrorMessage(arguments, reason: reason), command)
  }

  private static func refuse(_ reason: String, _ command: String? = nil) -> Never {
    Process.writeError("kvctl: \(reason) (see kvctl \(command.map { "\($0) " } ?? "")--help)\n")
    Process.exit(ExitStatus.usage.rawValue)
  }
}
