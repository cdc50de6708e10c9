import ArgumentParser
import KVCore
import KVLinux

/// `kvctl reset`.
struct ResetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "reset", abstract: "Erase this host's values, keys and the files of kvctl init, to start over.",
    discussion: """
      Run it as root. It shows what goes, and asks for the host's name; a script gives that on standard input. Disks \
      that the configuration does not name are erased only if --disks does.
      """)

  @OptionGroup var disks: DisksOption
  @OptionGroup var ownHost: OwnHostOptions

  func run() throws {
    try ending { () throws(CommandError) in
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
