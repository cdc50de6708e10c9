import KVCore
import KVLinux

/// An action that systemd performs on the service of the node or of a follower.
enum Service {
  case start, reload, stop
  /// Reloads the node only if it is running. A stopped node stays stopped.
  case reloadIfRunning
  /// Starts or stops the follower with the given name.
  case startFollower(String), stopFollower(String)

  private static let units = ["kvnode.service", "kvnode.socket", "kvnode-admin.socket"]
  /// A node may drain its connections for 100 seconds, and take 90 to start.
  private static let timeout = Duration.seconds(240)

  private var commands: [[String]] {
    switch self {
    case .start: [["enable", "--quiet"] + Self.units, ["restart", "kvnode.service"]]
    case .reload: [["reload-or-restart", "kvnode.service"]]
    case .reloadIfRunning: [["try-reload-or-restart", "kvnode.service"]]
    case .stop: [["disable", "--quiet", "--now"] + Self.units]
    case .startFollower: [["enable", "--quiet", "\(unit).service"], ["restart", "\(unit).service"]]
    case .stopFollower: [["stop", "\(unit).service"]]
    }
  }

  private var unit: String {
    switch self {
    case .start, .reload, .stop, .reloadIfRunning: "kvnode"
    case .startFollower(let name), .stopFollower(let name): "kvnode-follow@\(name)"
    }
  }

  func run() throws(CommandError) {
    for words in commands {
      let name = "systemctl \(words[0]) \(unit)"
      let child = try CommandError.wrappingFileError(name) { () throws(SystemError) in
        try ChildProcess(running: ["systemctl"] + words, within: Self.timeout)
      }
      guard child.status != 0 else { continue }
      throw CommandError(.failure, "\(name) failed; journalctl -u \(unit) has more: \(child.errorSummary)")
    }
  }
}
