import KVCore
import KVHTTP
import KVLinux

/// The ssh login that rsync uses to reach a remote backup target.
struct TargetLogin {
  /// A backup's steps on a host are separate processes, so the shared connection must outlast each of them.
  private static let idleSecondsMax = 60

  /// `HOST` or `USER@HOST`.
  let name: String

  /// The options with which all calls of rsync share one connection. An administrator's `RSYNC_RSH` stays in force.
  var rsyncOptions: [String] {
    guard Process.environment("RSYNC_RSH") == nil, let directory = Self.socketDirectory else { return [] }
    let options = [
      "ControlMaster=auto", "ControlPath=\(directory)/%C", "ControlPersist=\(Self.idleSecondsMax)",
      "ServerAliveInterval=15",
    ]
    return ["--rsh=ssh" + options.map { " -o \($0)" }.joined()]
  }

  /// A private directory for ssh's control sockets. Nil if none is available, or if rsync or ssh would misparse its
  /// path.
  private static var socketDirectory: String? {
    guard let parent = Process.isRoot ? "/run" : Process.environment("XDG_RUNTIME_DIR"), parent.utf8.count < 32,
      parent.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "/" })
    else { return nil }
    let path = "\(parent)/kvctl-ssh"
    if (try? File.status(ofPath: path)) == nil { try? ExternalProgram.run(["mkdir", "--mode=700", path]) }
    guard let status = try? File.status(ofPath: path), status.isDirectory, status.isOwn, !status.isOpenToOthers else {
      return nil
    }
    return path
  }

  /// Returns an error with advice if rsync failed because the ssh login failed, and nil otherwise.
  func refusal(in rsync: ChildProcess) -> CommandError? {
    guard rsync.status != 0 else { return nil }
    if rsync.errors.contains("Host key verification failed".utf8) {
      let command = ["ssh", name, "true"].commandLine
      return CommandError(
        .failure, "ssh does not know the host key of \(name), or knows another; on this host, run as root: \(command)")
    }
    guard rsync.errors.contains("Permission denied (".utf8) else { return nil }
    let ownKey = publicKey
    let key = ownKey ?? "/root/.ssh/id_ed25519.pub"
    let making = ownKey == nil ? "ssh-keygen -t ed25519 -N '' -f \(key.dropLast(".pub".count)) && " : ""
    return CommandError(
      .failure,
      "\(name) does not let this host log in: \(key) must be in its authorized_keys; "
        + "on this host, run as root: \(making)\(["ssh-copy-id", "-i", key, name].commandLine)")
  }

  /// The path of the public key for the first existing identity that ssh offers to the target, if any.
  private var publicKey: String? {
    let settings =
      (try? ChildProcess(running: ["ssh", "-G", "--", name], within: .seconds(60)))?.output.settingLines ?? []
    let home = Process.environment("HOME") ?? "/root"
    return settings.filter { $0.hasPrefix("identityfile ") }.map { $0.dropFirst("identityfile ".count) }
      .map { $0.hasPrefix("~/") ? "\(home)\($0.dropFirst())" : String($0) }
      .first { (try? File.status(ofPath: $0)) != nil }.map { "\($0).pub" }
  }
}
