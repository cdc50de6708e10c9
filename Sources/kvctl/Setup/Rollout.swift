import KVCore
import KVHTTP
import KVLinux

/// Delivers bundles to their hosts: directly to this host, and through ssh or as files to the others.
final class Rollout {
  /// A bundle and its host.
  typealias Delivery = (peer: Peer, bundle: Bundle)

  /// Long enough to type a password and to restart a busy node.
  private static let sshTimeout = Duration.seconds(600)

  let ownName: String
  /// The hosts that are down, and are left out.
  private(set) var absent: [String] = []
  /// The new hosts that have already joined with their bundles from an earlier run, and therefore get no new bundle
  /// file.
  var alreadyJoinedHosts: Set<String> = []
  private let directory: HostDirectory
  /// Nil if bundles are written to files instead of being sent through ssh.
  private let shell: RemoteShell?
  /// Nil if there is no cluster yet, in which case all hosts must be reachable.
  private let member: Membership?

  init(directory: HostDirectory, ownName: String, shell: RemoteShell?) {
    (self.directory, self.ownName, self.shell, member) = (directory, ownName, shell, nil)
  }

  /// Creates a rollout for an existing cluster, which skips the hosts that are down.
  init(_ member: Membership, shell: RemoteShell?) {
    (directory, ownName, self.shell, self.member) = (member.directory, member.configuration.nodeName, shell, member)
  }

  var usesSSH: Bool { shell != nil }

  /// Performs a dry run on every reachable host, and returns a description of the planned changes. Fails if a host
  /// would refuse its bundle. Prints a note if new disks cannot share blocks.
  func check(_ deliveries: [Delivery], showsContents: Bool = false) throws(CommandError) -> [String] {
    do throws(CommandError) {
      var lines: [String] = []
      for delivery in deliveries where !absent.contains(delivery.peer.name) { lines += try dryRun(delivery) }
      if usesSSH { try checkPorts(lines.compactMap(PortProbe.init), deliveries) }
      NonSharingDisk.printNote(about: NonSharingDisk.extract(from: &lines))
      return lines.filter { PortProbe(line: $0) == nil && (showsContents || !$0.hasPrefix(" ")) }
    } catch {
      throw CommandError(error.status, "\(error.message)\nnothing was changed")
    }
  }

  /// Fails unless a majority of `peers` is reachable. Otherwise the unreachable hosts could make a conflicting change.
  func checkMajority(of peers: [Peer]) throws(CommandError) {
    let lacking = peers.map(\.name).filter(absent.contains)
    guard !lacking.isEmpty, 2 * lacking.count >= peers.count else { return }
    throw CommandError(
      .unreachable,
      "this needs most of the \(peers.count) hosts, and cannot reach \(lacking.listed)\nnothing was changed")
  }

  /// Delivers the bundles in order, and prints the result of each.
  func send(_ deliveries: [Delivery]) throws(CommandError) {
    try UnfinishedCommand.current(on: ownName).record(in: directory)
    for delivery in deliveries where !absent.contains(delivery.peer.name) {
      do throws(CommandError) {
        // `check` has already printed the note about these disks.
        let lines = try deliver(delivery, isDryRun: false).filter { NonSharingDisk(line: $0) == nil }
        try StandardOutput().write(lines: lines)
      } catch {
        throw CommandError(error.status, "\(error.message)\ncorrect that, and run the same command again")
      }
    }
    UnfinishedCommand.forget(in: directory)
    let written = deliveries.filter {
      $0.peer.name != ownName && !usesSSH && !alreadyJoinedHosts.contains($0.peer.name)
    }
    guard !written.isEmpty else { return }
    let hasSecrets = written.contains { $0.bundle != $0.bundle.withoutSecrets }
    let caution =
      "A new host's bundle has the cluster's secrets, so keep it private. kvctl join removes them from its copy. "
      + "Once the host has joined, run this command again to remove them here.\n"
    try StandardOutput().write(
      "Copy each bundle to its host, and run there as root: kvctl join BUNDLE\n" + (hasSecrets ? caution : ""))
  }

