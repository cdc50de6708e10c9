import KVCore
import KVLinux

/// The advice for a user who has run a root-only command without `sudo`.
enum SudoAdvice {
  /// This process's command line with `sudo` before it.
  static var command: String { (["sudo", "kvctl"] + CommandLine.arguments.dropFirst()).commandLine }

  /// Returns the error's message, with the advice added if this user was denied access to a data directory.
  static func messageWithAdvice(_ error: CommandError) -> String {
    guard !Process.isRoot, error.cause == .dataDirectoryDenied else { return error.message }
    return "\(error.message); run this as root: \(command)"
  }
}
