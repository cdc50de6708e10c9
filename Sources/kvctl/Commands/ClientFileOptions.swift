import ArgumentParser
import KVCore
import KVLinux

/// The options that save a new access key's settings to files.
struct ClientFileOptions: ParsableArguments {
  @Option(
    name: .customLong("save-env"),
    help: ArgumentHelp("Write the client's settings to a new private FILE, as shell variables.", valueName: "file"),
    completion: .file())
  var environment: String?

  @Option(
    name: .customLong("save-aws"),
    help: ArgumentHelp("The same as a profile for the AWS CLI.", valueName: "file"), completion: .file())
  var aws: String?

  @Option(
    name: .customLong("save-rclone"),
    help: ArgumentHelp("The same as a remote for rclone.", valueName: "file"), completion: .file())
  var rclone: String?

  var files: [(format: ClientSetup.Format, path: String)] {
    [(.environment, environment), (.aws, aws), (.rclone, rclone)].compactMap { format, path in
      path.map { (format, $0) }
    }
  }

  /// Writes the files and then calls `store`, so that an unusable path cannot lose the secret of a stored access key.
  /// If anything fails, the files that were created are removed again.
  func write(_ setup: ClientSetup, before store: () throws(CommandError) -> Void) throws(CommandError) {
    var created: [String] = []
    do throws(CommandError) {
      for (format, path) in files {
        try CommandError.wrappingFileError(path) { () throws(SystemError) in
          let file = try File(newPrivatePath: path)
          created.append(path)
          try Array(setup.text(format).utf8).withBytes { bytes throws(SystemError) in try file.write(bytes, at: 0) }
          try file.sync()
        }
      }
      try store()
    } catch {
      for path in created { try? Process.remove(path) }
      throw error
    }
  }
}
