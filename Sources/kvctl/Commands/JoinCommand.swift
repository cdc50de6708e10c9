import ArgumentParser
import KVCore
import KVLinux

/// `kvctl join`.
struct JoinCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Install a bundle that kvctl init or kvctl host wrote for this host.",
    discussion: "Run it as root. It writes this host's files, and restarts or reloads kvnode.")

  @Argument(help: "The bundle, or - for standard input.", completion: .file())
  var bundle: String

  @OptionGroup var disks: DisksOption
  @OptionGroup var ownHost: OwnHostOptions

  func run() throws {
    try ending { () throws(CommandError) in
      let name = bundle == "-" ? "standard input" : bundle
      let bytes = try CommandError.naming(name) { () throws(SystemError) in
        try File.input(named: self.bundle, bytesMax: Bundle.bytesMax)
      }
      var bundle: Bundle
      do throws(SettingError) { bundle = try Bundle(parsing: bytes) } catch {
        throw CommandError(.failure, "\(name): \(error)")
      }
      bundle.disks = disks.patterns ?? bundle.disks
      try StandardOutput().write(
        lines: try Installation.run(bundle, in: try ownHost.directory(), isDryRun: ownHost.isDryRun))
    }
  }
}
