import KVCore
import KVLinux

/// The advice for a user who has run a command without `sudo` that works only for root.
enum ForgottenSudo {
  /// This process's command line with `sudo` before it.
  static var command: String { (["sudo", "kvctl"] + CommandLine.arguments.dropFirst()).commandLine }

  /// Adds the advice to the message of an error about a store that this user may not open.
  static func explaining(_ message: String) -> String {
    guard !Process.isRoot, message.contains("data directory"), message.contains("Permission denied") else {
      return message
    }
    return "\(message); run this as root: \(command)"
  }
}