  /// A line for each host that was left out.
  var absentHostMessages: [String] {
    absent.map { "\($0) is down: it catches up by itself, within minutes after it is back." }
  }

  /// Performs a dry run of one delivery, and records the host as absent if it is down. A host counts as down only if
  /// its node does not respond either; otherwise ssh is at fault, and the error is thrown.
  private func dryRun(_ delivery: Delivery) throws(CommandError) -> [String] {
    do throws(CommandError) { return try deliver(delivery, isDryRun: true) } catch {
      guard error.status == .unreachable, !delivery.bundle.purpose.isForNewHost,
        try member?.isRunning(delivery.peer) == false
      else { throw error }
      absent.append(delivery.peer.name)
      ArgumentWarnings.warn(error.message.split(separator: "\n").map(String.init))
      return []
    }
  }

  /// Fails if a new host and another host cannot connect, unless the only cause is that no node listens on the port.
  private func checkPorts(_ failures: [PortProbe], _ deliveries: [Delivery]) throws(CommandError) {
    let new = Set(deliveries.filter(\.bundle.purpose.isForNewHost).map(\.peer.name))
    for failure in failures
    where failure.source != failure.target && !new.isDisjoint(with: [failure.source, failure.target]) {
      guard
        let peer = deliveries.map(\.peer).first(where: { $0.name == failure.target })
          ?? member?.peer(named: failure.target)
      else { continue }
      let listens = !failures.contains { $0.source == peer.name && $0.target == peer.name }
      guard new.contains(peer.name) ? listens || failure.reason != .refused : try member?.isRunning(peer) == true else {
        continue
      }
      throw CommandError(
        .unreachable,
        "\(failure.source) cannot connect to \(peer): \(failure.reason); open port \(peer.address.port) between all hosts"
      )
    }
  }

  private func deliver(_ delivery: Delivery, isDryRun: Bool) throws(CommandError) -> [String] {
    let (peer, bundle) = delivery
    do throws(CommandError) {
      if peer.name == ownName { return try Installation.run(bundle, in: directory, isDryRun: isDryRun) }
      let name = BundleFile.name(for: peer.name)
      guard shell != nil || alreadyJoinedHosts.contains(peer.name) else {
        if !isDryRun { try HostDirectory.write(bundle.bytes, as: name, in: ".", for: .root) }
        return ["\(peer.name): its bundle \(isDryRun ? "would be" : "is") ./\(name)"]
      }
      var lines = ["\(peer.name): has joined already"]
      if let shell { lines = try Self.join(isDryRun ? bundle.withoutSecrets : bundle, at: peer, by: shell, isDryRun) }
      return lines + (isDryRun ? [] : [BundleFile.removeSecrets(from: name, of: bundle.cluster)].compactMap(\.self))
    } catch {
      throw CommandError(
        error.status, error.message.split(separator: "\n").map { "\(peer.name): \($0)" }.joined(separator: "\n"))
    }
  }

  /// Runs `kvctl join` on `peer`, and returns its output. The remote command line is constant, and the bundle is passed
  /// on standard input.
  private static func join(
    _ bundle: Bundle, at peer: Peer, by shell: RemoteShell, _ isDryRun: Bool
  ) throws(CommandError) -> [String] {
    let child = try shell.run("join\(isDryRun ? " --dry-run" : "") -", at: peer, input: bundle.bytes) {
      $0.output.settingLines.contains { $0.hasPrefix("\(bundle.host): ") }
    } start: { command, input throws(SystemError) in
      try ChildProcess(running: command, input: input, within: sshTimeout)
    }
    return TextFile.lines(of: child.output).filter { !$0.isEmpty }.map { PrintableText.sanitize($0) }
  }
}

extension StandardOutput {
  func write(lines: [String]) throws(CommandError) { try write([UInt8](lines: lines)) }
}
