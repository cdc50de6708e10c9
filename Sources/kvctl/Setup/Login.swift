import KVCore
import KVLinux

/// One way to reach root on another host with ssh.
struct Login: Equatable, Sendable {
  /// The command prefix that runs ssh as another user, or empty to run it as this process's user.
  let launcher: [String]
  let user: String
  /// The host's address, or its name if ssh's configuration has an entry for the name.
  let host: String
  /// The address that ssh connects to.
  let address: String
  /// Whether ssh may ask for a password, or about an unknown host key.
  var isInteractive = true
  /// The password for sudo on the remote host.
  var password: String?

  var name: String { "\(user)@\(host)" }

  /// Returns the command line that runs kvctl on the remote host. The remote shell interprets `words`, so they must be
  /// constants.
  func command(_ words: String) -> [String] {
    let sudo = user == "root" ? "" : password == nil ? "sudo -n " : "sudo -k -S -p '' "
    let options =
      ["ConnectTimeout=10", "ServerAliveInterval=15"] + (isInteractive ? [] : ["BatchMode=yes"])
      + (host == address ? [] : ["HostName=\(address)"])
    return launcher + ["ssh", "-T"] + options.flatMap { ["-o", $0] } + ["--", name, "\(sudo)kvctl \(words)"]
  }

  /// The bytes to send before the command's own input: the password for sudo, if there is one.
  var preamble: [UInt8] { password.map { [UInt8](lines: [$0]) } ?? [] }

  /// Returns the logins to try, in order. If `user` is nil, they use the user from ssh's configuration and root.
  static func candidates(for peer: Peer, user: String?) -> [Login] {
    let (launcher, address) = (SudoCaller.launcher, "\(peer.address.host)")
    let entry = SSHSettings(of: peer.name, launcher)
    let alias = entry.values["hostname"].flatMap { $0 == peer.name.lowercased() ? nil : $0 }
    let hasEntry =
      alias != nil || entry.connectionSettings != SSHSettings(of: "kvctl.invalid", launcher).connectionSettings
    let usual = (hasEntry ? entry : SSHSettings(of: address, launcher)).values["user"]
    let configured = (user.map { [$0] } ?? [usual, "root"].compactMap(\.self)).map {
      Login(launcher: launcher, user: $0, host: hasEntry ? peer.name : address, address: alias ?? address)
    }
    let plain = Login(launcher: [], user: user ?? "root", host: address, address: address)
    return (launcher.isEmpty ? [plain] + configured : configured + [plain]).withoutRepeats
  }
}

/// The effective ssh configuration for a host, from `ssh -G`. Empty if that command fails.
private struct SSHSettings {
  private(set) var values: [String: String] = [:]

  var connectionSettings: [String?] {
    ["user", "port", "identityfile", "proxyjump", "proxycommand"].map { values[$0] }
  }

  init(of host: String, _ launcher: [String]) {
    guard let child = try? ChildProcess(running: launcher + ["ssh", "-G", "--", host], within: .seconds(60)),
      child.status == 0
    else { return }
    for words in child.output.settingLines.map({ $0.split(separator: " ", maxSplits: 1) }) where words.count == 2 {
      values[String(words[0]), default: ""] += words[1].filter { $0 != "\0" }
    }
  }
}

/// The user who invoked sudo. The ssh keys, the agent and the `Host` entries usually belong to that user, not to root.
enum SudoCaller {
  private static let agentVariable = "SSH_AUTH_SOCK"
  private static let ancestorsMax = 8

  /// The command prefix that runs a program as the user who invoked sudo, or empty without sudo.
  static var launcher: [String] {
    guard Process.isRoot, let user = Process.environment("SUDO_UID").flatMap({ UInt32($0) }), user != 0,
      let group = Process.environment("SUDO_GID").flatMap({ UInt32($0) })
    else { return [] }
    return ["setpriv", "--reuid=\(user)", "--regid=\(group)", "--init-groups", "env"] + [agent].compactMap(\.self)
  }

  /// The `SSH_AUTH_SOCK=…` entry from the environment of this process or its nearest ancestor that has one. sudo
  /// removes the variable for its child, but its own process still has it.
  private static var agent: String? {
    let read = { (path: String) in (try? File(path: path).contents(bytesMax: 4 << 20)) ?? [] }
    let processes = sequence(first: "self") { process in
      read("/proc/\(process)/status").settingLines.first { $0.hasPrefix("PPid:") }?.filter(\.isNumber)
    }
    for process in processes.prefix(ancestorsMax) {
      let entry = read("/proc/\(process)/environ").split(separator: 0).first {
        $0.starts(with: "\(agentVariable)=".utf8)
      }
      if let entry { return String(decoding: entry, as: UTF8.self) }
    }
    return nil
  }
}

extension Array where Element: Equatable {
  /// The elements in order, with only the first occurrence of each.
  var withoutRepeats: [Element] { enumerated().filter { !self[..<$0].contains($1) }.map(\.element) }
}
