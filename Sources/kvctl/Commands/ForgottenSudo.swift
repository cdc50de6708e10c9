import KVCore
import KVLinux

/// The advice for a user who has run a command without `sudo` that works only for root.
enum ForgottenSudo {
  /// This process's command line with `sudo` before it.
  static var command: String { (["sudo", "kvctl"] + CommandLine.arguments.dropFirst()).commandLine }

  /// Adds the advice to the message of an error about a store that this user may not open.
  static func explaining(_ error: CommandError) -> String {
    guard !Process.isRoot, error.cause == .dataDirectoryDenied else { return error.message }
    return "\(error.message); run this as root: \(command)"
  }
}
