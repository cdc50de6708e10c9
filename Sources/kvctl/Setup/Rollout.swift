import KVCore
import KVHTTP
import KVLinux

/// Brings bundles to their hosts: to this one directly, and to the others through ssh or as files.
struct Rollout {
  /// A bundle and its host.
  typealias Delivery = (peer: Peer, bundle: Bundle)

  /// Long enough to type a password and to restart a busy node.
  private static let sshTimeout = Duration.seconds(600)

  let directory: HostDirectory
  let ownName: String
  /// The user that ssh logs in as; nil without ssh.
  let user: String?

  /// Asks all hosts that can be asked whether they would take their bundles, and returns what they would do.
  func check(_ deliveries: [Delivery], showsContents: Bool = false) throws(CommandError) -> [String] {
    do throws(CommandError) {
      var lines: [String] = []
      for delivery in deliveries { lines += try deliver(delivery, isDryRun: true) }
      return lines.filter { showsContents || !$0.hasPrefix(" ") }
    } catch {
      throw CommandError(error.status, "\(error.message)\nnothing was changed")
    }
  }

  /// Delivers them in order, and says what is done.
  func send(_ deliveries: [Delivery]) throws(CommandError) {
    for delivery in deliveries {
      do throws(CommandError) { try StandardOutput().write(lines: try deliver(delivery, isDryRun: false)) } catch {
        throw CommandError(error.status, "\(error.message)\ncorrect that, and run the same command again")
      }
    }
    guard user == nil, deliveries.contains(where: { $0.peer.name != ownName }) else { return }
    let hasSecrets = deliveries.contains { $0.peer.name != ownName && $0.bundle != $0.bundle.withoutSecrets }
    try StandardOutput().write(
      "Copy each bundle to its host, and run there as root: kvctl join BUNDLE\n"
        + (hasSecrets ? "A new host's bundle has the cluster's keys: keep it secret, and delete it afterwards.\n" : ""))
  }

  private func deliver(_ delivery: Delivery, isDryRun: Bool) throws(CommandError) -> [String] {
    let (peer, bundle) = delivery
    do throws(CommandError) {
      if peer.name == ownName { return try Installation.run(bundle, in: directory, isDryRun: isDryRun) }
      if let user { return try Self.join(isDryRun ? bundle.withoutSecrets : bundle, at: peer, as: user, isDryRun) }
      let name = "\(peer.name).bundle"
      if !isDryRun { try HostDirectory.write(bundle.bytes, as: name, in: ".", for: .root) }
      return ["\(peer.name): its bundle \(isDryRun ? "would be" : "is") ./\(name)"]
    } catch {
      throw CommandError(error.status, "\(peer.name): \(error.message)")
    }
  }

  /// The remote command has only fixed words, and the bundle is its standard input.
  private static func join(
    _ bundle: Bundle, at peer: Peer, as user: String, _ isDryRun: Bool
  ) throws(CommandError) -> [String] {
    let child = try RemoteKvctl(peer, user: user).run("join\(isDryRun ? " --dry-run" : "") -") {
      command throws(SystemError) in
      try ChildProcess(running: command, input: bundle.bytes, within: sshTimeout)
    }
    return TextFile.lines(of: child.output).filter { !$0.isEmpty }.map { PrintableText.sanitize($0) }
  }
}

extension ChildProcess {
  private static let complaintLinesMax = 3

  /// The end of what it wrote to standard error, in one line.
  var complaint: String {
    let lines = TextFile.lines(of: errors).filter { !$0.isEmpty }.map { PrintableText.sanitize($0) }
    let own = lines.filter { $0.hasPrefix("kvctl: ") }.map { String($0.dropFirst("kvctl: ".count)) }
    let shown = (own.isEmpty ? lines : own).suffix(Self.complaintLinesMax)
    return shown.isEmpty ? "exit status \(status)" : shown.joined(separator: "; ")
  }
}

extension StandardOutput {
  func write(lines: [String]) throws(CommandError) { try write([UInt8](lines: lines)) }
}
