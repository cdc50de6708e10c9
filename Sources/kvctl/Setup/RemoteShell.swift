import KVCore
import KVLinux

/// Root's kvctl on another host, reached through ssh.
struct RemoteKvctl {
  /// The exit status of ssh itself, and of a shell that does not find the command.
  private static let (sshFailure, notFound) = (255, 127)

  private let user: String
  private let login: String

  init(_ peer: Peer, user: String) { (self.user, login) = (user, "\(user)@\(peer.address.host)") }

  /// Passes the command line to `start`, and fails unless it succeeds. A shell reads `words`, so they must be fixed ones.
  func run(_ words: String, start: ([String]) throws(SystemError) -> ChildProcess) throws(CommandError) -> ChildProcess
  {
    let command = (user == "root" ? "" : "sudo -n ") + "kvctl \(words)"
    let child = try CommandError.naming("ssh \(login)") { () throws(SystemError) in
      try start(["ssh", "-T", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=15", "--", login, command])
    }
    switch child.status {
    case 0: return child
    case Self.sshFailure: throw CommandError(.unreachable, "ssh \(login) failed: \(child.complaint)")
    case Self.notFound: throw CommandError(.failure, "kvctl is not there; install the packages kvnode and kvctl")
    case Int(ExitStatus.usage.rawValue): throw CommandError(.failure, "upgrade its kvctl: \(child.complaint)")
    default: throw CommandError(.failure, child.complaint)
    }
  }
}
