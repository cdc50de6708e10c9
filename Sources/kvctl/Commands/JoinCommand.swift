import ArgumentParser
import KVCore
import KVLinux

/// `kvctl join`.
struct JoinCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Install a bundle that kvctl init or kvctl host wrote for this host.",
    discussion:
      """
      Run it as root. It writes this host's files, restarts or reloads kvnode, and removes the cluster's secrets \
      from the bundle.
      """
  )

  @Argument(help: "The bundle, or - for standard input.", completion: .file())
  var bundle: String

  @OptionGroup var disks: DisksOption
  @OptionGroup var ownHost: OwnHostOptions

  func run() throws {
    try exitingOnError { () throws(CommandError) in
      let name = bundle == "-" ? "standard input" : bundle
      let bytes = try CommandError.wrappingFileError(name) { () throws(SystemError) in
        try File.input(named: self.bundle, bytesMax: Bundle.bytesMax)
      }
      var bundle: Bundle
      do throws(SettingError) { bundle = try Bundle(parsing: bytes) } catch {
        throw CommandError(.failure, "\(name): \(error)")
      }
      bundle.disks = disks.patterns ?? bundle.disks
      let directory = try ownHost.directory()
      var lines = try Installation.run(bundle, in: directory, isDryRun: ownHost.isDryRun)
      if !ownHost.isDryRun {
        NonSharingDisk.printNote(about: NonSharingDisk.extract(from: &lines))
        // A command on another host has superseded any command that was interrupted here.
        UnfinishedCommand.forget(in: directory)
        if self.bundle != "-", let line = BundleFile.removeSecrets(from: self.bundle, of: bundle.cluster) {
          lines.append(line)
        }
      }
      try StandardOutput().write(lines: lines)
    }
  }
}
