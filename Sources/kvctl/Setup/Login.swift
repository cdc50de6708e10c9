import KVCore
import KVLinux

/// One way to reach root on another host with ssh.
struct Login: Equatable, Sendable {
  /// The command that ssh runs under; empty for this process's user.
  let launcher: [String]
  let user: String
  /// The host's address, or its name if ssh has an entry for that.
  let host: String
  /// Where that leads.
  let address: String
  /// Whether ssh may ask for a password, or about an unknown host key.
  var isInteractive = true
  /// For sudo on the host.
  var password: String?

  var name: String { "\(user)@\(host)" }

  /// The command line that runs kvctl there. A shell reads `words`, so they must be fixed ones.
  func command(_ words: String) -> [String] {
    let sudo = user == "root" ? "" : password == nil ? "sudo -n " : "sudo -k -S -p '' "
    let options =
      ["ConnectTimeout=10", "ServerAliveInterval=15"] + (isInteractive ? [] : ["BatchMode=yes"])
      + (host == address ? [] : ["HostName=\(address)"])
    return launcher + ["ssh", "-T"] + options.flatMap { ["-o", $0] } + ["--", name, "\(sudo)kvctl \(words)"]
  }

  /// What comes before the command's own input.
  var preamble: [UInt8] { password.map { [UInt8](lines: [$0]) } ?? [] }

  /// The ways to try, in order. Without a `user`, these are the one that ssh's configuration names, and root.
  static func candidates(for peer: Peer, user: String?) -> [Login] {
    let (launcher, address) = (SudoCaller.launcher, "\(peer.address.host)")
    let entry = SSHSettings(of: peer.name, launcher)
    let alias = entry.values["hostname"].flatMap { $0 == peer.name.lowercased() ? nil : $0 }
    let hasEntry = alias != nil || entry.access != SSHSettings(of: "kvctl.invalid", launcher).access
    let usual = (hasEntry ? entry : SSHSettings(of: address, launcher)).values["user"]
    let configured = (user.map { [$0] } ?? [usual, "root"].compactMap(\.self)).map {
      Login(launcher: launcher, user: $0, host: hasEntry ? peer.name : address, address: alias ?? address)
    }
    let plain = Login(launcher: [], user: user ?? "root", host: address, address: address)
    return (launcher.isEmpty ? [plain] + configured : configured + [plain]).withoutRepeats
  }
}

/// What ssh's configuration says about a host (`ssh -G`); nothing if ssh does not tell.
private struct SSHSettings {
  private(set) var values: [String: String] = [:]

  var access: [String?] { ["user", "port", "identityfile", "proxyjump", "proxycommand"].map { values[$0] } }

  init(of host: String, _ launcher: [String]) {
    guard let child = try? ChildProcess(running: launcher + ["ssh", "-G", "--", host], within: .seconds(60)),
      child.status == 0
    else { return }
    for words in child.output.settingLines.map({ $0.split(separator: " ", maxSplits: 1) }) where words.count == 2 {
      values[String(words[0]), default: ""] += words[1].filter { $0 != "\0" }
    }
  }
}

/// The user who has called sudo. The keys, the agent and the `Host` entries are usually theirs, not root's.
enum SudoCaller {
  private static let agentVariable = "SSH_AUTH_SOCK"
  private static let ancestorsMax = 8

  /// The beginning of a command that runs as that user; empty without sudo.
  static var launcher: [String] {
    guard Process.isRoot, let user = Process.environment("SUDO_UID").flatMap({ UInt32($0) }), user != 0,
      let group = Process.environment("SUDO_GID").flatMap({ UInt32($0) })
    else { return [] }
    return ["setpriv", "--reuid=\(user)", "--regid=\(group)", "--init-groups", "env"] + [agent].compactMap(\.self)
  }

  /// sudo removes the variable, and its own process still has it.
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
  /// Each element at its first place.
  var withoutRepeats: [Element] { enumerated().filter { !self[..<$0].contains($1) }.map(\.element) }
}
