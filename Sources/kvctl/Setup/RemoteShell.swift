import KVCore
import KVHTTP
import KVLinux
import Synchronization

/// Runs kvctl as root on other hosts through ssh, and remembers which login works for each host.
final class RemoteShell: Sendable {
  /// A function that runs `command` with `input` as its standard input.
  typealias Start = (_ command: [String], _ input: [UInt8]) throws(SystemError) -> ChildProcess

  /// The exit statuses for a failure of ssh itself, and for a shell that cannot find the command.
  private static let (sshFailure, notFound) = (255, 127)
  private static let passwordAttemptsMax = 3

  private let user: String?
  private let knownLogins = Mutex<[PeerAddress: Login]>([:])
  /// The last password that sudo accepted. The lock also serializes the password prompts at the terminal.
  private let password = Mutex<String?>(nil)

  /// If `user` is nil, logins use root or the user from ssh's configuration.
  init(user: String?) { self.user = user }

  /// Runs `kvctl WORDS` on `peer`, and throws unless it succeeds. ssh also exits with 0 if a forced command ran
  /// instead, so `isAnswer` must recognize kvctl's own output.
  func run(
    _ words: String, at peer: Peer, input: [UInt8], isAnswer: (ChildProcess) -> Bool, start: Start
  ) throws(CommandError) -> ChildProcess {
    var failures: [CommandError] = []
    for var login in knownLogins.withLock({ $0[peer.address] }).map({ [$0] }) ?? loginsToTry(for: peer) {
      // An interactive attempt can only help if ssh itself refused all earlier attempts.
      if login.isInteractive, failures.contains(where: { $0.status != .unreachable }) { break }
      func attempt() throws(CommandError) -> ChildProcess {
        try CommandError.wrappingFileError("ssh \(login.name)") { () throws(SystemError) in
          try start(login.command(words), login.preamble + input)
        }
      }
      var child = try attempt()
      if child.lacksPassword, login.password == nil, Terminal.hasControllingTerminal {
        login.password = try password(for: login)
        child = try attempt()
      }
      let isDone = child.status == 0 && isAnswer(child)
      guard isDone || child.hasErrorOfKvctl else {
        failures.append(Self.failure(of: child, login))
        continue
      }
      knownLogins.withLock { $0[peer.address] = login }
      if isDone { return child }
      let isEarlier = child.status == Int(ExitStatus.usage.rawValue)
      throw CommandError(.failure, "\(isEarlier ? "upgrade its kvctl: " : "")\(child.errorSummary)")
    }
    throw CommandError(
      failures.allSatisfy { $0.status == .unreachable } ? .unreachable : .failure,
      failures.map(\.message).withoutRepeats.joined(separator: "\n"))
  }

  /// Logs in once, so that ssh and sudo can prompt the user for one host at a time. Returns whether later logins work
  /// without a prompt, which is not the case if ssh needs a password.
  func logIn(at peer: Peer) throws(CommandError) -> Bool {
    let start: Start = { command, input throws(SystemError) in
      try ChildProcess(running: command, input: input, within: .seconds(600))
    }
    let isAnswer = { (child: ChildProcess) in
      child.output.settingLines.contains { $0.allSatisfy("0123456789.".contains) }
    }
    _ = try run("--version", at: peer, input: [], isAnswer: isAnswer, start: start)
    guard var login = knownLogins.withLock({ $0[peer.address] }), login.isInteractive else { return true }
    login.isInteractive = false
    guard (try? start(login.command("--version"), login.preamble))?.status == 0 else { return false }
    knownLogins.withLock { $0[peer.address] = login }
    return true
  }

  /// Returns the logins to try for `peer`. If there are several, all are tried non-interactively before the first may
  /// prompt.
  private func loginsToTry(for peer: Peer) -> [Login] {
    let candidates = Login.candidates(for: peer, user: user)
    guard candidates.count > 1 else { return candidates }
    let silent = candidates.map { login in
      var login = login
      login.isInteractive = false
      return login
    }
    return silent + candidates.prefix(Terminal.hasControllingTerminal ? 1 : 0)
  }

  /// Returns a password that sudo accepts for `login`, trying the last accepted one before prompting. Each password is
  /// tested without further input, because sudo would read the lines after a wrong password as more passwords.
  private func password(for login: Login) throws(CommandError) -> String {
    try password.withLock { last throws(CommandError) in
      var (trial, complaint) = (login, "")
      for attempt in (last == nil ? 1 : 0)...Self.passwordAttemptsMax {
        trial.password = attempt == 0 ? last : Terminal.password(prompt: "[sudo] password for \(login.name): ")
        guard let text = trial.password, !text.isEmpty else { break }
        let child = try CommandError.wrappingFileError("ssh \(login.name)") { () throws(SystemError) in
          try ChildProcess(running: trial.command("--version"), input: trial.preamble, within: .seconds(600))
        }
        if child.status == 0 || child.lacksKvctl {
          last = text
          return text
        }
        complaint = ": \(child.errorSummary)"
      }
      throw CommandError(.failure, "sudo at \(login.name) took no password\(complaint)")
    }
  }

  private static func failure(of child: ChildProcess, _ login: Login) -> CommandError {
    if child.status == sshFailure, child.errors.contains("HOST IDENTIFICATION HAS CHANGED".utf8) {
      return CommandError(
        .unreachable,
        "ssh knows another host key for \(login.address), as after a new installation; if that is why, run "
          + "\(login.launcher.isEmpty ? "" : "without sudo ")ssh-keygen -R \(ShellWord(login.address)), and log in there once"
      )
    }
    if child.status == sshFailure {
      return CommandError(.unreachable, "ssh \(login.name) failed: \(child.errorSummary)")
    }
    if child.status == notFound || child.lacksKvctl {
      return CommandError(.failure, "kvctl is not there; install the packages kvnode and kvctl (\(child.errorSummary))")
    }
    let advice =
      child.lacksPassword ? "run this at a terminal, where sudo can ask" : "--ssh-user names another user"
    return CommandError(
      .failure, "ssh \(login.name) ended without an answer from kvctl: \(child.errorSummary); \(advice)")
  }
}

extension ChildProcess {
  private static let errorLinesMax = 3
  private static let errorPrefix = "kvctl: "

  /// The last lines of the process's standard error and standard output, joined into one line. If kvctl reported
  /// errors, only those are included.
  var errorSummary: String {
    let texts = [errors, output].map {
      TextFile.lines(of: $0).filter { !$0.isEmpty }.map { PrintableText.sanitize($0) }
    }
    let own = texts[0].filter { $0.hasPrefix(Self.errorPrefix) }.map { String($0.dropFirst(Self.errorPrefix.count)) }
    let shown = own.isEmpty ? texts.flatMap { $0.suffix(Self.errorLinesMax) } : own.suffix(Self.errorLinesMax)
    return shown.isEmpty ? "exit status \(status)" : shown.joined(separator: "; ")
  }

  fileprivate var hasErrorOfKvctl: Bool {
    status != 0 && status != 255 && errors.settingLines.contains { $0.hasPrefix(Self.errorPrefix) }
  }

  /// Whether sudo could not find kvctl. Only the prefix is matched, because sudo's messages are localized.
  fileprivate var lacksKvctl: Bool { errors.settingLines.contains { $0.hasPrefix("sudo: kvctl: ") } }

  fileprivate var lacksPassword: Bool {
    status == 1 && !hasErrorOfKvctl && !lacksKvctl && errors.settingLines.contains { $0.hasPrefix("sudo: ") }
  }
}
