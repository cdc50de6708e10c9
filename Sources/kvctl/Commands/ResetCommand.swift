import ArgumentParser
import KVCore
import KVLinux

/// `kvctl reset`.
struct ResetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "reset", abstract: "Erase this host's values, secrets and cluster setup, to start over.",
    discussion: """
      Run this command as root. It shows what will be erased, and asks you to confirm by typing the host's name; a \
      script supplies the name on standard input. Disks that are not in the configuration are erased only if you name \
      them with --disks.
      """)

  @OptionGroup var disks: DisksOption
  @OptionGroup var ownHost: OwnHostOptions

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let reset = try HostReset(try ownHost.directory(), patterns: disks.patterns ?? [])
      try StandardOutput().write(lines: reset.plan)
      guard !ownHost.isDryRun else { return }
      Process.writeError("To go on, type this host's name: ")
      guard readLine() == reset.configuration.nodeName else {
        throw CommandError(.failure, "that is not \(reset.configuration.nodeName); nothing was changed")
      }
      try StandardOutput().write(lines: [try reset.run()])
    }
  }
}
